/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The proof that purging other rows cannot change a term. The purge is of threads, with their
 * messages and the likes of those. Tags do not change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "sql/select/ties.h"

#define LAST "SELECT thread_id, max(at) AS latest FROM messages GROUP BY thread_id"
#define CHECK_ALL(expected, ...)                                                                   \
    check_all(DR_SQL_POSTGRES, expected, (const char *const[]){__VA_ARGS__, nullptr})

enum outcome { QUICK, SLOW, READS_OTHERS, UNKNOWN, BY_CHANCE };

struct result {
    enum outcome outcome;
    bool is_grouped_by_topic;
    const char *narrowed; /* "COLUMN=TO" */
};

static enum outcome outcome_of(const struct selection_proof *p)
{
    if (p->is_unknown) {
        return p->depends_on_order ? BY_CHANCE : UNKNOWN;
    }
    if (p->reads_others) {
        return READS_OTHERS;
    }
    return p->may_be_slow ? SLOW : QUICK;
}

static struct result prove(enum dr_dialect dialect, const char *term, struct dr_arena *a)
{
    struct dr_sql_column columns[] = {{.name = "id"}, {.name = "topic"}};
    const struct dr_sql_table table = {.dialect = dialect,
                                       .name = "threads",
                                       .column = columns,
                                       .column_count = 2,
                                       .key = {1, (uint32_t[]){0}}};
    DR_AUTO(json) json_t *links = json_array();
    const char *const family[][3] = {{"messages", "threads", "thread_id"},
                                     {"likes", "messages", "message_id"}};
    for (size_t i = 0; i < 2; i++) {
        json_array_append_new(links,
                              json_pack("{s:s, s:s, s:[s], s:[s], s:b, s:b}", "child", family[i][0],
                                        "parent", family[i][1], "from", family[i][2], "to", "id",
                                        "deletes", 1, "is_unique", 1));
    }
    const struct dr_syntax s = dr_syntax_of(dialect, term, a);
    struct selection_role *role = dr_arena_alloc(a, (size_t)s.count * sizeof *role);
    for (long i = 0; i < s.count; i++) {
        role[i] = (struct selection_role){.is_unsteady = dr_syntax_is(&s, i, "random"),
                                          .changes = dr_syntax_is(&s, i, "threads messages likes"),
                                          .is_opaque = dr_syntax_is(&s, i, "remote")};
    }
    bool is_grouped[2] = {false, false};
    struct selection_proof p = {&table, links, &s, role, .is_grouped = is_grouped};
    selection_prove(&p, s.root);
    struct result result = {outcome_of(&p), is_grouped[1], ""};
    for (long i = 0; i < s.count; i++) {
        const struct selection_narrowing *n = &role[i].narrowing;
        if (n->to != nullptr) {
            result.narrowed = dr_arena_printf(
                a, "%s=%s", dr_syntax_text(&s, n->column->from, n->column->upto), n->to);
        }
    }
    return result;
}

static void check_all(enum dr_dialect dialect, enum outcome expected, const char *const *terms)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(4096);
    for (; *terms != nullptr; terms++) {
        const enum outcome found = prove(dialect, *terms, a).outcome;
        if (found != expected) {
            fail_msg("%d instead of %d: %s", found, expected, *terms);
        }
    }
}

static void test_a_lookup_of_the_rows_children_is_quick(void **state)
{
    CHECK_ALL(
        QUICK, "topic > 1", "EXISTS (SELECT 1 FROM messages m WHERE m.thread_id = threads.id)",
        "EXISTS (SELECT 1 FROM messages WHERE (at > 1 AND threads.id::text = thread_id::text))",
        "(SELECT at FROM messages WHERE thread_id = threads.id ORDER BY id LIMIT 1) < 5",
        "EXISTS (SELECT 1 FROM ((messages m JOIN likes l ON l.message_id = m.id)) WHERE "
        "m.thread_id = threads.id)");
}

static void test_ties_spread_through_in_groups_and_ctes(void **state)
{
    CHECK_ALL(
        SLOW, "id IN (SELECT thread_id FROM messages GROUP BY thread_id HAVING max(at) < 5)",
        "NOT id NOT IN (SELECT thread_id FROM messages GROUP BY 1)",
        "id = ANY (SELECT t.id FROM threads t LEFT JOIN messages m ON m.thread_id = t.id)",
        "(2, id) IN (SELECT count(*), thread_id FROM messages GROUP BY thread_id)",
        "id IN (SELECT * FROM (SELECT id FROM threads EXCEPT SELECT thread_id FROM messages) x)",
        "id IN (WITH a(k, v) AS (" LAST "), b AS (SELECT * FROM a) SELECT k FROM b)",
        "id IN (SELECT m.thread_id FROM messages m JOIN (" LAST ") x USING (thread_id))",
        "id IN (SELECT k FROM (" LAST ") x (k, v))",
        "id IN (SELECT DISTINCT ON (thread_id) thread_id FROM messages)",
        "id IN (SELECT thread_id FROM (SELECT m.*, row_number() OVER (PARTITION BY thread_id "
        "ORDER BY at) n FROM messages m) x WHERE n = 1)");
}

