/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of adapters/sqlite about a file as a whole: commands, surveys, opening, health. */
#include "adapters/sqlite_store_help.h"
#include "data/warning.h"
#include "support/names.h"

/* ---- commands ---- */

static void only_definitions_are_run_and_they_may_be_repeated(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        enum dr_code rc;
    } rows[] = {
        {"CREATE TABLE \"x.y\"(a, b DEFAULT 'semi;colon'); -- note; more\n"
         "CREATE /* ; */ UNIQUE INDEX IF NOT EXISTS i ON \"x.y\"(a);",
         DR_OK},
        {"CREATE TABLE [x.y](a); create index main.I on 'x.y'(b)", DR_OK}, /* both are there */
        {"CREATE TABLE full(a)", DR_OK},
        {"CREATE INDEX i ON full(a)", DR_CONFLICT},
        {"CREATE INDEX j ON nowhere(a)", DR_INPUT},
        {"CREATE TABLE i(a)", DR_CONFLICT},
        {"DROP INDEX IF EXISTS i; DROP INDEX i; DROP TABLE never", DR_OK},
        {"DROP VIEW no", DR_INPUT},
        {" ;; DROP TABLE `x.y`;", DR_OK},
        {"", DR_REFUSED},
        {"DELETE FROM full", DR_INPUT},
        {"CREATE TABLE ok(a); DROP TRIGGER g", DR_INPUT},
        {"CREATE TABLE copy AS SELECT 1", DR_INPUT},
        {"CREATE TEMP TABLE z(a)", DR_INPUT},
        {"CREATE VIEW z AS SELECT 1", DR_INPUT},
        {"CREATE VIRTUAL TABLE z USING fts5(a)", DR_INPUT},
        {"DROP TABLE temp.z", DR_REFUSED},
        {"DROP TABLE sqlite_master", DR_REFUSED},
        {"DROP TABLE drover_shards", DR_REFUSED},
        {"DROP TABLE", DR_INPUT},
        {"PRAGMA journal_mode=OFF", DR_INPUT},
        {"CREATE TABLE \"open(a)", DR_INPUT},
    };
    void *s = open_fresh("f.db", "CREATE TABLE unrelated(a)");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        enum dr_code rc = run_command(s, "main", rows[i].text, &err);
        if (rc != rows[i].rc) {
            print_error("%s: %s %s\n", rows[i].text, dr_code_name(rc), err.msg);
        }
        assert_int_equal(rc, rows[i].rc);
    }
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM sqlite_master"), 2);
    ops->close(s);
}

static void a_command_that_would_drop_rows_changes_nothing(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE unrelated(a); CREATE TABLE full(a);"
                                 "INSERT INTO full VALUES(1);");
    assert_int_equal(run_command(s, "main", "CREATE TABLE u(a); DROP TABLE full", &err),
                     DR_REFUSED);
    assert_names(err.msg, " full *rows");
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM sqlite_master"), 2); /* no u either */
    ops->close(s);
}

static void a_command_for_an_unknown_node_is_refused(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a)");
    assert_int_equal(run_command(s, "other", "DROP TABLE u", &err), DR_NOT_FOUND);
    ops->close(s);
}

/* ---- survey ---- */

static enum dr_code survey(void *s, const char *database, const struct dr_filter *f,
                           struct dr_survey *out)
{
    *out = (struct dr_survey){.arena = dr_arena_create(4096)};
    assert_non_null(out->arena);
    return ops->survey(s, database, f, out, &err);
}

static const struct dr_collection *find_collection(const struct dr_survey *v, const char *name)
{
    for (uint32_t i = 0; i < v->collection_count; i++) {
        if (strcmp(v->collection[i].name, name) == 0) {
            return &v->collection[i];
        }
    }
    fail_msg("no collection %s", name);
    return nullptr;
}

/* Surveys for b = 1. Table p has two rows and five indexes; c refers to p and has a trigger. */
static void *survey_plain_file(struct dr_survey *out)
{
    void *s = open_fresh(
        "f.db", "CREATE TABLE p(id INTEGER PRIMARY KEY, a, b);"
                "CREATE UNIQUE INDEX p1 ON p(a, b); CREATE INDEX p2 ON p(a) WHERE b > 1;"
                "CREATE INDEX p3 ON p(a + 1); CREATE INDEX p4 ON p(a DESC);"
                "CREATE INDEX p5 ON p(b COLLATE NOCASE);"
                "INSERT INTO p VALUES(1, 1, 1), (2, 2, NULL);"
                "CREATE TABLE c(p REFERENCES p(id), c REFERENCES c(p));"
                "CREATE VIEW v AS SELECT * FROM p; CREATE TABLE a(i INTEGER PRIMARY KEY"
                " AUTOINCREMENT); CREATE TRIGGER g AFTER DELETE ON c BEGIN SELECT 1; END;");
    struct dr_value v = {.type = DR_V_INT, .i = 1};
    struct dr_filter f = {.term_count = 1, .term = {{"b", DR_F_EQ, 1, &v}}};
    must(survey(s, "main", &f, out));
    return s;
}

