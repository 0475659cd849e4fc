/* SPDX-License-Identifier: Apache-2.0 */
/* Words the questions of a draft, groups the links that are alike, and takes the answers. Any
 * thread. */
#include "management/draft/map_private.h"
#include "sql/table/evidence.h"

constexpr int QUESTIONS_MAX = 25;
constexpr int ALIKE_MIN = 4;
constexpr int SAMPLED_LINKS = 3;
constexpr int SAMPLE_ROWS = 2;
constexpr int SAMPLE_COLUMNS = 3;

const char *draft_question_text(enum question question)
{
    static const char *const texts[QUESTIONS] = {
        [ASK_SAME_PERSON] = "Is the row that the link leads to the person's too, as their profile "
                            "or address is? It is erased with all that it owns, unless somebody "
                            "else has the same link.",
        [ASK_FURTHER_ADDRESS] = "Are these the person's own further addresses? They are searched "
                                "for too, so they must be confirmed ones.",
        [ASK_OPEN_PARENT] =
            "The row that the link leads to looks personal, but others may share it. "
            "Choose same_person if it is the person's, and otherwise unrelated.",
        [ASK_PROBABLY_OWNER] =
            "Proposed: owner, so that these rows are deleted. But they may be part of "
            "somebody else's work; then choose mention.",
        [ASK_PROBABLY_MENTION] =
            "Proposed: mention, so that the rows stay and the column becomes NULL. "
            "But their text may be the person's own; then choose owner.",
        [ASK_UNSURE_TARGET] =
            "Do these columns refer to that table at all? Their names fit only in part. "
            "If not, choose unrelated.",
        [ASK_TWO_PEOPLE] = "These rows belong to two people, as a message does. With shared: "
                           "erase, they go with either. With keep, they stay, and so must the "
                           "person's own row, unless you mask it.",
        [ASK_OTHERS_BELOW] = "Other people can have rows under the person's, as a comment on their "
                             "post. With shared: erase, those go too. With keep, they stay, and so "
                             "must the row that they refer to, unless you mask it or choose "
                             "mention.",
        [ASK_RECORDS] = "Does the law allow deleting these records? If not, give their table an "
                        "entry with a mask.",
        [ASK_OWNER] = "Are these the person's own rows? They will be deleted.",
        [ASK_ADDRESS] = "Is a row with the person's address the person's? It will be deleted.",
        [ASK_FOREIGN_ID] = "Are these the ids of your people? No table here has them. Their rows "
                           "will be deleted.",
        [ASK_LOOSE_OWNER] = "These columns have no foreign key. Do they say whose a row is? Such "
                            "rows will be deleted.",
        [ASK_LOOSE_CHILD] = "These columns have no foreign key. Is such a row part of the one that "
                            "it refers to? It will be deleted with that row.",
        [ASK_POLYMORPHIC] = "These columns refer to several tables. Is such a row part of the one "
                            "that it refers to? Add shared: erase if even another person's row "
                            "goes with it, and add the types that the first rows lack.",
        [ASK_MENTION] = "Do these only name the person in somebody else's row? They become NULL.",
        [ASK_REQUIRED_MENTION] = "These seem to name the person in somebody else's row, but cannot "
                                 "be NULL. Will you reassign such rows first, or mask the person? "
                                 "Choose owner if the rows may go.",
        [ASK_CLEARED_CHILD] = "May these rows stay when the row that they refer to goes? They only "
                              "lose the reference.",
        [ASK_OTHER_ADDRESS] =
            "Is the person's address here part of somebody else's row? It becomes "
            "NULL.",
        [ASK_UNRELATED] = "Do these links say nothing about the person? They will be ignored.",
    };
    return texts[question];
}

