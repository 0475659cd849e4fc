/* SPDX-License-Identifier: Apache-2.0 */
/* A refused plan knows only the causes that it came to (data/causes.h). Consent can also change
 * what there is to refuse: only a purge with children meets the triggers of the children. So a copy
 * of the job gets the key that a guard has named, and is planned again as a dry run, until it
 * passes.
 *
 * By then an early key may cover more than its refusal has named. So a job on several tables is
 * planned once more without each of those keys. All this costs up to two surveys for each key, and
 * only when the job is refused. Those plans are never stored. */
#include "engine/job/refusals.h"

#include <assert.h>

#include "base/json_build.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/operation/show.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"

constexpr size_t LISTED_BYTES_MAX = DR_ERR_BYTES - 200;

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
    [DR_CONSENT_UNENCRYPTED_TIER] = {"allow_unencrypted_tier",
                                     "whoever can read the cold tier can read the rows"},
};

struct search {
    const struct dr_job_rules *rules;
    const struct dr_context *context;
    const struct dr_request *refused;
    json_t *job;      /* with the keys that were found so far */
    json_t *refusals; /* the result */
    json_t *heads;    /* {KEY: the cause in the message of its refusal}; "" stands for no key */
    struct dr_err *first_error; /* gets the cited keys and the withheld text of the causes */
    bool has_many_tables;
};

static void dr_auto_search(struct search *s)
{
    json_decref(s->job);
    json_decref(s->refusals);
    json_decref(s->heads);
}

static const char *key_of(unsigned consent)
{
    return consent < DR_CONSENT_COUNT ? consents[consent].key : nullptr;
}

/* Returns the job with the key that lifts the cause. NULL if it has that key, or cannot take it. */
static json_t *with_consent(const struct search *s, const struct dr_refusal_cause *cause)
{
    const struct dr_kind *kind = dr_kinds_find(dr_json_get_string(s->job, "kind"));
    const char *key = key_of(cause->consent);
    /* A job without a store passes on the refusals of its parts, which its own keys do not lift. */
    if (key == nullptr || dr_json_get_flag(s->job, key) ||
        s->refused->kind->fixed_store != nullptr) {
        return nullptr;
    }
    DR_AUTO(prepared) struct dr_prepared parsed = {};
    DR_AUTO(json) json_t *job = json_copy(s->job);
    (void)json_object_set_new(job, key, json_true());
    if (cause->consent == DR_CONSENT_CHILDREN && kind != nullptr &&
        kind->with_children != nullptr) {
        (void)json_object_set_new(job, "kind", json_string(kind->with_children));
    }
    const enum dr_code rc =
        dr_job_parse(s->rules, json_deep_copy(job), "job", &parsed, &(struct dr_err){});
    return rc == DR_OK ? json_incref(job) : nullptr;
}

/* Sets the "others" of a refusal to the causes that its key lifts, or without a key to all causes.
 * Keeps a longer list. */
static void set_others(const struct search *s, json_t *refusal, const struct dr_causes *causes)
{
    const char *key = dr_json_get_text(refusal, "key");
    const json_t *head = json_object_get(s->heads, dr_or_empty(key));
    DR_AUTO(json) json_t *others = json_array();
    for (const struct dr_refusal_cause *c = dr_causes_first(causes); c != nullptr; c = c->next) {
        DR_AUTO(json) json_t *message = dr_show_text_json(c->message);
        if ((key == nullptr || dr_is_same_text(key, key_of(c->consent))) &&
            !json_equal(message, head)) {
            dr_json_push(&others, dr_show_text_json(key == nullptr ? c->message : c->brief));
        }
    }
    if (json_array_size(others) > json_array_size(json_object_get(refusal, "others"))) {
        (void)json_object_set(refusal, "others", others);
    }
}

