/* SPDX-License-Identifier: Apache-2.0 */
/* labels: mysql */
/* The adapter's own promises: what filters mean on typed columns, what surveys and plans say, what
 * is refused, commands, brakes. The promises of every store are in tests/conform. */
#include <sys/socket.h>
#include <sys/wait.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "data/warning.h"
#include "sql/servers/sql_store_help.h"
#include "sql/table/guard.h"
#include "sql/walk/survey.h"
#include "support/statements.h"

/* ---- filters on typed columns ---- */

static const char *const filters[] = {
    "{\"n\": 5}",
    "{\"n\": 5.0}",
    "{\"n\": 5.5}",
    "{\"n\": {\"lt\": 5.5}}",
    "{\"n\": {\"ge\": -5.5}}",
    "{\"n\": {\"gt\": 1e300}}",
    "{\"n\": {\"le\": 1e300}}",
    "{\"n\": {\"ne\": 5}}",
    "{\"n\": {\"ne\": \"5\"}}",
    "{\"n\": \"5\"}",
    "{\"n\": {\"lt\": \"a\"}}",
    "{\"n\": {\"in\": [5, 7.5, 9007199254740993, \"x\"]}}",
    "{\"n\": {\"in\": [\"x\"]}}",
    "{\"n\": {\"gt\": 9007199254740992}}",
    "{\"n\": null}",
    "{\"n\": {\"is_null\": false}}",
    "{\"d\": 0.5}",
    "{\"d\": {\"lt\": 1}}",
    "{\"d\": {\"ge\": 9007199254740993}}",
    "{\"d\": {\"le\": 9223372036854775807}}",
    "{\"d\": 9223372036854775807}",
    "{\"d\": {\"ne\": 9007199254740993}}",
    "{\"d\": {\"in\": [0.5, -1]}}",
    "{\"t\": \"abc\"}",
    "{\"t\": \"ABC\"}",
    "{\"t\": \"abc \"}",
    "{\"t\": {\"lt\": \"b\"}}",
    "{\"t\": {\"ge\": \"a\"}}",
    "{\"t\": {\"gt\": \"Z\"}}",
    "{\"t\": {\"in\": [\"abc\", \"\", 5]}}",
    "{\"t\": {\"ne\": \"abc\"}}",
    "{\"t\": 5}",
    "{\"t\": {\"ne\": 5}}",
    "{\"t\": {\"ge\": \"\xc3\xa4\"}}",
    "{\"t\": {\"$blob\": \"616263\"}}",
    "{\"t\": {\"in\": [\"\xc3\xa4\", \"a\xcc\x88\"]}}",
    "{\"t\": \"it's \\\\ \\\"x\\\"\"}",
    "{\"b\": {\"$blob\": \"00ff\"}}",
    "{\"b\": {\"lt\": {\"$blob\": \"00ff\"}}}",
    "{\"b\": {\"ge\": {\"$blob\": \"\"}}}",
    "{\"b\": \"x\"}",
    "{\"b\": {\"ne\": \"x\"}}",
    "{\"b\": {\"in\": [{\"$blob\": \"\"}, {\"$blob\": \"00\"}]}}",
    "{\"t\": {\"$text\": \"ff\"}}",
    "{\"t\": {\"ne\": {\"$text\": \"ff00\"}}}",
    "{\"n\": {\"gt\": -6, \"lt\": 6}, \"t\": {\"is_null\": false}}",
};

struct seen {
    uint64_t ids; /* bit per id */
};

static void see_id(void *arg, const struct dr_item *item)
{
    struct seen *s = arg;
    struct dr_value v;
    uint32_t count = 0;
    assert_int_equal(dr_values_decode(item->key, item->key_len, &v, 1, &count, nullptr), DR_OK);
    s->ids |= UINT64_C(1) << v.i;
}

constexpr int F_ROWS = 10;
constexpr int F_COLUMNS = 5;

struct oracle {
    struct dr_value v[F_ROWS][F_COLUMNS];
    const struct dr_value *row;
};

static const char *const f_names[F_COLUMNS] = {"id", "n", "d", "t", "b"};

static const struct dr_value *find_field(void *arg, const char *field)
{
    const struct oracle *o = arg;
    for (int i = 0; i < F_COLUMNS; i++) {
        if (strcmp(f_names[i], field) == 0) {
            return &o->row[i];
        }
    }
    return nullptr;
}

