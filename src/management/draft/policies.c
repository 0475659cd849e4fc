/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts a policy for each of the largest tables that has a time. Any thread. */
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/set.h"
#include "base/yaml.h"
#include "engine/request/parse.h"
#include "management/draft/draft_private.h"

constexpr size_t NAME_BYTES = 64;
constexpr size_t NUMBER_BYTES = 32;
constexpr int CHILDREN_SHOWN = 8;
constexpr int FIRST_HOUR = 3;
constexpr int APART_MINUTES = 5;
constexpr size_t TABLE_BYTES_MAX = 2 * 1024 * 1024; /* of its comments and its policy, generously */

static const char heading[] =
    "# A draft by `drover policy suggest`. The ages are placeholders, so every policy is "
    "disabled.\n"
    "# Choose the ages and remove \"enabled: false\". Then look at what would be deleted:\n"
    "#   drover policy check FILE\n"
    "#   drover --policies FILE policy plan\n"
    "# Save it as policies.yaml in the data folder, or name it in $DROVER_POLICIES.\n"
    "policies:\n";

#define SCAN_LINE "    allow_scan: true  # each run reads everything; an index avoids that\n"

static int compare_sizes(const void *a, const void *b)
{
    const json_t *x = *(const json_t *const *)a;
    const json_t *y = *(const json_t *const *)b;
    const char *key =
        dr_json_get_count(x, "bytes") != dr_json_get_count(y, "bytes") ? "bytes" : "rows";
    if (dr_json_get_count(x, key) != dr_json_get_count(y, key)) {
        return dr_json_get_count(x, key) > dr_json_get_count(y, key) ? -1 : 1;
    }
    const int order = strcmp(database_of(x), database_of(y));
    return order != 0 ? order : strcmp(name_of(x), name_of(y));
}

static const char *time_of(const json_t *column)
{
    return dr_json_get_text(column, "time");
}

static bool is_expiry(const json_t *column)
{
    return dr_outline_has_word(name_of(column), "expires expiry expire expiration expired until");
}

/* 0 for a column that does not say how old its row is. */
static int rank(const json_t *column)
{
    if (time_of(column) == nullptr ||
        dr_outline_has_word(name_of(column),
                            "birth birthday birthdate dateofbirth dob bday born")) {
        return 0;
    }
    const int meaning =
        is_expiry(column) || dr_outline_has_word(name_of(column), "deleted")                ? 6
        : dr_outline_has_word(name_of(column), "created inserted occurred logged recorded") ? 3
        : strcmp(time_of(column), "objectid") == 0                                          ? 1
                                                                                            : 2;
    const bool is_guess =
        !dr_outline_sounds_like_time(name_of(column)) && strcmp(time_of(column), "date") != 0;
    const int for_index = meaning == 1 ? 3 : 5; /* every _id has one */
    return 2 * (meaning + (dr_json_get_flag(column, "is_indexed") ? for_index : 0)) - is_guess;
}

/* Lists the time columns in comments, and returns the best or NULL. */
static const json_t *describe_times(struct dr_str *out, const json_t *table)
{
    const json_t *columns = json_object_get(table, "columns");
    const json_t *best = nullptr;
    DR_JSON_EACH (column, columns) {
        if (rank(column) > 0) {
            dr_str_add(out, "  #   time: ");
            draft_add_name(out, name_of(column));
            dr_str_addf(out, " (%s, %s)\n", time_of(column),
                        dr_json_get_flag(column, "is_indexed") ? "indexed" : "no index");
            best = best == nullptr || rank(column) > rank(best) ? column : best;
        }
    }
    return best;
}

static void describe_table(struct dr_str *out, const json_t *outline, const json_t *table)
{
    char rows[NUMBER_BYTES], bytes[NUMBER_BYTES];
    const json_t *children = json_object_get(table, "children");
    dr_str_add(out, "\n  # ");
    draft_add_table(out, outline, table);
    dr_str_addf(out, ": %s",
                dr_human_bytes(dr_json_get_count(table, "bytes"), bytes, sizeof bytes));
    if (dr_json_get_count(table, "rows") > 0) { /* 0 may also mean that there are no statistics */
        dr_str_addf(out, ", about %s %s%s",
                    dr_human_count(dr_json_get_count(table, "rows"), rows, sizeof rows),
                    draft_store(outline)->sql == nullptr ? "document" : "row",
                    dr_json_get_count(table, "rows") == 1 ? "" : "s");
    }
    for (size_t i = 0; i < json_array_size(children) && i < CHILDREN_SHOWN; i++) {
        dr_str_add(out, i == 0 ? "\n  #   children: " : ", ");
        draft_add_table(out, outline, draft_child(outline, json_array_get(children, i)));
    }
    dr_str_add(out, json_array_size(children) > CHILDREN_SHOWN ? " and more\n" : "\n");
}