/* `message` is that of the cause, with the context that the error has got. Borrowed. */
static json_t *add_refusal(struct search *s, const struct dr_refusal_cause *cause,
                           const char *message, unsigned consent)
{
    const char *kind = consent == DR_CONSENT_CHILDREN ? s->refused->kind->with_children : nullptr;
    json_t *refusal = json_pack("{s:s, s:o, s:s?, s:s?, s:s*}", "code", dr_code_name(cause->code),
                                "message", dr_show_text_json(message), "key", consents[consent].key,
                                "consequence", consents[consent].consequence, "kind", kind);
    dr_json_put(&s->heads, dr_or_empty(consents[consent].key), dr_show_text_json(cause->message));
    dr_json_push(&s->refusals, refusal);
    return refusal;
}

/* A nightly job passes although every selected row stays. Its author will still want the children.
 */
static bool needs_children(const struct dr_prepared *p, struct dr_err *why)
{
    if (p->request->kind->with_children == nullptr || p->request->earlier_items > 0 ||
        dr_plan_estimated(p->plan) == 0 || dr_plan_going(p->plan) > 0) {
        return false;
    }
    (void)DR_REFUSE_WITHOUT(DR_CONSENT_CHILDREN, why,
                            "no row would go without ‹with_children›: true");
    return true;
}

static json_t *listed_refusal(const struct dr_warning *w)
{
    const bool needs_action = w->accept != nullptr && !w->is_accepted;
    const char *name = needs_action && w->accept[0] != '\0' ? w->accept : nullptr;
    json_t *message =
        dr_decision_is_open(w) ? json_sprintf("%s -- %s", name, w->text) : json_string(w->text);
    return json_pack("{s:s, s:o, s:n, s:n, s:s?, s:b}", "code", dr_code_name(DR_REFUSED), "message",
                     message, "key", "consequence", "accept", name, "warning", !needs_action);
}

json_t *dr_refusals_list(const struct dr_warnings *warnings)
{
    json_t *list = json_array();
    for (const struct dr_warning *w = dr_warnings_first(warnings); w != nullptr; w = w->next) {
        if (!w->is_hint) {
            dr_json_push(&list, listed_refusal(w));
        }
    }
    return list;
}

bool dr_refusals_are_listed(const json_t *refusals)
{
    return json_object_get(json_array_get(refusals, 0), "accept") != nullptr;
}

/* Plans a copy of `job` as a dry run. If that is refused, out->request->causes says why. */
static bool is_refused(struct search *s, const json_t *job, struct dr_prepared *out,
                       struct dr_err *why)
{
    enum dr_error_source error_source = DR_AT_NOTHING;
    dr_err_clear(why);
    if (dr_job_parse(s->rules, json_deep_copy(job), "job", out, why) != DR_OK) {
        return false;
    }
    out->request->is_dry_run = true;
    out->request->assumes_consent = true;
    out->request->is_policy = s->refused->is_policy;
    const enum dr_code rc = dr_job_plan(s->rules, s->context, out, &error_source, why);
    const struct dr_request *r = out->request;
    s->has_many_tables |= r->kind->runner != nullptr || r->collections.count != 1;
    if (rc == DR_OK && !needs_children(out, why)) {
        return false;
    }
    if (dr_causes_first(r->causes) == nullptr) {
        dr_causes_add(r->causes, why, nullptr);
    }
    return true;
}

/* The survey itself would make those scans, to which nobody has agreed yet. */
static bool would_scan(const struct dr_refusal_cause *cause)
{
    const char *key = key_of(cause->consent);
    for (; cause != nullptr; cause = cause->next) {
        if (cause->consent == DR_CONSENT_REPEATED_SCAN &&
            dr_is_same_text(key, key_of(cause->consent))) {
            return true;
        }
    }
    return false;
}

/* Gives the first error what belongs to the messages of these causes. An error has room for one
 * withheld text, so the earliest stays. */
static void adopt_causes(struct search *s, const struct dr_refusal_cause *first)
{
    for (const struct dr_refusal_cause *c = first; c != nullptr; c = c->next) {
        dr_cited_add_all(&s->first_error->cited, &c->cited);
        if (c->withheld != nullptr && s->first_error->withheld.text[0] == '\0') {
            s->first_error->withheld = *c->withheld;
        }
    }
}