static void test_other_rows_are_noticed(void **state)
{
    CHECK_ALL(
        READS_OTHERS, "id > (SELECT avg(id) FROM threads)",
        "id - 1 IN (SELECT thread_id FROM messages)", "id IN (SELECT thread_id + 1 FROM messages)",
        "id IN (SELECT thread_id FROM messages GROUP BY ROLLUP (thread_id))",
        "id IN (SELECT b.id FROM threads a JOIN threads b ON a.topic = b.topic)",
        "id IN (SELECT thread_id FROM messages UNION SELECT at FROM messages)",
        "topic BETWEEN 1 AND id IN (SELECT thread_id FROM messages)",
        "EXISTS (SELECT 1 FROM messages m WHERE m.thread_id = threads.id AND at < 0 OR at > 5)",
        "EXISTS (SELECT 1 FROM messages m WHERE m.thread_id <= threads.id)",
        "EXISTS (SELECT 1 FROM messages m WHERE at BETWEEN 1 AND m.thread_id = threads.id)",
        "EXISTS (SELECT 1 FROM messages m LEFT JOIN tags l ON m.thread_id = threads.id)",
        "EXISTS (SELECT 1 FROM tags threads, messages m WHERE m.thread_id = threads.id)",
        "EXISTS (SELECT 1 FROM messages m WHERE m.\"Thread_id\" = threads.id)",
        "EXISTS (SELECT 1 FROM messages m (thread_id) WHERE m.thread_id = threads.id)",
        "EXISTS (SELECT 1 FROM unnest(ARRAY(SELECT id FROM threads)) u)",
        "EXISTS (SELECT 1 FROM tags ORDER BY (SELECT count(*) FROM likes))");
    check_all(DR_SQL_SQLITE, READS_OTHERS,
              (const char *const[]){"id IN ((SELECT thread_id FROM messages))",
                                    "(id, 2) IN (SELECT thread_id, max(at) FROM messages)",
                                    nullptr});
}

static void test_what_is_not_understood_is_not_proven(void **state)
{
    CHECK_ALL(UNKNOWN, "id IN (TABLE tags)", "id IN (SELECT id FROM remote)", "random() < 0.5",
              "id IN (SELECT id FROM threads TABLESAMPLE system (5))",
              "id IN (SELECT thread_id FROM tags RIGHT JOIN messages USING (id))",
              "id IN (SELECT thread_id FROM tags NATURAL JOIN messages)",
              "id IN (WITH RECURSIVE r AS (SELECT 1) SELECT * FROM r)",
              "id IN (WITH threads AS (SELECT 1 AS id) SELECT id FROM threads)");
    check_all(DR_SQL_SQLITE, UNKNOWN,
              (const char *const[]){
                  "id IN tags",
                  "id IN (WITH r AS (SELECT 1 UNION SELECT * FROM r) SELECT * FROM r)", nullptr});
}

static void test_an_order_across_rows_is_not_proven(void **state)
{
    CHECK_ALL(
        BY_CHANCE, "id IN (SELECT id FROM tags ORDER BY at LIMIT 5)",
        "topic = (SELECT id FROM tags ORDER BY at LIMIT 1)",
        "topic IN (SELECT DISTINCT ON (name) id FROM tags)",
        "id IN (SELECT 1 UNION SELECT id FROM tags LIMIT 1)",
        "id IN (SELECT (SELECT b.id FROM tags b WHERE b.up = a.id LIMIT 1) FROM tags a)",
        "(SELECT n FROM (SELECT id, row_number() OVER (ORDER BY at) n FROM tags) x WHERE x.id "
        "= threads.id) = 1",
        "topic IN (SELECT up FROM (SELECT up, at, row_number() OVER (PARTITION BY up) n FROM "
        "tags) x WHERE n = 1 AND at > 5)");
    CHECK_ALL(SLOW, "topic = (SELECT id FROM tags ORDER BY id DESC LIMIT 1)",
              "topic IN (SELECT up FROM (SELECT up, count(*) OVER (PARTITION BY up) n FROM tags) x "
              "WHERE n > 1)");
    CHECK_ALL(QUICK, "(SELECT at FROM tags WHERE up = threads.topic ORDER BY at LIMIT 2, 1) > 1");
}

static void test_a_query_is_narrowed_and_a_group_is_noted(void **state)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(4096);
    const struct result r =
        prove(DR_SQL_MARIADB, "topic IN (SELECT t.topic FROM threads t GROUP BY 1)", a);
    assert_int_equal(r.outcome, READS_OTHERS);
    assert_true(r.is_grouped_by_topic);
    assert_string_equal(r.narrowed, "t.topic=topic");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lookup_of_the_rows_children_is_quick),
        cmocka_unit_test(test_ties_spread_through_in_groups_and_ctes),
        cmocka_unit_test(test_other_rows_are_noticed),
        cmocka_unit_test(test_what_is_not_understood_is_not_proven),
        cmocka_unit_test(test_an_order_across_rows_is_not_proven),
        cmocka_unit_test(test_a_query_is_narrowed_and_a_group_is_noted),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