void draft_add_evidence(const struct candidate *c, struct dr_str *out)
{
    const json_int_t rows = dr_json_get_integer(c->evidence, "rows");
    const json_int_t filled = dr_json_get_integer(c->evidence, "filled");
    const json_int_t sampled = dr_json_get_integer(c->evidence, "sampled");
    const size_t start = out->len;
    if (c->foreign_key != nullptr) {
        dr_str_add(out, "to ");
        draft_add_name(out, name_of(c->parent));
        if (dr_json_get_flag(c->foreign_key, "is_cascade")) {
            dr_str_add(out, ", cascades");
        }
        if (dr_json_get_flag(c->foreign_key, "is_reset")) {
            dr_str_add(out, ", is reset");
        }
    } else if (sampled > 0) {
        dr_str_addf(out, "%lld of %lld values exist", dr_json_get_integer(c->evidence, "found"),
                    sampled);
        if (dr_json_get_integer(c->evidence, "found") > 0 &&
            !draft_has_telling_values(c->evidence)) {
            dr_str_add(out, ", as any small numbers would");
        }
    }
    const bool is_counted = json_object_get(c->evidence, "rows") != nullptr;
    if (filled == 0 && !is_counted) {
        return;
    }
    if (out->len > start) {
        dr_str_add(out, "; ");
    }
    if (filled == 0) {
        dr_str_add(out, "no values yet");
        return;
    }
    const bool is_single = filled == dr_json_get_integer(c->evidence, "different");
    const bool has_text = dr_json_get_integer(c->evidence, "with_text") > 0;
    dr_str_addf(out, "%s, %lld %% NULL, %s", is_single ? "one to one" : "many to one",
                100 * (rows - filled) / rows, has_text ? "with text" : "no text");
}

/* ---- groups ---- */

static size_t count_alike(const struct drafter *d, const struct candidate *c)
{
    size_t count = 0;
    for (const struct candidate *other = d->candidate; other < d->candidate + d->count; other++) {
        count += other->is_touched && other->proposal.question == c->proposal.question &&
                 other->when == nullptr && strcmp(other->column, c->column) == 0;
    }
    return count;
}

static json_t *group_by(const struct drafter *d, bool goes_by_column)
{
    json_t *groups = json_array();
    for (enum question question = NO_QUESTION + 1; question < QUESTIONS; question++) {
        DR_AUTO(json) json_t *alike = json_object();
        for (size_t i = 0; i < d->count; i++) {
            const struct candidate *c = &d->candidate[i];
            if (!c->is_touched || c->proposal.question != question) {
                continue;
            }
            const bool is_frequent = goes_by_column && count_alike(d, c) >= ALIKE_MIN;
            const char *key = is_frequent ? c->column : "";
            if (json_object_get(alike, key) == nullptr) {
                (void)json_object_set_new_nocheck(alike, key, json_array());
                (void)json_array_append(groups, json_object_get(alike, key));
            }
            (void)json_array_append_new(json_object_get(alike, key), json_integer((json_int_t)i));
        }
    }
    return groups;
}

/* Links are alike if they have the same doubt. Many with one name get a question of their own,
 * unless that makes too many questions. */
json_t *draft_group_questions(struct drafter *d)
{
    const size_t asked = json_array_size(d->people_roots) + d->asked;
    json_t *groups = group_by(d, true);
    if (d->is_large || json_array_size(groups) + asked > QUESTIONS_MAX) {
        d->is_large = true;
        json_decref(groups);
        groups = group_by(d, false);
    }
    return groups;
}

/* ---- asking ---- */

static json_t *read_samples(const struct drafter *d, const struct candidate *c)
{
    const json_t *texts = json_object_get(c->evidence, "texts");
    DR_AUTO(json) json_t *columns = json_pack("[s]", c->column);
    DR_JSON_EACH (text, texts) {
        const json_t *column = draft_column(c->table, json_string_value(text));
        if (json_array_size(columns) <= SAMPLE_COLUMNS && !draft_is_among(columns, text) &&
            !draft_is_secret(c->table, column)) {
            dr_json_push(&columns, json_incref(text));
        }
    }
    const struct dr_evidence_query query = {database_of(c->table), name_of(c->table), columns,
                                            c->column, SAMPLE_ROWS};
    return json_pack("{s:O, s:o}", "columns", columns, "rows",
                     dr_evidence_values(d->source->url, &query));
}