static void fill_oracle(struct oracle *o)
{
    static const char *const texts[F_ROWS] = {"abc",       "ABC",           "abc ", "",  "\xc3\xa4",
                                              "a\xcc\x88", "it's \\ \"x\"", "Z",    "b", nullptr};
    static const int64_t ints[F_ROWS] = {5, -5, 0, 9007199254740993, INT64_MAX, INT64_MIN, 6,
                                         7, 55, 0};
    static const double reals[F_ROWS] = {0.5,   -1,     9007199254740992.0,    9007199254740994.0,
                                         1e300, -1e300, 9223372036854775808.0, 0,
                                         2.25,  0};
    static const char blob[] = "\x00\xff\x01";
    memset(o, 0, sizeof *o);
    for (int i = 0; i < F_ROWS; i++) {
        struct dr_value null = {.type = DR_V_NULL};
        bool is_last = i == F_ROWS - 1;
        o->v[i][0] = sql_int(i);
        o->v[i][1] = is_last ? null : sql_int(ints[i]);
        o->v[i][2] = is_last ? null : (struct dr_value){.type = DR_V_REAL, .r = reals[i]};
        o->v[i][3] = texts[i] == nullptr ? null : sql_text(texts[i]);
        o->v[i][4] = is_last ? null : sql_blob(blob, (size_t)(i % 4));
    }
}

static void filters_mean_the_same_as_on_our_side(void **state)
{
    struct side *s = *state;
    struct oracle o;
    fill_oracle(&o);
    run_each(s,
             "CREATE TABLE shop.f (id int PRIMARY KEY, n bigint, d double, t varchar(40) CHARACTER "
             "SET utf8mb4 COLLATE utf8mb4_general_ci, b varbinary(20), KEY f_t (t))",
             "CREATE TABLE shop.f (id int PRIMARY KEY, n bigint, d double precision, t text, b "
             "bytea)");
    for (int i = 0; i < F_ROWS; i++) {
        assert_ok(s, dr_sqldb_exec(s->db, "INSERT INTO shop.f VALUES (?, ?, ?, ?, ?)", o.v[i],
                                   F_COLUMNS, nullptr, &s->err));
    }
    struct dr_range r = range_of(s, "f", nullptr);
    for (size_t k = 0; k < sizeof filters / sizeof filters[0]; k++) {
        struct seen seen = {};
        uint64_t wanted = 0;
        r.filter = filter_of(s, filters[k]);
        (void)walk(s, &r, 3, see_id, &seen);
        for (int i = 0; i < F_ROWS; i++) {
            o.row = o.v[i];
            wanted |= (uint64_t)dr_filter_match(r.filter, find_field, &o) << i;
        }
        if (seen.ids != wanted) {
            fail_msg("%s: %s selected %llx instead of %llx", s->kind, filters[k],
                     (unsigned long long)seen.ids, (unsigned long long)wanted);
        }
    }
}

static void filters_know_dates_decimals_and_booleans(void **state)
{
    struct side *s = *state;
    run_each(s,
             "CREATE TABLE shop.f (id int PRIMARY KEY, at datetime(3), m decimal(20,2), u bigint "
             "unsigned, e enum('a', 'b'))",
             "CREATE TABLE shop.f (id int PRIMARY KEY, at timestamp, m numeric(20,2), u boolean, e "
             "char(4))");
    run(s,
        "INSERT INTO shop.f VALUES (1, '2020-01-01', 1.50, %s, 'a'), (2, '2021-06-01 12:00:00.5', "
        "100, %s, 'b'), (3, NULL, NULL, NULL, NULL)",
        s->is_pg ? "true" : "18446744073709551615", s->is_pg ? "false" : "1");
    static const struct {
        const char *json;
        uint64_t rows;
    } cases[] = {
        {"{\"at\": \"2020-01-01\"}", 1},
        {"{\"at\": {\"lt\": \"2021-01-01\"}}", 1},
        {"{\"at\": {\"ge\": \"2020-01-01 00:00:00\"}}", 2},
        {"{\"at\": {\"lt\": 5}}", 0},
        {"{\"m\": 1.5}", 1},
        {"{\"m\": {\"gt\": 20}}", 1},
        {"{\"m\": {\"in\": [1.5, 100]}}", 2},
        {"{\"m\": \"1.50\"}", 0},
        {"{\"u\": 1}", 1},
        {"{\"e\": \"a\"}", 1},
        {"{\"e\": {\"ge\": \"b\"}}", 1},
        {"{\"u\": {\"gt\": -1}}", 2},
    };
    struct dr_range r = range_of(s, "f", nullptr);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        r.filter = filter_of(s, cases[i].json);
        uint64_t rows = walk(s, &r, 5, nullptr, nullptr);
        if (rows != cases[i].rows) {
            fail_msg("%s: %s: %d rows", s->kind, cases[i].json, (int)rows);
        }
    }
}

/* ---- surveys ---- */