/* Adds the refusal for one plan, which has failed with `why`. Returns true if the job has got a key
 * and can be planned again. */
static bool lift_one(struct search *s, const struct dr_causes *causes, const struct dr_err *why)
{
    const struct dr_refusal_cause *first = dr_causes_first(causes);
    assert(first != nullptr);
    adopt_causes(s, first);
    dr_cited_add_all(&s->first_error->cited, &why->cited);
    for (const struct dr_refusal_cause *c = first; c != nullptr; c = c->next) {
        DR_AUTO(json) json_t *job = with_consent(s, c);
        if (job == nullptr) {
            continue;
        }
        if (c != first && json_array_size(s->refusals) == 0) { /* the list starts with the error */
            (void)add_refusal(s, first, why->msg, DR_CONSENT_NONE);
        }
        set_others(s, add_refusal(s, c, c == first ? why->msg : c->message, c->consent), causes);
        if (would_scan(c)) {
            return false;
        }
        json_decref(s->job);
        s->job = json_incref(job);
        return true;
    }
    json_t *unlifted = json_array_get(s->refusals, 0);
    if (unlifted == nullptr || dr_json_get_text(unlifted, "key") != nullptr) {
        unlifted = add_refusal(s, first, why->msg, DR_CONSENT_NONE);
    }
    set_others(s, unlifted, causes);
    return false;
}

/* Adds the open decisions of the plan that has passed with all keys. */
static void add_decisions(struct search *s, const struct dr_plan *plan)
{
    const struct dr_warnings *all = dr_plan_warnings(plan, plan->arena);
    for (const struct dr_warning *w = dr_warnings_first(all); w != nullptr; w = w->next) {
        if (dr_decision_is_open(w)) {
            dr_cited_add_all(&s->first_error->cited, &w->cited);
            dr_json_push(&s->refusals, listed_refusal(w));
        }
    }
}

/* The last key was refused with all the others in place, and the children are found first. */
static void review_keys(struct search *s)
{
    json_t *earlier = nullptr;
    DR_JSON_EACH (refusal, s->refusals) {
        const char *key = dr_json_get_text(refusal, "key");
        if (key == nullptr || !dr_json_get_flag(s->job, key)) {
            continue;
        }
        if (earlier != nullptr) {
            DR_AUTO(prepared) struct dr_prepared without = {};
            DR_AUTO(json) json_t *job = json_copy(s->job);
            (void)json_object_del(job, dr_json_get_text(earlier, "key"));
            if (is_refused(s, job, &without, &(struct dr_err){})) {
                set_others(s, earlier, without.request->causes);
            }
        }
        earlier = dr_is_same_text(key, key_of(DR_CONSENT_CHILDREN)) ? nullptr : refusal;
    }
}

json_t *dr_refusals_collect(const struct dr_job_rules *rules, const struct dr_context *context,
                            struct dr_prepared *p, struct dr_err *first)
{
    if (first == nullptr) {
        return nullptr;
    }
    if (first->consent == DR_CONSENT_LISTED) {
        return dr_refusals_list(p->request->warnings);
    }
    DR_AUTO(search)
    struct search s = {rules,
                       context,
                       p->request,
                       .job = json_copy(p->job),
                       .refusals = json_array(),
                       .heads = json_object(),
                       .first_error = first};
    if (dr_causes_first(p->request->causes) == nullptr) {
        dr_causes_add(p->request->causes, first, nullptr);
    }
    bool is_lifted = lift_one(&s, p->request->causes, first);
    if (is_lifted && p->plan == nullptr) { /* the login may have few connections */
        dr_session_close(&p->session);
    }
    while (is_lifted) {
        DR_AUTO(prepared) struct dr_prepared next = {};
        struct dr_err why = {};
        const bool has_passed = !is_refused(&s, s.job, &next, &why);
        if (has_passed && next.plan != nullptr) {
            add_decisions(&s, next.plan);
        }
        is_lifted = !has_passed && lift_one(&s, next.request->causes, &why);
    }
    if (s.has_many_tables) {
        review_keys(&s);
    }
    const json_t *head = json_array_get(s.refusals, 0);
    const bool has_more = json_array_size(s.refusals) > 1 ||
                          dr_json_get_text(head, "key") != nullptr ||
                          json_object_get(head, "others") != nullptr;
    return has_more ? json_incref(s.refusals) : nullptr;
}

