/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the questions of a drafted map on the terminal. Samples of rows are shown here, and nowhere
 * else. Main thread. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "cli/commands/draft/draft.h"
#include "cli/help/help.h"
#include "cli/output/output.h"
#include "engine/plan/columns.h"

constexpr size_t ANSWER_BYTES = 64;
constexpr int VALUE_WIDTH = 40;
constexpr int LINE_WIDTH = 79;

static void add_samples(const json_t *samples, struct dr_str *out)
{
    const json_t *columns = json_object_get(samples, "columns");
    DR_JSON_EACH (row, json_object_get(samples, "rows")) {
        dr_str_add(out, "    ");
        for (size_t i = 0; i < json_array_size(row); i++) {
            const char *value = json_string_value(json_array_get(row, i));
            if (value != nullptr) {
                const bool is_long = dr_print_width(value) > VALUE_WIDTH;
                dr_str_add(out, "  ");
                dr_print_cell(out, json_string_value(json_array_get(columns, i)), 0, false);
                dr_str_addc(out, '=');
                dr_print_cell(out, value, is_long ? VALUE_WIDTH : 0, false);
            }
        }
        dr_str_addc(out, '\n');
    }
}

static void show(const struct dr_draft_question *q)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_str_addf(&text, "\nQuestions left: %zu\n", q->left);
    dr_help_fill(q->text, "", LINE_WIDTH, &text);
    DR_JSON_EACH (link, q->links) {
        dr_str_add(&text, "  ");
        dr_print_cell(&text, dr_json_get_string(link, "name"), 0, false);
        dr_str_add(&text, "  ");
        dr_print_cell(&text, dr_json_get_string(link, "evidence"), 0, false);
        dr_str_addc(&text, '\n');
        add_samples(json_object_get(link, "samples"), &text);
    }
    dr_cli_write(dr_str_text(&text), stderr);
}

/* False at the end of the input. */
static bool read_answer(char answer[ANSWER_BYTES])
{
    if (fgets(answer, ANSWER_BYTES, stdin) == nullptr) {
        (void)fputc('\n', stderr);
        return false;
    }
    if (strchr(answer, '\n') == nullptr) { /* the rest of a long line is no further answer */
        int c = getchar();
        while (c != '\n' && c != EOF) {
            c = getchar();
        }
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    return true;
}

static bool begins(const char *answer, const char *word)
{
    return answer[0] != '\0' && strncasecmp(word, answer, strlen(answer)) == 0;
}

/* False if the answer is not one of the choices. */
static bool parse_answer(const struct dr_draft_question *q, const char *answer,
                         struct dr_draft_answer *out)
{
    for (enum dr_subject_meaning m = DR_SUBJECT_OWNER; m < DR_SUBJECT_MEANINGS; m++) {
        if (begins(answer, dr_subject_meaning_name(m))) {
            out->meaning = m;
            return m != DR_SUBJECT_SAME_PERSON || q->can_be_same_person;
        }
    }
    const bool takes_proposal = answer[0] == '\0';
    out->meaning = takes_proposal ? q->proposed : DR_SUBJECT_NO_MEANING;
    out->is_for_each = json_array_size(q->links) > 1 && begins(answer, "each");
    return takes_proposal || out->is_for_each || begins(answer, "later");
}

static void show_choices(const struct dr_draft_question *q)
{
    (void)fputs("[o]wner, [m]ention, ", stderr);
    if (q->can_be_same_person) {
        (void)fputs("[s]ame person, ", stderr);
    }
    (void)fputs("[u]nrelated, ", stderr);
    if (json_array_size(q->links) > 1) {
        (void)fputs("ask for [e]ach, ", stderr);
    }
    const bool has_proposal = q->proposed != DR_SUBJECT_NO_MEANING;
    (void)fprintf(stderr, "[l]ater; Enter is %s: ",
                  has_proposal ? dr_subject_meaning_name(q->proposed) : "later");
}

enum dr_code dr_cli_ask_about_links(void *has_ended, const struct dr_draft_question *q,
                                    struct dr_draft_answer *out, struct dr_err *err)
{
    char answer[ANSWER_BYTES];
    bool *is_at_end = has_ended;
    bool is_understood = false;
    if (!*is_at_end) {
        show(q);
    }
    while (!*is_at_end && !is_understood) {
        show_choices(q);
        *is_at_end = !read_answer(answer);
        is_understood = !*is_at_end && parse_answer(q, answer, out);
    }
    if (is_understood && q->asks_for_sharing && out->meaning == DR_SUBJECT_OWNER) {
        (void)fputs("Delete such a row even if it also belongs to somebody else? [y/N]: ", stderr);
        *is_at_end = !read_answer(answer);
        const bool erases = !*is_at_end && begins(answer, "yes");
        out->sharing = erases ? DR_SUBJECT_SHARED_ERASE : DR_SUBJECT_SHARED_KEEP;
    }
    if (*is_at_end) { /* the questions that are left stay in the map */
        *out = (struct dr_draft_answer){};
    }
    return DR_OK;
}