static json_t *survey_extra(struct side *s, const char *spec, struct dr_survey **survey)
{
    json_t *extra = nullptr;
    assert_ok(s, dr_store_survey_spec(s->store, spec, survey, &s->err));
    assert_non_null((*survey)->extra);
    assert_ok(s,
              dr_json_parse("extra", (*survey)->extra, strlen((*survey)->extra), &extra, &s->err));
    return extra;
}

static void a_survey_shows_key_plan_and_bound(void **state)
{
    struct side *s = *state;
    struct dr_survey *survey = nullptr;
    make_numbers(s, "w", 5000);
    run(s, "ANALYZE %s shop.w", s->is_pg ? "" : "TABLE");
    json_t *x = survey_extra(s, "{\"table\": \"w\", \"database\": \"shop\", \"where\": \"n = 3\"}",
                             &survey);
    assert_string_equal(survey->collection[0].name, "shop.w");
    assert_int_equal(survey->collection[0].rows_matched, 500);
    assert_int_equal(survey->collection[0].rows_total, 5000);
    assert_string_equal(survey->sql->dialect, s->server.kind);
    assert_true(survey->sql->uses_index);
    assert_true(survey->sql->is_unique);
    assert_int_equal(dr_collection_selected(survey->collection), DR_EXTENT_PART);
    assert_int_equal(json_integer_value(json_array_get(json_object_get(x, "last_key"), 0)), 5000);
    assert_string_equal(json_string_value(json_array_get(json_object_get(x, "key"), 0)), "id");
    assert_string_equal(survey->sql->key_index, s->is_pg ? "w_pkey" : "PRIMARY");
    assert_non_null(strcasestr(survey->sql->plan, "index"));
    json_decref(x);
    dr_survey_destroy(survey);
    x = survey_extra(s, "{\"table\": \"w\", \"database\": \"shop\", \"where\": \"n >= 0\"}",
                     &survey);
    assert_int_equal(dr_collection_selected(survey->collection), DR_EXTENT_ALL);
    assert_non_null(survey->sql->advice);
    json_decref(x);
    dr_survey_destroy(survey);
    static const char *const bad[] = {
        "{\"table\": \"w\", \"database\": \"shop\", \"where\": \"n = 1\", \"key\": [\"t\"]}",
        "{\"table\": \"w\", \"database\": \"shop\", \"where\": \"n = 1\", \"key\": \"nosuch\"}",
        "{\"table\": \"w\", \"database\": \"shop\", \"where\": \"nosuch = 1\"}",
        "{\"table\": \"nosuch\", \"database\": \"shop\", \"where\": \"n = 1\"}",
        "{\"where\": \"n = 1\"}",
    };
    static const enum dr_code codes[] = {DR_UNSUPPORTED, DR_INPUT, DR_NOT_FOUND, DR_NOT_FOUND,
                                         DR_INPUT};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_fails(s, codes[i], dr_store_survey_spec(s->store, bad[i], &survey, &s->err));
        assert_null(survey);
    }
}

static void whole_partitions_are_advised(void **state)
{
    struct side *s = *state;
    struct dr_survey *survey = nullptr;
    run(s,
        "CREATE TABLE shop.p (id int NOT NULL, d int NOT NULL, PRIMARY KEY (d, id)) PARTITION BY "
        "RANGE (d)%s",
        s->is_pg ? ""
                 : " (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN (20))");
    if (s->is_pg) {
        run(s, "CREATE TABLE shop.p0 PARTITION OF shop.p FOR VALUES FROM (0) TO (10)");
        run(s, "CREATE TABLE shop.p1 PARTITION OF shop.p FOR VALUES FROM (10) TO (20)");
    }
    for (int i = 0; i < 20; i++) {
        run(s, "INSERT INTO shop.p VALUES (%d, %d)", i, i);
    }
    json_t *x = survey_extra(
        s, "{\"table\": \"p\", \"database\": \"shop\", \"where\": \"p.d < 12\"}", &survey);
    const char *advice = survey->sql->advice;
    assert_non_null(advice);
    assert_non_null(strstr(advice, "p0"));
    assert_null(strstr(advice, "p1"));
    json_decref(x);
    dr_survey_destroy(survey);
    struct dr_range r =
        range_of(s, "p", "{\"table\": \"p\", \"where\": \"d < 12\", \"last_key\": [19, 19]}");
    assert_int_equal(walk(s, &r, 5, nullptr, nullptr), 12);
    read_some(s, &r, 100, true);
    assert_int_equal(erase(s, &r).erased, 12);
    assert_int_equal(rows_of(s, "p"), 8);
    assert_int_equal(restore(s, &r).restored, 12);
    /* The parts are no tables of their own. */
    assert_ok(s, dr_store_survey(s->store, "shop", nullptr, &survey, &s->err));
    assert_int_equal(survey->collection_count, 1);
    dr_survey_destroy(survey);
}