static json_t *describe_link(const struct drafter *d, const struct candidate *c, bool has_samples)
{
    DR_AUTO(str) struct dr_str name = {}, evidence = {};
    dr_str_add(&name, c->name);
    if (c->foreign_key == nullptr) {
        dr_str_addf(&name, " -> %s", c->parent != nullptr ? name_of(c->parent) : c->identity);
    }
    draft_add_evidence(c, &evidence);
    return json_pack("{s:s, s:s, s:o*}", "name", dr_str_text(&name), "evidence",
                     dr_str_text(&evidence), "samples",
                     has_samples && is_sql(d) ? read_samples(d, c) : nullptr);
}

static struct candidate *candidate_at(const struct drafter *d, const json_t *index)
{
    return &d->candidate[json_integer_value(index)];
}

/* What is too risky to write into a file is fine as the default of somebody who sees the rows. */
static enum dr_subject_meaning default_answer(struct proposal proposal)
{
    if (proposal.question == ASK_PROBABLY_OWNER) {
        return DR_SUBJECT_OWNER;
    }
    return proposal.question == ASK_PROBABLY_MENTION ? DR_SUBJECT_MENTION : proposal.meaning;
}

static bool may_reach_others(enum question question)
{
    return question == ASK_POLYMORPHIC || question == ASK_ADDRESS;
}

/* Puts one question about the links of `group`. */
static enum dr_code ask(struct drafter *d, const struct dr_draft_asker *asker, const json_t *group,
                        size_t left, struct dr_draft_answer *answer_out, struct dr_err *err)
{
    const struct proposal proposal = candidate_at(d, json_array_get(group, 0))->proposal;
    DR_AUTO(json) json_t *links = json_array();
    bool can_be_same = true, can_be_shared = true;
    DR_JSON_EACH (index, group) {
        const struct candidate *c = candidate_at(d, index);
        DR_TRY(
            dr_json_add(links, describe_link(d, c, json_array_size(links) < SAMPLED_LINKS), err));
        can_be_same &= c->when == nullptr && (c->key != nullptr || c->identity != nullptr);
        can_be_shared &= !c->goes_up;
    }
    const struct dr_draft_question question = {
        .text = draft_question_text(proposal.question),
        .links = links,
        .left = left,
        .proposed = default_answer(proposal),
        .can_be_same_person = can_be_same,
        .asks_for_sharing = can_be_shared && (proposal.sharing != DR_SUBJECT_UNDECIDED ||
                                              may_reach_others(proposal.question))};
    DR_TRY(asker->ask(asker->arg, &question, answer_out, err));
    if (answer_out->is_for_each) {
        return DR_OK;
    }
    DR_JSON_EACH (index, group) {
        struct candidate *c = candidate_at(d, index);
        c->is_postponed = answer_out->meaning == DR_SUBJECT_NO_MEANING;
        if (!c->is_postponed) { /* otherwise the answer to an earlier question stays */
            c->is_answered = true;
            c->answer = (struct proposal){answer_out->meaning, NO_QUESTION, answer_out->sharing};
        }
    }
    return DR_OK;
}

enum dr_code draft_ask_next(struct drafter *d, const struct dr_draft_asker *asker,
                            bool *has_asked_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *groups = draft_group_questions(d), *open = json_array();
    DR_JSON_EACH (group, groups) {
        for (size_t i = json_array_size(group); i-- > 0;) {
            if (candidate_at(d, json_array_get(group, i))->is_postponed) {
                (void)json_array_remove(group, i);
            }
        }
        if (json_array_size(group) > 0) {
            DR_TRY(dr_json_add(open, json_incref(group), err));
        }
    }
    const json_t *first = json_array_get(open, 0);
    struct dr_draft_answer answer = {};
    *has_asked_out = first != nullptr;
    if (first == nullptr) {
        return DR_OK;
    }
    d->asked++;
    DR_TRY(ask(d, asker, first, json_array_size(open), &answer, err));
    if (!answer.is_for_each) {
        return DR_OK;
    }
    DR_JSON_EACH (index, first) {
        DR_AUTO(json) json_t *one = json_pack("[O]", index);
        DR_TRY(ask(d, asker, one, json_array_size(open), &(struct dr_draft_answer){}, err));
    }
    return DR_OK;
}
