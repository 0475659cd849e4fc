/* SPDX-License-Identifier: Apache-2.0 */
/* A guard ends the plan, so it hides the guards after it. Consent can also change what there is to
 * refuse: only a purge with children meets the triggers of the children. So a copy of the job gets
 * the key that the guard has named, and is planned again as a dry run, until it passes. That costs
 * a survey for each key, and only when the job is refused. Those plans are never stored. */
#include "engine/job/refusals.h"

#include "base/json_build.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/operation/show.h"

enum { LISTED_BYTES_MAX = DR_ERR_BYTES - 200 };

static const struct {
    const char *key, *consequence;
} consents[DR_CONSENT_COUNT] = {
    [DR_CONSENT_CHILDREN] = {"with_children", "the rows that depend on the selected ones go too"},
    [DR_CONSENT_TRIGGERS] = {"allow_triggers",
                             "triggers run, and what they change is not archived"},
    [DR_CONSENT_SCAN] = {"allow_scan", "each run reads everything, which loads the server"},
    [DR_CONSENT_REPEATED_SCAN] = {"allow_scan",
                                  "each plan and run reads everything, perhaps many times"},
    [DR_CONSENT_NO_KEY] = {"allow_no_key", "rows are found by all their columns, which is slow"},
    [DR_CONSENT_ALL] = {"whole_collection",
                        "the job may take EVERYTHING; check its condition first"},
    [DR_CONSENT_ROW_SECURITY] = {"allow_row_security",
                                 "rows that this login cannot see go unnoticed"},
    [DR_CONSENT_UNDO_WITHOUT_TRIGGERS] = {"undo_without_triggers",
                                          "writers wait for each batch of a rollback"},
    [DR_CONSENT_MISFITS] = {"allow_misfits", "rows go although a rollback cannot put them back"},
};

/* Adds the key to `job`, and parses the result. False if it has the key, or cannot take it. */
static bool give_consent(const struct dr_job_rules *rules, json_t *job, unsigned consent,
                         struct dr_prepared *out)
{
    struct dr_err ignored = {0};
    const struct dr_kind *kind = dr_kinds_find(dr_json_get_string(job, "kind"));
    const char *key = consent < DR_CONSENT_COUNT ? consents[consent].key : NULL;
    if (key == NULL || dr_json_get_flag(job, key)) {
        return false;
    }
    (void)json_object_set_new(job, key, json_true());
    if (consent == DR_CONSENT_CHILDREN && kind != NULL && kind->with_children != NULL) {
        (void)json_object_set_new(job, "kind", json_string(kind->with_children));
    }
    return dr_job_parse(rules, json_deep_copy(job), "job", out, &ignored) == DR_OK;
}

static json_t *refusal_json(const struct dr_err *why, unsigned consent, const char *kind)
{
    return json_pack("{s:s, s:o, s:s?, s:s?, s:s*}", "code", dr_code_name(why->code), "message",
                     dr_show_text_json(why->msg), "key", consents[consent].key, "consequence",
                     consents[consent].consequence, "kind", kind);
}

/* A nightly job passes although every selected row stays. Its author will still want the children.
 */
static bool needs_children(const struct dr_prepared *p, struct dr_err *why)
{
    if (p->request->kind->with_children == NULL || p->request->earlier_items > 0 ||
        dr_plan_estimated(p->plan) == 0 || dr_plan_going(p->plan) > 0) {
        return false;
    }
    (void)DR_REFUSE_WITHOUT(DR_CONSENT_CHILDREN, why,
                            "no row would go without \"with_children\": true");
    return true;
}

json_t *dr_refusals_list(const struct dr_warnings *warnings)
{
    json_t *list = json_array();
    for (const struct dr_warning *w = dr_warnings_first(warnings); w != NULL; w = w->next) {
        const char *name = dr_or_empty(w->accept)[0] == '\0' ? NULL : w->accept;
        if (!w->is_hint) {
            dr_json_push(&list,
                         json_pack("{s:s, s:s, s:n, s:n, s:s?, s:b}", "code",
                                   dr_code_name(DR_REFUSED), "message", w->text, "key",
                                   "consequence", "accept", name, "warning", w->accept == NULL));
        }
    }
    return list;
}