static void cascades_and_triggers_are_told_and_refused(void **state)
{
    struct side *s = *state;
    struct dr_survey *survey = nullptr;
    struct dr_tally tally;
    run(s, "CREATE TABLE shop.a (id int PRIMARY KEY)");
    run(s,
        "CREATE TABLE shop.b (id int PRIMARY KEY, a int, FOREIGN KEY (a) REFERENCES shop.a (id) ON "
        "DELETE CASCADE)");
    run(s,
        "CREATE TABLE shop.c (id int PRIMARY KEY, b int, FOREIGN KEY (b) REFERENCES shop.b (id))");
    run(s, "CREATE TABLE shop.d (id int PRIMARY KEY)");
    run_each(
        s, "CREATE TRIGGER shop.d_t AFTER DELETE ON shop.d FOR EACH ROW SET @x = 1",
        "CREATE FUNCTION shop.f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'");
    if (s->is_pg) {
        run(s, "CREATE TRIGGER d_t AFTER DELETE ON shop.d FOR EACH ROW EXECUTE FUNCTION shop.f()");
    }
    run(s, "INSERT INTO shop.a VALUES (1)");
    run(s, "INSERT INTO shop.b VALUES (1, 1)");
    run(s, "INSERT INTO shop.d VALUES (1)");
    run(s, "CREATE VIEW shop.e AS SELECT id FROM shop.d");
    assert_ok(s, dr_store_survey(s->store, "shop", nullptr, &survey, &s->err));
    assert_int_equal(survey->collection_count, 5);
    const struct dr_collection *c = survey->collection;
    assert_true(!c[0].keeps_parents && c[0].has_reference);
    assert_int_equal(c[0].obstacles->on_delete, DR_SQL_CASCADE);
    assert_string_equal(c[0].obstacles->table, "b");
    assert_true(!c[1].has_triggers && c[1].has_reference);
    assert_true(!c[2].has_triggers && !c[2].has_reference);
    assert_null(dr_warnings_join(c[2].warnings));
    assert_true(c[3].has_triggers && strcmp(c[3].obstacles->text, "d_t") == 0);
    assert_true(c[4].is_view);
    dr_survey_destroy(survey);
    json_t *x = survey_extra(s, "{\"table\": \"a\", \"database\": \"shop\", \"where\": \"id = 1\"}",
                             &survey);
    assert_string_equal(survey->sql->cascades, "shop.b (on delete cascade)");
    json_decref(x);
    dr_survey_destroy(survey);
    static const char *const refused[] = {"a", "d"};
    for (int i = 0; i < 2; i++) {
        struct dr_range r = range_of(s, refused[i], nullptr);
        read_some(s, &r, 10, true);
        assert_fails(s, DR_REFUSED, dr_store_erase(s->store, &r, s->batch, &tally, &s->err));
        assert_int_equal(rows_of(s, refused[i]), 1);
    }
}

static void a_parent_that_gets_a_child_after_it_was_read_stays(void **state)
{
    struct side *s = *state;
    make_numbers(s, "a", 5);
    run(s,
        "CREATE TABLE shop.b (a bigint, FOREIGN KEY (a) REFERENCES shop.a (id) ON DELETE CASCADE)");
    struct dr_range r = range_of(s, "a", "{\"where\": \"id >= 0\"}");
    read_some(s, &r, 10, true);
    run(s, "INSERT INTO shop.b VALUES (2)");
    struct dr_tally tally = erase(s, &r);
    assert_int_equal(tally.erased, 4);
    assert_int_equal(tally.changed, 1);
    assert_int_equal(rows_of(s, "b"), 1);
}

static enum dr_code answer_with(void *arg, struct dr_err *err)
{
    enum dr_code rc = *(const enum dr_code *)arg;
    return rc == DR_OK ? rc : dr_fail(err, rc, "the archive fails");
}

static void a_take_needs_its_archive_its_budget_and_its_epoch(void **state)
{
    struct side *s = *state;
    enum dr_code answer = DR_FULL;
    make_numbers(s, "w", 300);
    struct dr_range r = range_of(s, "w", nullptr);
    read_some(s, &r, 10, true);
    struct dr_cursor from = s->batch->after;
    const struct dr_budget budget = {
        .items_max = 100, .bytes_max = 1 << 20, .ms_max = 600000, .with_values = true};
    struct dr_take take = {.budget = &budget,
                           .from = &from,
                           .before_commit = answer_with,
                           .arg = &answer,
                           .batch = s->batch};
    assert_fails(s, DR_FULL, dr_store_take(s->store, &r, &take, &s->err));
    assert_int_equal(rows_of(s, "w"), 300);
    answer = DR_OK;
    read_some(s, &r, 10, true);
    assert_ok(s, dr_store_take(s->store, &r, &take, &s->err));
    assert_int_equal(s->batch->count, 100);
    assert_int_equal(rows_of(s, "w"), 200);
    from = s->batch->after;
    run_each(s, "ALTER TABLE shop.w ENGINE=MyISAM", "ALTER TABLE shop.w ADD COLUMN more int");
    assert_ok(s, dr_store_take(s->store, &r, &take, &s->err));
    assert_int_equal(take.count, 0);
    assert_int_equal(rows_of(s, "w"), 200);
}