static void a_survey_counts_the_selected_rows(void **state)
{
    (void)state;
    struct dr_survey got;
    void *s = survey_plain_file(&got);
    assert_int_equal(got.node_count, 1);
    const struct dr_collection *p = find_collection(&got, "main.p");
    assert_int_equal(p->rows_total, 2);
    assert_int_equal(p->rows_matched, 1);
    assert_int_equal(p->chunk_count, 1);
    assert_int_equal(p->chunk[0].rows, 1);
    const struct dr_collection *c = find_collection(&got, "main.c");
    assert_has(dr_warnings_join(c->warnings), "\"b\""); /* it has no such column */
    assert_int_equal(c->rows_matched, 0);
    dr_arena_destroy(got.arena);
    ops->close(s);
}

static void a_survey_tells_plain_indexes_from_all_others(void **state)
{
    (void)state;
    struct dr_survey got;
    void *s = survey_plain_file(&got);
    const struct dr_collection *p = find_collection(&got, "main.p");
    assert_int_equal(p->index_count, 6);
    assert_string_equal(p->index[5].name, "sqlite_rowid");
    assert_true(p->index[0].is_unique && !p->index[0].is_partial);
    assert_int_equal(p->index[0].field_count, 2);
    assert_string_equal(p->index[0].field[1], "b");
    for (int i = 1; i < 5; i++) {
        assert_true(p->index[i].is_partial);
    }
    dr_arena_destroy(got.arena);
    ops->close(s);
}

static void a_survey_tells_what_stands_in_the_way_of_an_erase(void **state)
{
    (void)state;
    struct dr_survey got;
    void *s = survey_plain_file(&got);
    const struct dr_collection *p = find_collection(&got, "main.p");
    assert_true(p->has_reference && !p->has_triggers && !p->is_view && !p->is_system);
    const struct dr_collection *c = find_collection(&got, "main.c");
    assert_true(!c->has_reference && c->has_triggers);
    assert_true(find_collection(&got, "main.v")->is_view);
    assert_true(find_collection(&got, "main.sqlite_sequence")->is_system);
    dr_arena_destroy(got.arena);
    ops->close(s);
}

static void the_commands_of_a_survey_drop_a_table_and_create_it_again(void **state)
{
    (void)state;
    struct dr_survey got;
    void *s = survey_plain_file(&got);
    const struct dr_collection *p = find_collection(&got, "main.p");
    assert_string_equal(p->drop_text, "{\"action\":\"drop_table\",\"table\":\"p\"}");
    change_file("f.db", "DELETE FROM p");
    must(run_command(s, "main", p->drop_text, &err));
    must(run_command(s, "main", p->create_text, &err));
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM pragma_index_list('p')"), 5);
    dr_arena_destroy(got.arena);
    ops->close(s);
}

static void a_survey_of_a_layout_warns_of_what_is_odd(void **state)
{
    (void)state;
    void *s = open_sharded("range", "[\"a\"]",
                           "CREATE TABLE \"d.t\"(a); INSERT INTO \"d.t\" VALUES(NULL), (4), (5), "
                           "('x');");
    struct dr_survey got;

    /* Rows outside the only chunk. */
    must(survey(s, "d", nullptr, &got));
    const struct dr_collection *c = find_collection(&got, "d.t");
    assert_int_equal(c->epoch, 7);
    assert_int_equal(c->rows_total, 4);
    assert_int_equal(c->chunk[0].rows, 2);
    assert_names(dr_warnings_join(c->warnings), "s1*2*orphans");
    dr_arena_destroy(got.arena);

    /* A node that is away, and a gap between two chunks. */
    change_file("layout.db", "INSERT INTO drover_shards VALUES('gone', 'gone.db');"
                             "INSERT INTO drover_chunks VALUES('d', 't', 'gone', '[5]', '[7]'),"
                             "('d', 't', 's1', '[8]', '[{\"$max\":1}]');");
    must(survey(s, "d", nullptr, &got));
    c = find_collection(&got, "d.t");
    assert_int_equal(c->chunk_count, 3);
    assert_true(c->chunk[0].is_rows_known && !c->chunk[1].is_rows_known);
    assert_has(dr_warnings_join(c->warnings), "gone.db");
    assert_int_equal(c->selected, DR_EXTENT_UNKNOWN); /* the nodes that answer spare no row */
    assert_has(dr_warnings_join(c->warnings), "gap");
    dr_arena_destroy(got.arena);
    ops->close(s);
}