/* Appends the texts, each after the separator, and counts those that do not fit. */
static void print_within(const json_t *texts, const char *separator, size_t bytes_max,
                         struct dr_str *out)
{
    for (size_t i = 0; i < json_array_size(texts); i++) {
        const char *text = json_string_value(json_array_get(texts, i));
        if (out->len + strlen(text) > bytes_max) {
            dr_str_addf(out, "%sand %zu more in \"refusals\"", separator,
                        json_array_size(texts) - i);
            return;
        }
        dr_str_addf(out, "%s%s", separator, text);
    }
}

static void print_listed(const json_t *refusals, size_t bytes_max, struct dr_str *out)
{
    DR_AUTO(json) json_t *messages = json_array();
    DR_JSON_EACH (refusal, refusals) {
        (void)json_array_append(messages, json_object_get(refusal, "message"));
    }
    print_within(messages, "\n  ", bytes_max, out);
}

/* The keys come first, because they must fit. */
static void print_keyed(const json_t *refusals, size_t bytes_max, struct dr_str *out)
{
    DR_AUTO(json) json_t *others = json_array();
    for (size_t i = 0; i < json_array_size(refusals); i++) {
        const json_t *refusal = json_array_get(refusals, i);
        const char *key = dr_json_get_text(refusal, "key");
        if (dr_json_get_text(refusal, "accept") != nullptr) {
            dr_str_addf(out, ". It then needs the decision %s",
                        dr_json_get_string(refusal, "message"));
        } else if (i > 0 && key == nullptr) {
            dr_str_addf(out, ". It then fails: %s", dr_json_get_string(refusal, "message"));
        } else if (i > 0) {
            dr_str_addf(out, "%s \"%s\": true (%s)", i == 1 ? ". It then also needs" : " and", key,
                        dr_json_get_string(refusal, "consequence"));
            (void)json_array_append(others, json_object_get(refusal, "message"));
        }
        (void)json_array_extend(others, json_object_get(refusal, "others"));
    }
    print_within(others, ". Also: ", bytes_max, out);
}

void dr_refusals_print(const json_t *refusals, struct dr_str *out)
{
    dr_str_add(out, dr_json_get_string(json_array_get(refusals, 0), "message"));
    print_keyed(refusals, SIZE_MAX, out);
}

static void cite_keys(const json_t *refusals, struct dr_cited_keys *cited)
{
    DR_AUTO(json) json_t *keys = json_array();
    DR_JSON_EACH (refusal, refusals) {
        (void)json_array_append(keys, json_object_get(refusal, "key"));
    }
    dr_cited_add_json(cited, keys);
}

void dr_refusals_append(const json_t *refusals, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    if (refusals == nullptr) {
        return;
    }
    dr_str_add(&text, err->msg);
    if (dr_refusals_are_listed(refusals)) {
        print_listed(refusals, LISTED_BYTES_MAX, &text);
    } else {
        print_keyed(refusals, LISTED_BYTES_MAX, &text);
        cite_keys(refusals, &err->cited);
    }
    dr_copy_text(err->msg, sizeof err->msg, dr_str_text(&text));
}

void dr_refusals_predict(const struct dr_job_rules *rules, const struct dr_context *context,
                         struct dr_prepared *p)
{
    struct dr_err why = {};
    if (!needs_children(p, &why)) {
        return;
    }
    DR_AUTO(json) json_t *refusals = dr_refusals_collect(rules, context, p, &why);
    if (json_array_size(refusals) > 1) {
        dr_refusals_append(refusals, &why);
        dr_warn_from(p->request->warnings, DR_WARN_ITEMS_STAY, &why.cited, "%s", why.msg);
    }
}