/* ---- layout ---- */

static void a_changed_definition_is_stale_but_an_index_is_not(void **state)
{
    struct side *s = *state;
    struct dr_tally tally;
    uint64_t epoch = 0;
    make_numbers(s, "w", 20);
    struct dr_range r = range_of(s, "w", nullptr);
    assert_int_equal(r.epoch >> 63, 0);
    read_some(s, &r, 5, true);
    run(s, "CREATE INDEX w_n ON shop.w (n)");
    assert_ok(s, dr_store_epoch(s->store, r.collection, &epoch, &s->err));
    assert_int_equal(epoch, r.epoch);
    assert_int_equal(erase(s, &r).erased, 5);
    read_some(s, &r, 5, false);
    run(s, s->is_pg ? "ALTER TABLE shop.w ALTER COLUMN n TYPE bigint"
                    : "ALTER TABLE shop.w MODIFY n bigint");
    assert_fails(s, DR_STALE, dr_store_erase(s->store, &r, s->batch, &tally, &s->err));
    run(s, "ALTER TABLE shop.w DROP COLUMN n");
    assert_fails(s, DR_STALE, dr_store_erase(s->store, &r, s->batch, &tally, &s->err));
    assert_int_equal(rows_of(s, "w"), 15);
    assert_int_equal(walk(s, &r, 4, nullptr, nullptr), 15); /* a walk goes on with what is there */
}

static void tables_are_dropped_empty_and_made_again_alike(void **state)
{
    struct side *s = *state;
    struct dr_survey *survey = nullptr;
    struct dr_survey *again = nullptr;
    run(s, "CREATE TABLE shop.base (id int PRIMARY KEY)");
    run_each(
        s,
        "CREATE TABLE shop.x (id int AUTO_INCREMENT PRIMARY KEY, s varchar(20) NOT NULL DEFAULT "
        "'it''s \\\\ ;', g int GENERATED ALWAYS AS (f + 1) STORED, n decimal(10,2) UNIQUE, f "
        "int, CONSTRAINT x_c CHECK (f > 0), CONSTRAINT x_f FOREIGN KEY (f) REFERENCES base (id), "
        "KEY x_s (s DESC)) CHARSET latin1 COMMENT 'a ; comment'",
        "CREATE TABLE shop.x (id serial PRIMARY KEY, s varchar(20) COLLATE \"C\" NOT NULL DEFAULT "
        "'it''s \\ ;', g int GENERATED ALWAYS AS (f + 1) STORED, n numeric(10,2) UNIQUE, f int, "
        "i bigint GENERATED BY DEFAULT AS IDENTITY, CONSTRAINT x_c CHECK (f > 0), CONSTRAINT x_f "
        "FOREIGN KEY (f) REFERENCES shop.base (id)) WITH (fillfactor=70)");
    if (s->is_pg) {
        run(s, "CREATE INDEX x_s ON shop.x (s DESC NULLS LAST) WHERE f > 2");
        run(s, "CREATE INDEX x_e ON shop.x (lower(s))");
    }
    run(s, "INSERT INTO shop.x (s) VALUES ('one'), ('two')");
    assert_ok(s, dr_store_survey(s->store, "shop", nullptr, &survey, &s->err));
    const struct dr_collection *c = &survey->collection[1];
    assert_null(dr_warnings_join(c->warnings));
    assert_non_null(c->create_text);
    assert_fails(s, DR_REFUSED, dr_store_command(s->store, "main", c->drop_text, &s->err));
    run(s, "DELETE FROM shop.x");
    assert_ok(s, dr_store_command(s->store, "main", c->drop_text, &s->err));
    assert_ok(s, dr_store_command(s->store, "main", c->drop_text, &s->err));
    assert_ok(s, dr_store_command(s->store, "main", c->create_text, &s->err));
    assert_ok(s, dr_store_command(s->store, "main", c->create_text, &s->err));
    assert_ok(s, dr_store_survey(s->store, "shop", nullptr, &again, &s->err));
    assert_string_equal(again->collection[1].create_text, c->create_text);
    assert_int_equal(again->collection[1].epoch, c->epoch);
    assert_int_equal(again->collection[1].index_count, c->index_count);
    run(s, "INSERT INTO shop.x (s) VALUES ('three')"); /* numbers go on */
    assert_int_equal(sql_number(s->db, "SELECT id FROM shop.x"), 3);
    dr_survey_destroy(survey);
    dr_survey_destroy(again);
}