bool dr_refusals_are_listed(const json_t *refusals)
{
    return json_object_get(json_array_get(refusals, 0), "accept") != NULL;
}

json_t *dr_refusals_collect(const struct dr_job_rules *rules, const struct dr_context *context,
                            struct dr_prepared *p, const struct dr_err *first)
{
    if (first != NULL && first->consent == DR_CONSENT_LISTED) {
        return dr_refusals_list(p->request->warnings);
    }
    /* A job without a store passes on the refusals of its parts, which its own keys do not lift. */
    if (first == NULL || first->consent == DR_CONSENT_NONE ||
        p->request->kind->fixed_store != NULL) {
        return NULL;
    }
    DR_AUTO(json) json_t *job = json_deep_copy(p->job);
    DR_AUTO(json) json_t *list = json_array();
    struct dr_err why = *first;
    if (p->plan == NULL) { /* the login may have few connections */
        dr_session_close(&p->session);
    }
    for (bool is_refused = true; is_refused;) {
        DR_AUTO(prepared) struct dr_prepared next = {0};
        enum dr_error_source error_source = DR_AT_NOTHING;
        const bool is_lifted = give_consent(rules, job, why.consent, &next);
        const unsigned consent = is_lifted ? why.consent : DR_CONSENT_NONE;
        const char *kind = consent == DR_CONSENT_CHILDREN ? p->request->kind->with_children : NULL;
        dr_json_push(&list, refusal_json(&why, consent, kind));
        /* The survey itself would make those scans, to which nobody has agreed yet. */
        is_refused = is_lifted && why.consent != DR_CONSENT_REPEATED_SCAN;
        if (is_refused) {
            next.request->is_dry_run = true;
            next.request->assumes_consent = true;
            next.request->is_policy = p->request->is_policy;
            dr_err_clear(&why);
            is_refused = dr_job_plan(rules, context, &next, &error_source, &why) != DR_OK ||
                         needs_children(&next, &why);
        }
    }
    return dr_json_get_text(json_array_get(list, 0), "key") == NULL ? NULL : json_incref(list);
}

void dr_refusals_append(const json_t *refusals, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {0};
    const bool is_listed = dr_refusals_are_listed(refusals);
    if (refusals == NULL) {
        return;
    }
    dr_str_add(&text, err->msg);
    for (size_t i = is_listed ? 0 : 1; i < json_array_size(refusals); i++) {
        const json_t *refusal = json_array_get(refusals, i);
        const char *message = dr_json_get_string(refusal, "message");
        if (is_listed && text.len + strlen(message) > LISTED_BYTES_MAX) {
            dr_str_addf(&text, "\n  and %zu more in \"refusals\"", json_array_size(refusals) - i);
            break;
        }
        if (dr_json_get_text(refusal, "key") == NULL) {
            dr_str_addf(&text, "%s%s", is_listed ? "\n  " : ". It then fails: ", message);
        } else {
            dr_str_addf(&text, "%s \"%s\": true (%s)", i == 1 ? ". It then also needs" : " and",
                        dr_json_get_string(refusal, "key"),
                        dr_json_get_string(refusal, "consequence"));
        }
    }
    dr_copy_text(err->msg, sizeof err->msg, dr_str_text(&text));
}

void dr_refusals_predict(const struct dr_job_rules *rules, const struct dr_context *context,
                         struct dr_prepared *p)
{
    struct dr_err why = {0};
    if (!needs_children(p, &why)) {
        return;
    }
    DR_AUTO(json) json_t *refusals = dr_refusals_collect(rules, context, p, &why);
    if (json_array_size(refusals) > 1) {
        dr_refusals_append(refusals, &why);
        dr_warn(p->request->warnings, DR_WARN_ITEMS_STAY, "%s", why.msg);
    }
}
