/* SPDX-License-Identifier: Apache-2.0 */
/* Releases a legal hold, and then removes its marks. A mark that stays only refuses jobs. Any
 * thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/shell.h"
#include "base/words.h"
#include "engine/legal/legal_private.h"
#include "engine/operation/logins.h"
#include "engine/request/paths.h"

struct stores {
    const char *name;
    json_t *urls; /* a set */
};

static void take_store(void *arg, const struct dr_legal_row *part)
{
    const struct stores *s = arg;
    if (strlen(s->name) == strcspn(part->name, "/") && dr_starts_with(part->name, s->name)) {
        (void)json_object_set(s->urls, part->store_url, json_true());
    }
}

static void unmark(struct dr_queue *q, const char *name, const char *url, json_t **warnings)
{
    char shown[DR_URL_BYTES];
    struct dr_err why = {};
    struct legal_unmarking u = {.name = name};
    if (legal_marks_remove(q, url, nullptr, &u, &why) == DR_OK && u.foreign == 0) {
        return;
    }
    dr_json_push(warnings,
                 json_sprintf("its mark stays in the store (%s), and may refuse jobs there; to "
                              "remove it: drover legal-hold release %s --url %s",
                              u.foreign > 0 ? "another installation has left it" : why.msg,
                              dr_shell_quote(name).text,
                              dr_shell_quote(dr_named_show(url, shown, sizeof shown)).text));
}

static enum dr_code audit(struct dr_queue *q, const struct dr_legal_release *r, const char *url,
                          struct dr_err *err)
{
    char shown[DR_URL_BYTES];
    DR_AUTO(free)
    char *line = dr_asprintf("removed the mark of legal hold %s from %s%s%s", r->name,
                             dr_named_show(url, shown, sizeof shown),
                             r->reason != nullptr ? ": " : "", dr_or_empty(r->reason));
    return dr_queue_audit(q, 0, r->by, line, err);
}

/* Removes the marks in r->url. DR_NOT_FOUND if there are none. */
static enum dr_code unmark_named_store(struct dr_queue *q, const struct dr_legal_release *r,
                                       struct dr_err *err)
{
    struct legal_unmarking u = {.name = r->name, .takes_foreign = true};
    DR_AUTO(json) json_t *request = json_pack("{s:s}", "store", r->url);
    DR_TRY(request == nullptr ? dr_fail_text(err) : dr_job_resolve_paths(request, err));
    DR_TRY(dr_logins_record_names(request, err));
    const char *url = dr_json_get_text(request, "store");
    DR_TRY(legal_marks_remove(q, url, nullptr, &u, err));
    if (u.removed == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "legal hold %s is neither active nor marked in that store", r->name);
    }
    return audit(q, r, url, err);
}

static enum dr_code release_row(struct dr_queue *q, const struct dr_legal_release *r,
                                struct dr_err *err)
{
    const struct dr_legal_row row = {
        .name = r->name, .released_by = r->by, .release_reason = dr_or_empty(r->reason)};
    DR_AUTO(free)
    char *line = dr_asprintf("released legal hold %s%s%s", r->name,
                             r->reason != nullptr ? ": " : "", row.release_reason);
    return dr_queue_release_legal_hold(q, &row, line, err);
}

enum dr_code dr_legal_hold_release(struct dr_queue *q, const struct dr_legal_release *r,
                                   json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *urls = json_object();
    *out = nullptr;
    DR_TRY(r->reason != nullptr ? legal_check_reason(r->reason, err) : DR_OK);
    legal_try_compare(q);
    DR_TRY(legal_each_part(q, take_store, &(struct stores){r->name, urls}, err));
    const enum dr_code rc = release_row(q, r, err);
    if (rc == DR_NOT_FOUND && r->url != nullptr) {
        DR_TRY(unmark_named_store(q, r, err));
        *out = json_pack("{s:s, s:b, s:[]}", "name", r->name, "active", false, "warnings");
        return *out == nullptr ? dr_fail_text(err) : DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(legal_find_record(q, r->name, out, err));
    const bool is_unmarked = r->url != nullptr && unmark_named_store(q, r, nullptr) == DR_OK;
    DR_AUTO(str) struct dr_str login = {};
    const bool has_login = legal_login_take(q, r->name, &login);
    json_t *warnings = json_array();
    DR_JSON_MEMBERS (url, unused, urls) {
        if (!is_unmarked || json_object_size(urls) > 1) {
            unmark(q, r->name, has_login ? dr_str_text(&login) : url, &warnings);
        }
    }
    dr_json_put(out, "warnings", warnings);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