static void other_commands_are_refused(void **state)
{
    struct side *s = *state;
    static const char *const bad[] = {
        "DELETE FROM shop.w",
        "DROP DATABASE shop",
        "CREATE TABLE shop.y AS SELECT 1",
        "CREATE TABLE shop.y LIKE shop.w",
        "DROP TABLE shop.w, shop.v",
        "TRUNCATE shop.w",
        "CREATE INDEX i ON shop.w (n); DROP USER root",
        "ALTER TABLE shop.w DROP COLUMN n",
        "CREATE INDEX i ON shop.w (n) /* x */",
        "CREATE INDEX \"i ON shop.w (n)",
    };
    make_numbers(s, "w", 3);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        enum dr_code rc = run_statements(s->store, s->kind, "main", bad[i], &s->err);
        if (rc != DR_REFUSED && rc != DR_INPUT) {
            fail_msg("%s: %s gave %s", s->kind, bad[i], dr_code_name(rc));
        }
    }
    assert_int_equal(rows_of(s, "w"), 3);
}

/* ---- brakes ---- */

static void each_brake_is_judged_by_its_limit(void **state)
{
    (void)state;
    const struct sql_store limits = {
        .lag_s_max = 10, .history_max = 1000, .slot_bytes_max = 1 << 20, .horizon_age_max = 500};
    static const struct {
        struct sql_store_vitals v;
        const char *named; /* in the reason; NULL: all is well */
        enum dr_brake brake;
    } cases[] = {
        {{.lag_s = 10,
          .history = 1000,
          .slot_bytes = 1 << 20,
          .horizon_age = 500,
          .lock_waits = SQL_STORE_LOCK_WAITS_MAX},
         nullptr,
         DR_BRAKE_OTHER},
        {{.lag_s = -1, .history = -1, .slot_bytes = -1, .horizon_age = -1, .lock_waits = -1},
         nullptr,
         DR_BRAKE_OTHER},
        {{.is_read_only = true}, "", DR_BRAKE_READ_ONLY},
        {{.is_replica_down = true, .replica = "r1"}, "r1", DR_BRAKE_REPLICA_DOWN},
        {{.lag_s = 11, .replica = "r2"}, "11", DR_BRAKE_REPLICA_LAG},
        {{.history = 1001}, "", DR_BRAKE_HISTORY_LENGTH},
        {{.slot_bytes = (1 << 20) + 1, .slot = "s1"}, "s1", DR_BRAKE_REPLICATION_SLOT},
        {{.horizon_age = 501}, "", DR_BRAKE_OLD_SNAPSHOT},
        {{.is_vacuuming = true}, "", DR_BRAKE_VACUUM},
        {{.lock_waits = SQL_STORE_LOCK_WAITS_MAX + 1}, "", DR_BRAKE_LOCK_WAITS},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct dr_health health;
        sql_store_judge(&cases[i].v, &limits, &health);
        assert_int_equal(health.is_ok, cases[i].named == nullptr);
        assert_true(health.valid_ms > 0);
        if (cases[i].named != nullptr) {
            assert_non_null(strstr(health.reason, cases[i].named));
            assert_int_equal(health.brake, cases[i].brake);
            assert_true(health.wait_hint_ms > 0);
        }
    }
}

static void assert_healthy(struct side *s)
{
    struct dr_health health;
    assert_ok(s, dr_store_health(s->store, "main", &health, &s->err));
    if (!health.is_ok) {
        fail_msg("%s: %s", s->kind, health.reason);
    }
}

static struct dr_health assert_braked(struct side *s, enum dr_brake brake)
{
    struct dr_health health;
    assert_ok(s, dr_store_health(s->store, "main", &health, &s->err));
    assert_false(health.is_ok);
    assert_string_equal(dr_brake_name(health.brake), dr_brake_name(brake));
    return health;
}