static void a_survey_of_an_unknown_database_or_a_damaged_layout_fails(void **state)
{
    (void)state;
    void *s = open_sharded("range", "[\"a\"]", "CREATE TABLE \"d.t\"(a);");
    struct dr_survey got;
    assert_int_equal(survey(s, "e", nullptr, &got), DR_NOT_FOUND);
    assert_names(err.msg, "\"*\"*: d");
    dr_arena_destroy(got.arena);
    change_file("layout.db", "UPDATE drover_chunks SET min = '[[1]]'");
    assert_int_not_equal(survey(s, "d", nullptr, &got), DR_OK);
    dr_arena_destroy(got.arena);
    ops->close(s);
}

/* ---- what is missing ---- */

static void only_an_existing_database_file_opens(void **state)
{
    (void)state;
    void *s = nullptr;
    char url[200];
    (void)snprintf(url, sizeof url, "sqlite:%s", in_folder("missing.db"));
    assert_int_equal(ops->open(url, &s, &err), DR_UNREACHABLE);
    assert_has(err.msg, "missing.db");
    assert_int_not_equal(access(in_folder("missing.db"), F_OK), 0); /* nor made by asking */
    must(dr_file_replace(in_folder("garbage.db"), url, sizeof url, &err));
    (void)snprintf(url, sizeof url, "sqlite:%s", in_folder("garbage.db"));
    assert_int_equal(ops->open(url, &s, &err), DR_CORRUPT);
    assert_int_equal(ops->open("sqlite:", &s, &err), DR_INPUT);
    assert_int_equal(ops->open("sqlite::memory:", &s, &err), DR_UNREACHABLE);
    assert_null(s);
    ops->close(nullptr);
}

static void what_a_file_does_not_have_is_named(void **state)
{
    (void)state;
    struct dr_survey got;
    void *s = open_fresh("f.db", "CREATE TABLE t(a); CREATE INDEX p ON t(a) WHERE a > 1;");
    struct dr_range r = plain_range("main.t");
    struct dr_value v = {.type = DR_V_INT, .i = 1};
    struct dr_filter f = {.term_count = 1, .term = {{"nope", DR_F_EQ, 1, &v}}};
    struct dr_batch *b = new_batch();
    r.filter = &f;
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_INPUT);
    assert_names(err.msg, "main.t*\"nope\"");
    r = plain_range("main.t");
    r.access = DR_BY_INDEX;
    r.index = "nope";
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_NOT_FOUND);
    r.index = "p"; /* a partial one only helps to list the rows */
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_OK);
    r = plain_range("main.nope");
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_NOT_FOUND);
    r = plain_range("else.t");
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_NOT_FOUND);
    r = plain_range("main.t");
    r.node = "nope";
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_NOT_FOUND);
    assert_has(err.msg, "nope");
    assert_int_equal(survey(s, "else", nullptr, &got), DR_NOT_FOUND);
    dr_arena_destroy(got.arena);
    dr_batch_destroy(b);
    ops->close(s);
}

static void health_sees_a_huge_log(void **state)
{
    (void)state;
    struct dr_health h;
    void *s = open_fresh("f.db", "PRAGMA journal_mode=WAL; CREATE TABLE t(a);");
    must(ops->health(s, "main", &h, &err));
    assert_true(h.is_ok);
    assert_int_equal(h.valid_ms, 1000);
    must(run_command(s, "main", "CREATE TABLE u(a)", &err)); /* makes the -wal file */
    assert_int_equal(truncate(in_folder("f.db-wal"), 600L << 20), 0);
    must(ops->health(s, "main", &h, &err));
    assert_false(h.is_ok);
    assert_has(h.reason, "-wal");
    assert_true(h.wait_hint_ms > 0);
    ops->close(s);
}

static void health_sees_a_lost_file(void **state)
{
    (void)state;
    struct dr_health h;
    void *s = open_fresh("f.db", "CREATE TABLE t(a);");
    assert_int_equal(unlink(in_folder("f.db")), 0);
    assert_int_equal(ops->health(s, "main", &h, &err), DR_UNREACHABLE);
    ops->close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_definitions_are_run_and_they_may_be_repeated),
        cmocka_unit_test(a_command_that_would_drop_rows_changes_nothing),
        cmocka_unit_test(a_command_for_an_unknown_node_is_refused),
        cmocka_unit_test(a_survey_counts_the_selected_rows),
        cmocka_unit_test(a_survey_tells_plain_indexes_from_all_others),
        cmocka_unit_test(a_survey_tells_what_stands_in_the_way_of_an_erase),
        cmocka_unit_test(the_commands_of_a_survey_drop_a_table_and_create_it_again),
        cmocka_unit_test(a_survey_of_a_layout_warns_of_what_is_odd),
        cmocka_unit_test(a_survey_of_an_unknown_database_or_a_damaged_layout_fails),
        cmocka_unit_test(only_an_existing_database_file_opens),
        cmocka_unit_test(what_a_file_does_not_have_is_named),
        cmocka_unit_test(health_sees_a_huge_log),
        cmocka_unit_test(health_sees_a_lost_file),
    };
    return cmocka_run_group_tests(tests, make_folder, remove_folder);
}