/* `used` holds the names that are taken. */
static void add_policy_name(struct dr_str *out, const json_t *table, struct dr_set *used)
{
    char name[NAME_BYTES + NUMBER_BYTES] = "old-";
    size_t length = strlen(name);
    for (const char *at = name_of(table); *at != '\0' && length < NAME_BYTES; at++) {
        if (isalnum((unsigned char)*at) || name[length - 1] != '-') {
            name[length++] = isalnum((unsigned char)*at) ? (char)tolower((unsigned char)*at) : '-';
        }
    }
    length -= name[length - 1] == '-';
    name[length] = '\0';
    for (unsigned n = 2; !dr_set_add_text(used, name); n++) {
        (void)snprintf(name + length, NUMBER_BYTES, "-%u", n);
    }
    dr_str_addf(out, "  %s:\n", name);
}

static void add_schedule(struct dr_str *out, size_t number)
{
    const size_t minutes = number * APART_MINUTES;
    dr_str_addf(out, "    schedule: \"%zu %zu * * *\"\n    run_time: 2h\n", minutes % 60,
                (FIRST_HOUR + minutes / 60) % 24);
}

/* The text has no password, so the plan takes `url`. */
static enum dr_code plan_text(const char *url, const char *text, const struct dr_draft_judge *judge,
                              struct dr_err *err)
{
    struct dr_yaml *file = nullptr;
    DR_TRY(dr_yaml_parse("draft.yaml", text, &file, err));
    (void)json_object_set_new(dr_yaml_root(file), "store", json_string(url));
    const enum dr_code rc = judge->plan(judge->rules, dr_yaml_root(file), err);
    dr_yaml_destroy(file);
    return rc;
}

/* Adds the policy if its plan passes, or else the plan's refusal. Unless the policy `allows_scan`
 * already, it gets that consent after a refusal. */
static void add_if_planned(struct dr_str *out, const char *url, const json_t *table,
                           struct dr_str *policy, bool allows_scan,
                           const struct dr_draft_judge *judge, struct dr_set *used)
{
    struct dr_err why = {};
    enum dr_code rc = plan_text(url, policy->data, judge, &why);
    if (rc == DR_REFUSED && !allows_scan) {
        dr_err_clear(&why);
        dr_str_add(policy, SCAN_LINE);
        rc = plan_text(url, policy->data, judge, &why);
    }
    if (rc != DR_OK) {
        draft_add_key(out, "  #   ", "It gets no policy, because the plan fails", why.msg);
        return;
    }
    add_policy_name(out, table, used);
    dr_str_add(out, policy->data);
}

/* A prefix has only letters, _ and -, and ends with : or /. */
static void add_prefix(struct dr_str *out, const char *url, const json_t *prefix,
                       const struct dr_draft_judge *judge, struct dr_set *used)
{
    char keys[NUMBER_BYTES];
    const size_t number = used->count;
    dr_str_addf(
        out, "\n  # %s*: about %s keys; %" PRIu64 " of %" PRIu64 " sampled ones never expire\n",
        name_of(prefix), dr_human_count(dr_json_get_count(prefix, "rows"), keys, sizeof keys),
        dr_json_get_count(prefix, "lasting"), dr_json_get_count(prefix, "asked"));
    if (dr_json_get_count(prefix, "lasting") > 0) {
        DR_AUTO(str) struct dr_str policy = {};
        dr_str_add(&policy, "    enabled: false\n");
        draft_add_store(&policy, "    ", "store", url);
        dr_str_addf(&policy, "    match: [\"%s*\"]\n    no_ttl: true\n    idle: 90d\n",
                    name_of(prefix));
        add_schedule(&policy, number);
        add_if_planned(out, url, prefix, &policy, false, judge, used);
    }
}

static bool needs_scan(const json_t *column)
{
    return !dr_json_get_flag(column, "is_indexed");
}