/* An open snapshot holds InnoDB's history, and PostgreSQL's horizon. */
static void an_old_snapshot_is_a_brake(void **state)
{
    struct side *s = *state;
    make_numbers(s, "w", 100);
    reopen(s, s->is_pg ? "drover.maxHorizonAge=100" : "drover.maxHistory=100");
    struct dr_sqldb *other = sql_open(s->server.admin_url);
    sql_do(other, s->is_pg ? "BEGIN ISOLATION LEVEL REPEATABLE READ"
                           : "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    if (!s->is_pg) {
        sql_do(other, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
    }
    (void)sql_number(other, "SELECT count(*) FROM shop.w");
    for (int i = 0; i < 300; i++) {
        run(s, "UPDATE shop.w SET n = n + 1 WHERE id = %d", i % 100 + 1);
    }
    assert_braked(s, s->is_pg ? DR_BRAKE_OLD_SNAPSHOT : DR_BRAKE_HISTORY_LENGTH);
    sql_do(other, "ROLLBACK");
    dr_sqldb_close(other);
    if (s->is_pg) { /* InnoDB's purge takes its time */
        assert_healthy(s);
    }
}

static void a_slot_that_holds_wal_is_a_brake(void **state)
{
    struct side *s = *state;
    run(s, "SELECT pg_create_physical_replication_slot('lagging', true)");
    reopen(s, "drover.maxSlotLag=100000");
    make_numbers(s, "w", 20000);
    const struct dr_health health = assert_braked(s, DR_BRAKE_REPLICATION_SLOT);
    assert_non_null(strstr(health.reason, "lagging"));
    run(s, "SELECT pg_drop_replication_slot('lagging')");
    assert_healthy(s);
}

static void a_prepared_transaction_holds_the_horizon(void **state)
{
    struct side *s = *state;
    make_numbers(s, "w", 10);
    reopen(s, "drover.maxHorizonAge=50");
    run(s, "BEGIN");
    run(s, "UPDATE shop.w SET n = 0 WHERE id = 1");
    run(s, "PREPARE TRANSACTION 'forgotten'");
    for (int i = 0; i < 60; i++) {
        run(s, "UPDATE shop.w SET n = %d WHERE id = 2", i);
    }
    assert_braked(s, DR_BRAKE_OLD_SNAPSHOT);
    run(s, "ROLLBACK PREPARED 'forgotten'");
    assert_healthy(s);
}

static void a_read_only_server_is_a_brake(void **state)
{
    struct side *s = *state;
    run_each(s, "SET GLOBAL read_only = 1",
             "ALTER DATABASE drover SET default_transaction_read_only = on");
    if (s->is_pg) {
        reopen(s, "");
    }
    assert_braked(s, DR_BRAKE_READ_ONLY);
    run_each(s, "SET GLOBAL read_only = 0",
             "ALTER DATABASE drover RESET default_transaction_read_only");
    reopen(s, "");
    assert_healthy(s);
}

static void a_replica_that_cannot_be_asked_is_a_reason_to_wait(void **state)
{
    struct side *s = *state;
    char options[256];
    (void)snprintf(options, sizeof options,
                   "drover.replica=%s%%3A%%2F%%2Fu%%3Asecret%%40127.0.0.1%%3A1%%2Fx",
                   s->is_pg ? "postgres" : "mysql");
    reopen(s, options);
    struct dr_health health;
    assert_ok(s, dr_store_health(s->store, "main", &health, &s->err));
    assert_false(health.is_ok);
    assert_non_null(strstr(health.reason, "127.0.0.1:1"));
    assert_null(strstr(health.reason, "secret"));
    struct dr_store *bad = nullptr;
    char url[SQL_URL_BYTES * 2];
    (void)snprintf(url, sizeof url, "%s?drover.maxLags=3", s->server.admin_url);
    assert_fails(s, DR_INPUT, dr_store_open(url, &bad, &s->err));
    (void)snprintf(url, sizeof url, "%s?drover.maxLag=x", s->server.admin_url);
    assert_fails(s, DR_INPUT, dr_store_open(url, &bad, &s->err));
}

/* A server that is nobody's replica is no replica to watch either. */
static void a_replica_that_does_not_replicate_is_a_reason_to_wait(void **state)
{
    struct side *s = *state;
    char options[SQL_URL_BYTES * 2] = "drover.replica=";
    size_t at = strlen(options);
    for (const char *c = s->server.admin_url; *c != '\0'; c++) {
        at += (size_t)snprintf(options + at, sizeof options - at, "%%%02X", (unsigned char)*c);
    }
    reopen(s, options);
    assert_braked(s, DR_BRAKE_REPLICA_DOWN);
}

/* ---- other clients ---- */

constexpr int READINGS = 6;
constexpr int READINGS_MAX = 1000;
constexpr int BURST_STATEMENTS = 200;

/* A session of another process, because drover leaves out the statements of its own. */
struct client {
    pid_t pid;
    int socket;
};

/* Answers once it is connected, and again after the burst that each byte asks for. */
static void serve_bursts(const char *url, const char *sql, int socket)
{
    struct dr_sqldb *db = nullptr;
    char byte = 0;
    bool is_good = dr_sqldb_open(url, &db, nullptr) == DR_OK;
    while (is_good && write(socket, &byte, 1) == 1 && read(socket, &byte, 1) == 1) {
        for (int i = 0; is_good && i < BURST_STATEMENTS; i++) {
            is_good = dr_sqldb_exec(db, sql, nullptr, 0, nullptr, nullptr) == DR_OK;
        }
    }
    _exit(0);
}

static struct client start_client(const struct side *s, const char *sql)
{
    char url[SQL_URL_BYTES * 2];
    char byte;
    int ends[2];
    (void)snprintf(url, sizeof url, "%s%s", s->server.url, s->is_pg ? "?application_name=app" : "");
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    const pid_t pid = fork();
    assert_true(pid >= 0);
    (void)close(ends[pid == 0 ? 0 : 1]);
    if (pid == 0) {
        serve_bursts(url, sql, ends[1]);
    }
    assert_int_equal(read(ends[0], &byte, 1), 1);
    return (struct client){pid, ends[0]};
}

static void stop_client(const struct client *c)
{
    (void)close(c->socket);
    assert_int_equal(waitpid(c->pid, nullptr, 0), c->pid);
}

/* Reads the health, after a burst of `busy` unless that is NULL. */
static bool has_clients(struct side *s, const struct client *busy)
{
    struct dr_health health;
    char byte = 0;
    if (busy != nullptr) {
        assert_int_equal(write(busy->socket, &byte, 1), 1);
        assert_int_equal(read(busy->socket, &byte, 1), 1);
    }
    assert_ok(s, dr_store_health(s->store, "main", &health, &s->err));
    assert_true(health.is_ok);
    return health.has_clients;
}

static void await_clients(struct side *s, const struct client *busy)
{
    for (int i = 0; has_clients(s, busy) != (busy != nullptr); i++) {
        assert_true(i < READINGS_MAX);
    }
}

static void only_a_busy_session_of_another_process_is_a_client(void **state)
{
    struct side *s = *state;
    const struct client c = start_client(s, "SELECT 1");
    make_numbers(s, "t", 1);
    (void)has_clients(s, nullptr); /* the client has only just logged in */
    for (int i = 0; i < READINGS; i++) {
        for (int n = 0; n < 30; n++) {
            assert_ok(s, dr_sqldb_begin(s->db, &s->err));
            run(s, "UPDATE shop.t SET n = n + 1");
            assert_ok(s, dr_sqldb_commit(s->db, &s->err));
        }
        assert_false(has_clients(s, nullptr));
    }
    await_clients(s, &c);
    await_clients(s, nullptr);

    reopen(s, "drover.holdBack=0");
    for (int i = 0; i < READINGS; i++) {
        assert_false(has_clients(s, &c));
    }
    stop_client(&c);
}

static void a_login_that_sees_no_sessions_notices_writers(void **state)
{
    struct side *s = *state;
    char url[SQL_URL_BYTES * 2];
    const struct client c = start_client(s, "SELECT txid_current()");
    run(s, "CREATE ROLE blind LOGIN PASSWORD 'blind'");
    (void)snprintf(url, sizeof url, "postgres://blind:blind@127.0.0.1:%d/drover", s->server.port);
    dr_store_close(s->store);
    s->store = nullptr;
    assert_ok(s, dr_store_open(url, &s->store, &s->err));
    await_clients(s, &c);
    await_clients(s, nullptr);
    stop_client(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_BOTH(filters_mean_the_same_as_on_our_side),
        ON_BOTH(filters_know_dates_decimals_and_booleans),
        ON_BOTH(a_survey_shows_key_plan_and_bound),
        ON_BOTH(whole_partitions_are_advised),
        ON_BOTH(cascades_and_triggers_are_told_and_refused),
        ON_BOTH(a_parent_that_gets_a_child_after_it_was_read_stays),
        ON_BOTH(a_take_needs_its_archive_its_budget_and_its_epoch),
        ON_BOTH(a_changed_definition_is_stale_but_an_index_is_not),
        ON_BOTH(tables_are_dropped_empty_and_made_again_alike),
        ON_BOTH(other_commands_are_refused),
        cmocka_unit_test(each_brake_is_judged_by_its_limit),
        ON_BOTH(an_old_snapshot_is_a_brake),
        ON_POSTGRES(a_slot_that_holds_wal_is_a_brake),
        ON_POSTGRES(a_prepared_transaction_holds_the_horizon),
        ON_BOTH(a_read_only_server_is_a_brake),
        ON_BOTH(a_replica_that_cannot_be_asked_is_a_reason_to_wait),
        ON_BOTH(a_replica_that_does_not_replicate_is_a_reason_to_wait),
        ON_BOTH(only_a_busy_session_of_another_process_is_a_client),
        ON_POSTGRES(a_login_that_sees_no_sessions_notices_writers),
    };
    return cmocka_run_group_tests(tests, start_both, stop_both);
}