static void add_policy(struct dr_str *out, const char *url, const json_t *outline,
                       const json_t *table, const json_t *column, size_t number)
{
    const bool is_documents = draft_store(outline)->sql == nullptr;
    dr_str_add(out, "    enabled: false\n");
    draft_add_store(out, "    ", "store", url);
    draft_add_address(out, "    ", outline, table, nullptr);
    dr_str_addf(out, "    older_than: {%s: ", is_documents ? "field" : "column");
    draft_add_name(out, name_of(column));
    dr_str_addf(out, ", age: %s", is_expiry(column) ? "30d" : "2y");
    if (dr_glob_match("*seconds", time_of(column))) {
        dr_str_addf(out, ", type: %s", time_of(column));
    }
    dr_str_add(out, "}\n");
    add_schedule(out, number);
    if (needs_scan(column)) {
        dr_str_add(out, SCAN_LINE);
    }
    if (dr_json_get_length(table, "children") > 0) {
        dr_str_add(out,
                   "    skip_referenced: true  # to delete the children too, remove this line\n"
                   "    with_children: false   # and write true here\n");
    } else if (!is_documents && dr_json_get_length(table, "key") == 0 &&
               !draft_store(outline)->sql->has_row_ids) {
        dr_str_add(out, "    allow_no_key: true  # the table has no key, so this is slow\n");
    }
}

static bool is_fit_for_job(const char *name)
{
    return dr_request_check_name("", name, nullptr) == DR_OK;
}

/* A large table of "versions" is the history of other rows. */
static bool describes_schema(const json_t *table)
{
    const char *name = name_of(table);
    return dr_outline_has_word(name, "migration migrations flyway databasechangelog schema_version "
                                     "schema_versions db_version databasechangeloglock") ||
           (dr_json_get_count(table, "rows") <= 1 &&
            json_array_size(json_object_get(table, "key")) <= 1 &&
            dr_outline_has_word(name, "version schema"));
}

/* Returns how many of the tables fit into a policy file. */
static size_t add_tables(struct dr_str *out, const char *url, const json_t *outline,
                         const json_t *const *table, size_t count,
                         const struct dr_draft_judge *judge)
{
    DR_AUTO(set) struct dr_set used = {};
    for (size_t i = 0; i < count; i++) {
        if (out->len > DR_YAML_BYTES_MAX - TABLE_BYTES_MAX) {
            return i;
        }
        if (draft_store(outline)->outline == DR_OUTLINE_PREFIXES) {
            add_prefix(out, url, table[i], judge, &used);
            continue;
        }
        describe_table(out, outline, table[i]);
        const json_t *column = describe_times(out, table[i]);
        if (dr_protect_covers(&judge->rules->protect, database_of(table[i]), name_of(table[i]))) {
            dr_str_add(out, "  #   Its name is protected, so it gets no policy.\n");
        } else if (draft_contains_users(table[i])) {
            dr_str_add(
                out,
                "  #   It seems to hold people, who must not go by age. See drover subject map.\n");
        } else if (describes_schema(table[i])) {
            dr_str_add(out, "  #   It seems to list the applied migrations, which must stay.\n");
        } else if (column == nullptr) {
            dr_str_add(out, "  #   No column with a time was found.\n");
        } else if (!is_fit_for_job(database_of(table[i])) || !is_fit_for_job(name_of(table[i])) ||
                   !is_fit_for_job(name_of(column))) {
            dr_str_add(
                out, "  #   A job cannot use a name that is so long or has control characters.\n");
        } else {
            DR_AUTO(str) struct dr_str policy = {};
            add_policy(&policy, url, outline, table[i], column, used.count);
            add_if_planned(out, url, table[i], &policy, needs_scan(column), judge, &used);
        }
    }
    return count;
}

enum dr_code dr_draft_policies(const struct dr_draft_source *source, uint64_t tables_max,
                               const struct dr_draft_judge *judge, struct dr_str *out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *outline = nullptr;
    DR_AUTO(free) const json_t **table = nullptr;
    DR_TRY(draft_read(source, true, &outline, err));
    const json_t *tables = json_object_get(outline, "tables");
    size_t count = 0;
    table = dr_calloc(json_array_size(tables) + 1, sizeof(const json_t *));
    for (size_t i = 0; i < json_array_size(tables); i++) {
        table[count] = json_array_get(tables, i);
        count += !draft_is_ours(table[count]);
    }
    qsort(table, count, sizeof(const json_t *), compare_sizes);
    dr_str_add(out, heading);
    const size_t wanted = count < tables_max ? count : tables_max;
    const size_t added = add_tables(out, source->url, outline, table, wanted, judge);
    if (added < count) {
        dr_str_addf(out, "\n# Smaller tables that are left out: %zu. %s.\n", count - added,
                    added < wanted ? "A policy file has no room for more" : "--limit shows more");
    }
    return DR_OK;
}
