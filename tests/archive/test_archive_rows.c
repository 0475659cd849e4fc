/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of archive/rows/rows.h on archives that are written here: what is given, how filters
 * and keys are typed, which frames are read, and what damage costs. JSON is written with single
 * quotes.
 */
#include "archive/archive_sample.h"

#include "archive/rows/rows.h"
#include "archive/writer/writer.h"
#include "support/names.h"

#define COLUMN(name, type, logical) "{'name':'" name "','type':'" type "','logical':'" logical "'}"
#define ENTRY(schema, table, key, columns)                                                         \
    "{'schema':'" schema "','table':'" table "','key':[" key "],'columns':[" columns "]}"
#define SCHEMA(engine, entry) "{'engine':'" engine "','encoding':'sql-row','tables':[" entry "]}"
#define ID COLUMN("id", "bigint", "integer")
#define NOTE COLUMN("note", "text", "text")
#define KEYED SCHEMA("postgresql", ENTRY("public", "t", "'id'", ID))
#define KEYLESS SCHEMA("postgresql", ENTRY("public", "t", "", ID))
#define TYPED(engine, type, logical)                                                               \
    SCHEMA(engine, ENTRY("s", "t", "'v'", ID "," COLUMN("v", type, logical)))

constexpr size_t TEXT_BYTES = 4096;
constexpr int VALUES_MAX = 8;
constexpr int MANY_FRAMES = 200;
constexpr int MANY_ROWS = 100;

static struct dr_archive_writer *writer;
static struct dr_rows *rows;
static struct dr_err err;

static const char *requote(const char *text)
{
    static char copy[TEXT_BYTES];
    dr_copy_text(copy, sizeof copy, text);
    for (char *quote = copy; (quote = strchr(quote, '\'')) != nullptr;) {
        *quote = '"';
    }
    return copy;
}

static json_t *parse(const char *text)
{
    json_t *json = json_loads(requote(text), 0, nullptr);
    assert_non_null(json);
    return json;
}

static void begin_step(int64_t step)
{
    dr_archive_close(writer);
    location.step_id = step;
    assert_int_equal(dr_archive_open(&location, &(struct dr_archive_known){},
                                     DR_ARCHIVE_REFUSE_DAMAGE, &writer, &err),
                     DR_OK);
}

static struct dr_archive_item encode(const json_t *row, struct dr_arena *a)
{
    struct dr_value value[VALUES_MAX];
    struct dr_str bytes = {};
    for (size_t k = 0; k < json_array_size(row); k++) {
        assert_int_equal(dr_value_from_json(json_array_get(row, k), a, &value[k], &err), DR_OK);
    }
    dr_values_encode(value, (uint32_t)json_array_size(row), &bytes);
    const struct dr_archive_item item = {.key = "",
                                         .value = dr_arena_memdup(a, bytes.data, bytes.len),
                                         .value_len = (uint32_t)bytes.len};
    dr_str_fini(&bytes);
    return item;
}

/* `outcomes` has D for deleted and S for stayed, in small letters if probable. The last one holds
 * for the remaining items. "" writes no note. `progress` may be NULL. */
static void put_with(const char *schema, const char *list, const char *outcomes,
                     const char *progress)
{
    struct dr_archive_item item[MANY_ROWS];
    struct dr_arena *a = dr_arena_create(TEXT_BYTES);
    json_t *json = parse(list);
    const size_t count = json_array_size(json);
    const char *letter = outcomes;
    if (writer == nullptr) {
        begin_step(STEP);
    }
    for (size_t i = 0; i < count; i++) {
        item[i] = encode(json_array_get(json, i), a);
        item[i].outcome = (*letter | 0x20) == 'd' ? DR_ARCHIVE_DELETED : DR_ARCHIVE_STAYED;
        letter += strlen(letter) > 1;
    }
    if (progress != nullptr) {
        item->key = dr_arena_strdup(a, requote(progress));
        item->key_len = (uint32_t)strlen(progress);
    }
    assert_int_equal(dr_archive_put(writer, requote(schema), item, count, &err), DR_OK);
    if (outcomes[0] != '\0') {
        dr_archive_note(writer, dr_archive_frames(writer) - 1,
                        outcomes[0] < 'a' ? DR_ARCHIVE_CERTAIN : DR_ARCHIVE_PROBABLE, item, count);
    }
    json_decref(json);
    dr_arena_destroy(a);
}

static void put(const char *schema, const char *list, const char *outcomes)
{
    put_with(schema, list, outcomes, nullptr);
}

static void save_manifest(const char *facts, struct dr_archive_object object)
{
    struct dr_manifest m = {.facts = parse(facts)};
    dr_archive_objects_add(&m.objects, &object);
    assert_int_equal(dr_manifest_save(&location, &m, &err), DR_OK);
    dr_manifest_fini(&m);
}

/* The writer stays open, as while an operation runs. */
static void open_rows(void)
{
    dr_rows_close(rows);
    assert_int_equal(dr_rows_open(&location, nullptr, &rows, &err), DR_OK);
}

static int close_all(void **state)
{
    dr_rows_close(rows);
    dr_archive_close(writer);
    rows = nullptr;
    writer = nullptr;
    return remove_folder(state);
}

static void start_over(void)
{
    assert_int_equal(close_all(nullptr) + make_folder(nullptr), 0);
}

/* The first `columns` values of each row, with "?" after an uncertain one; or "refused". */
static const char *list_rows(const struct dr_rows_query *query, uint32_t columns)
{
    static char text[TEXT_BYTES];
    struct dr_str out = {};
    const struct dr_archived_row *row = nullptr;
    if (dr_rows_select(rows, query, &err) == DR_INPUT) {
        assert_null(strchr(err.msg, '\n'));
        return "refused";
    }
    enum dr_code rc = DR_OK;
    while ((rc = dr_rows_next(rows, &row, &err)) == DR_OK && row != nullptr) {
        for (uint32_t i = 0; i < columns; i++) {
            dr_str_add(&out, i > 0 ? "," : out.len > 0 ? " " : "");
            dr_value_print(&row->value[i], &out);
        }
        dr_str_add(&out, row->is_uncertain ? "?" : "");
    }
    assert_int_equal(rc, DR_OK);
    dr_copy_text(text, sizeof text, dr_str_text(&out));
    dr_str_fini(&out);
    return text;
}

static const char *all(void)
{
    return list_rows(&(struct dr_rows_query){}, 1);
}

static const char *where(const char *filter)
{
    json_t *json = parse(filter);
    const char *text = list_rows(&(struct dr_rows_query){.filter = json}, 1);
    json_decref(json);
    return text;
}

static const char *with_key(const char *key)
{
    return list_rows(&(struct dr_rows_query){.key = &key, .key_count = 1}, 1);
}

static const struct dr_archived_table *table(const char *name)
{
    const struct dr_archived_table *found = nullptr;
    assert_int_equal(dr_rows_find_table(rows, name, &found, &err), DR_OK);
    return found;
}

static uint64_t count(const char *name)
{
    uint64_t n = 0;
    assert_int_equal(dr_rows_count(rows, table(name), &n, &err), DR_OK);
    return n;
}

/* ---- outcomes ---- */

static void rows_that_stayed_are_left_out(void **state)
{
    (void)state;
    put(KEYED, "[[1],[2],[3]]", "DSD");
    put(KEYED, "[[4],[5]]", "S");
    put(KEYED, "[[6],[7]]", "ds");
    put(KEYED, "[[8]]", "");
    open_rows();
    assert_int_equal(count("t"), 4);
    assert_string_equal(all(), "1 3 6 8?");
    assert_int_equal(dr_rows_gaps(rows).uncertain, 1);
    assert_true(dr_rows_gaps(rows).lacks_manifest);
}

static void a_row_that_was_archived_again_comes_once(void **state)
{
    (void)state;
    put(KEYED, "[[1],[2],[3]]", "");
    put(KEYED, "[[2],[3]]", "");
    begin_step(STEP + 1);
    put(KEYED, "[[3],[4]]", "D");
    open_rows();
    assert_string_equal(all(), "1? 2? 3 4");
    assert_string_equal(with_key("3"), "3");
    assert_string_equal(all(), "1? 2? 3 4");
    assert_int_equal(count("t"), 4);
}

static void a_probe_that_saw_a_later_frames_work_counts_nothing_twice(void **state)
{
    (void)state;
    put(KEYED, "[[1],[2],[3]]", "d");
    put(KEYED, "[[2]]", "D");
    put(KEYED, "[[3],[4]]", "D");
    open_rows();
    assert_string_equal(all(), "1 2 3 4");
    assert_int_equal(count("t"), 4);
}

static void twins_in_doubt_are_counted_by_what_the_table_had_next(void **state)
{
    (void)state;
    put(KEYLESS, "[[7,3],[7],[8]]", ""); /* of five, both went */
    put(KEYLESS, "[[7,1],[7]]", "");     /* of three, none went */
    put(KEYLESS, "[[7,1],[7],[8]]", "D");
    put(KEYLESS, "[[7]]", "D");
    open_rows();
    assert_string_equal(all(), "7? 7? 7 7 8 7");
    assert_string_equal(with_key("7"), "refused");
}

static void a_delete_that_may_have_landed_late_is_flagged(void **state)
{
    (void)state;
    put(KEYED, "[[1],[2]]", "s");
    put(KEYED, "[[2]]", "D");
    open_rows();
    assert_string_equal(all(), "2");
    save_manifest("{'status':'done'}", (struct dr_archive_object){});
    open_rows();
    assert_string_equal(all(), "1? 2");
}

static void rows_that_were_put_back_and_deleted_again_come_once(void **state)
{
    (void)state;
    put(KEYLESS, "[[7,1],[7],[8]]", "D");
    put(KEYLESS, "[[7]]", "D");
    dr_archive_note_all(writer, 0, DR_ARCHIVE_PROBABLE, DR_ARCHIVE_STAYED);
    dr_archive_note_all(writer, 1, DR_ARCHIVE_PROBABLE, DR_ARCHIVE_STAYED);
    put(KEYLESS, "[[7],[7],[7]]", "D");
    open_rows();
    assert_string_equal(all(), "8 7 7 7");
    assert_int_equal(count("t"), 4);
}

static void a_reader_keeps_the_frames_that_it_found(void **state)
{
    (void)state;
    put(KEYED, "[[1]]", "D");
    open_rows();
    put(KEYLESS, "[[2]]", "D");
    assert_string_equal(all(), "1");
}

static void a_position_continues_a_selection(void **state)
{
    struct dr_rows_query query = {};
    const struct dr_archived_row *row = nullptr;
    (void)state;
    put(KEYED, "[[1],[0],[2]]", "DSD");
    put(KEYED, "[[3],[4]]", "");
    begin_step(STEP + 2);
    put(KEYED, "[[4],[5]]", "D");
    open_rows();
    for (int64_t id = 1; id <= 5; id++) {
        assert_int_equal(dr_rows_select(rows, &query, &err), DR_OK);
        assert_int_equal(dr_rows_next(rows, &row, &err), DR_OK);
        assert_int_equal(row->value[0].i, id);
        assert_in_range(dr_wall_now() - row->archived_at, 0, 3600 * 1000);
        query.after = row->position;
    }
    assert_string_equal(list_rows(&query, 1), "");
}

/* ---- tables ---- */

#define SECTION(entry, count, more) "{'entry':" #entry ",'rows':" #count ",'stored':true" more "}"
#define LINK(child, parent)                                                                        \
    "{'child':{'schema':'s','table':'" child "'},'parent':{'schema':'s','table':'" parent "'}}"
#define FAMILY(sections)                                                                           \
    "{'engine':'mariadb','encoding':'sql-row','tables':[" ENTRY(                                   \
        "s", "items", "'id'",                                                                      \
        ID) "," ENTRY("s", "orders", "'id'",                                                       \
                      ID) "," ENTRY("s", "users", "'id'",                                          \
                                    ID) "],'sections':[" sections                                  \
                                        "],'links':[" LINK("items", "orders") "," LINK(            \
                                            "orders", "users") "," LINK("users", "orders") "]}"

/* Two runs of a purge of users. The first has only user 9. */
static void open_family(void)
{
    put_with(FAMILY(SECTION(2, 1, "")), "[[9]]", "D", "{'after':{'first':0}}");
    put_with(FAMILY(SECTION(2, 1, ",'reset':{}") "," SECTION(1, 1, "") "," SECTION(
                 0, 2, "") "," SECTION(2, 1, "")),
             "[[1],[20],[30],[31],[1]]", "SD", "{'after':{'first':1}}");
    put_with(FAMILY(SECTION(2, 1, "")), "[[2]]", "s", "{'after':{'first':1}}");
    put_with(FAMILY(SECTION(2, 1, ",'reset':{}") "," SECTION(2, 1, "")), "[[4],[3]]", "",
             "{'after':{'first':1}}");
    save_manifest("{'job':{'table':'users'}}", (struct dr_archive_object){});
    open_rows();
}

static void a_purge_with_children_gives_its_last_run_by_table(void **state)
{
    (void)state;
    open_family();
    assert_string_equal(all(), "20 30 31 1 3?");
    assert_ptr_equal(dr_rows_table_at(rows, 0), table("users"));
    assert_ptr_equal(dr_rows_table_at(rows, 1), table("orders"));
    assert_true(table("users")->is_root && !table("orders")->is_root);
    assert_int_equal(count("users"), 2);
    assert_int_equal(count("orders"), 1);
    assert_int_equal(count("items"), 2);
}

static void a_key_is_of_the_root_table_unless_the_query_names_another(void **state)
{
    (void)state;
    open_family();
    assert_string_equal(with_key("1"), "1");
    assert_string_equal(with_key("30"), "");
    const char *key = "30";
    assert_string_equal(
        list_rows(&(struct dr_rows_query){.table = table("items"), .key = &key, .key_count = 1}, 1),
        "30");
}

static void a_changed_table_has_every_column(void **state)
{
    (void)state;
    put(SCHEMA("postgresql",
               ENTRY("s", "t", "'id'", ID "," COLUMN("v", "integer", "integer") "," NOTE)),
        "[[1,10,'a']]", "D");
    put(SCHEMA("postgresql",
               ENTRY("s", "t", "'id'",
                     COLUMN("new", "date", "date") "," ID "," COLUMN("v", "text", "text"))),
        "[['2024-01-01',2,'ten']]", "D");
    open_rows();
    assert_int_equal(dr_rows_table_count(rows), 1);
    assert_int_equal(table("t")->shape.column[1].logical, DR_LOGICAL_TEXT);
    assert_int_equal(table("t")->shape.key.count, 1);
    assert_string_equal(list_rows(&(struct dr_rows_query){}, 4),
                        requote("1,'10','a',null 2,'ten',null,'2024-01-01'"));
    assert_string_equal(where("{'v':'ten'}"), "2");
    assert_string_equal(where("{'v':10}"), "1");
    assert_string_equal(where("{'new':null}"), "1");
    assert_string_equal(with_key("2"), "2");
}

static void a_narrowed_float_keeps_its_old_type(void **state)
{
    (void)state;
    put(TYPED("mysql", "double", "float"), "[[1,0.1]]", "D");
    put(TYPED("mysql", "float", "float"), "[[2,0.5]]", "D");
    open_rows();
    assert_string_equal(table("t")->shape.column[1].type, "double");
}

static void a_narrowed_integer_keeps_its_old_values(void **state)
{
    (void)state;
    put(TYPED("mysql", "bigint unsigned", "integer"), "[[1,'18446744073709551615']]", "D");
    put(TYPED("mysql", "int", "integer"), "[[2,-1]]", "D");
    open_rows();
    assert_string_equal(list_rows(&(struct dr_rows_query){}, 2),
                        requote("1,'18446744073709551615' 2,'-1'"));
}

static void rows_from_before_a_key_was_added_are_found_by_it(void **state)
{
    (void)state;
    put(KEYLESS, "[[1]]", "D");
    put(KEYED, "[[2]]", "D");
    open_rows();
    assert_string_equal(with_key("1"), "1");
    assert_string_equal(where("{'id':1}"), "1");
    assert_int_equal(table("t")->shape.key.count, 0);
}

static void one_name_in_two_schemas_is_two_tables(void **state)
{
    const struct dr_archived_table *found = nullptr;
    (void)state;
    for (int step = 1; step <= 3; step++) {
        begin_step(step);
        put(step == 2 ? SCHEMA("mysql", ENTRY("b", "t", "'id'", ID))
                      : SCHEMA("mysql", ENTRY("a", "t", "'id'", ID)),
            "[[1]]", "D");
    }
    open_rows();
    assert_string_equal(table("a.t")->shown, "a.t");
    assert_int_equal(count("a.t"), 2);
    assert_int_equal(count("B.T"), 1);
    assert_int_equal(dr_rows_find_table(rows, "t", &found, &err), DR_INPUT);
    assert_int_equal(dr_rows_find_table(rows, "u", &found, &err), DR_NOT_FOUND);
    assert_names(err.msg, "b.t");
    assert_string_equal(with_key("1"), "refused");
}

/* ---- filters and keys ---- */

struct trial {
    const char *comparison, *expected;
};
struct typed_case {
    const char *schema, *rows;
    struct trial trial[10];
};
/* clang-format off */
static const struct typed_case typed_cases[] = {
    {TYPED("mysql", "bigint unsigned", "integer"), "[[1,5],[2,'18446744073709551615'],[3,'18446744073709551614'],[4,-1]]",
     {{"'18446744073709551615'", "2"}, {"{'gt':5}", "2 3"}, {"'005'", "1"}, {"5.0", "1"}, {"{'lt':4.5}", "4"},
      {"{'in':[-1,'5e0']}", "1 4"}, {"'five'", "refused"}, {"''", "refused"}}},
    {TYPED("postgresql", "numeric", "decimal"),
     "[[1,'19.990'],[2,'0.10000000000000000001'],[3,'0.1'],[4,'-0.5'],[5,'NaN'],[6,'-Infinity']]",
     {{"19.99", "1"}, {"0.1", "3"}, {"{'gt':'0.1','lt':'2E+1'}", "1 2"}, {"{'le':'-.50'}", "4 6"}, {"'nan'", "5"},
      {"'1999e-2'", "1"}, {"{'gt':'Infinity'}", "5"}, {"'1,5'", "refused"}}},
    {TYPED("postgresql", "real", "float"), "[[1,'0.1'],[2,'1e+30'],[3,'Infinity']]",
     {{"0.1", "1"}, {"{'gt':0.1}", "2 3"}, {"'1e30'", "2"}, {"'much'", "refused"}}},
    {TYPED("mariadb", "float", "float"), "[[1,0.10000000149011612],[2,3.0]]", {{"0.1", "1"}, {"3", "2"}}},
    {TYPED("postgresql", "boolean", "boolean"), "[[1,0],[2,1]]",
     {{"true", "2"}, {"'f'", "1"}, {"{'ne':false}", "2"}, {"2", "refused"}}},
    {TYPED("postgresql", "timestamp with time zone", "timestamptz"), /* wording: a type's name */
     "[[1,'2024-03-01 10:00:00+00'],[2,'2024-03-01 10:00:00.5+00'],[3,'0044-03-15 00:00:00+00 BC'],[4,'infinity'],"
     "[5,'12024-01-01 00:00:00+00']]",
     {{"'2024-03-01T11:00+01:00'", "1"}, {"'2024-03-01 04:30:00.500 -0530'", "2"}, {"{'lt':'2024-03-01'}", "3"},
      {"{'gt':'2024-03-01T10:00:00Z'}", "2 4 5"}, {"1709287200", "1"}, {"'2024/03/01 10:00:00'", "1"},
      {"'2023-02-29'", "refused"}, {"'2024'", "refused"}, {"'yesterday'", "refused"}}},
    {TYPED("mysql", "date", "date"), "[[1,'0000-00-00'],[2,'2024-00-00'],[3,'2024-01-01']]",
     {{"'0000-00-00'", "1"}, {"{'lt':'2024-01-01'}", "1 2"}, {"20240101", "3"}}},
    {TYPED("mysql", "time(3)", "time"), "[[1,'-00:00:01.500'],[2,'09:30:00.000'],[3,'838:59:59.000']]",
     {{"'9:30'", "2"}, {"{'lt':'-00:00:01'}", "1"}, {"{'gt':'99:00'}", "3"}, {"'9:61'", "refused"}}},
    {TYPED("postgresql", "uuid", "uuid"), "[[1,'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11']]",
     {{"'A0EEBC999C0B4EF8BB6D6BB9BD380A11'", "1"}, {"'a0eebc99'", "refused"}}},
    {TYPED("postgresql", "character(4)", "text"), "[[1,'ab  '],[2,'42  '],[3,'    ']]",
     {{"'ab'", "1"}, {"42", "2"}, {"''", "3"}, {"'AB'", ""}}},
    {SCHEMA("mysql", ENTRY("s", "t", "'v'", ID ",{'name':'v','type':'text','logical':'text','charset':'latin1'}")),
     "[[1,{'$blob':'e9'}],[2,{'$blob':'7a'}]]", {{"'\\u00e9'", "1"}, {"{'le':'z'}", "2"}}},
    {TYPED("mysql", "varbinary(9)", "binary"), "[[1,{'$blob':'00ff'}],[2,{'$blob':'626f62'}],[3,{'$blob':''}]]",
     {{"'\\\\x00FF'", "1"}, {"'00ff'", "1"}, {"{'$blob':'00ff'}", "1"}, {"'bob'", "2"}, {"''", "3"}}},
    {TYPED("mysql", "bit(9)", "binary"), "[[1,{'$blob':'0101'}],[2,{'$blob':'0001'}]]", {{"257", "1"}, {"true", "2"}}},
    {TYPED("sqlite", "INT", "integer"), "[[1,5],[2,5.5],[3,'word'],[4,9007199254740993]]",
     {{"{'gt':5}", "2 4"}, {"{'ne':5}", "2 3 4"}, {"5.5", "2"}, {"{'$text':'776f7264'}", "3"}, {"9007199254740992", ""},
      {"'word'", "refused"}}},
    {TYPED("sqlite", "DATETIME", "other"), "[[1,'2024-01-01T10:00:00Z'],[2,'2024-01-01 11:00'],[3,1700000000]]",
     {{"{'gt':'2024-01-01 10:30'}", "2"}, {"1700000000", "3"}}},
    {TYPED("sqlite", "", "other"), "[[1,10],[2,'ten'],[3,{'$blob':'ff'}],[4,{'$text':'c3'}],[5,'{\\'$a']]",
     {{"{'lt':11}", "1"}, {"'ten'", "2"}, {"'0xff'", "3"}}},
};
/* clang-format on */

/* An equality on the key also goes through the index. */
static void values_are_compared_as_their_column_types(void **state)
{
    char filter[TEXT_BYTES];
    (void)state;
    for (size_t i = 0; i < sizeof typed_cases / sizeof typed_cases[0]; i++) {
        start_over();
        put(typed_cases[i].schema, typed_cases[i].rows, "D");
        put(typed_cases[i].schema, "[[99,null]]", "D");
        open_rows();
        for (const struct trial *t = typed_cases[i].trial; t->comparison != nullptr; t++) {
            (void)snprintf(filter, sizeof filter, "{'v':%s}", t->comparison);
            if (strcmp(where(filter), t->expected) != 0) {
                fail_msg("case %zu: %s gives \"%s\"", i, filter, where(filter));
            }
        }
        assert_string_equal(where("{'v':null}"), "99");
    }
}

static void assert_keys_find_their_rows(void)
{
    const struct dr_archived_row *row = nullptr;
    struct dr_rows_query query = {};
    assert_int_equal(dr_rows_select(rows, &query, &err), DR_OK);
    while (dr_rows_next(rows, &row, &err) == DR_OK && row != nullptr) {
        struct dr_str key = {};
        char id[24];
        (void)snprintf(id, sizeof id, "%" PRId64, row->value[0].i);
        query.after = row->position;
        dr_rows_add_key(row, &key);
        if (strcmp(with_key(dr_str_text(&key)), id) != 0) {
            fail_msg("the key %s does not find row %s", dr_str_text(&key), id);
        }
        dr_str_fini(&key);
        assert_int_equal(dr_rows_select(rows, &query, &err), DR_OK);
    }
    assert_int_not_equal(query.after.step_id, 0);
}

static void the_key_of_a_row_finds_that_row(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof typed_cases / sizeof typed_cases[0]; i++) {
        start_over();
        put(typed_cases[i].schema, typed_cases[i].rows, "D");
        open_rows();
        assert_keys_find_their_rows();
    }
}

static void a_key_of_several_columns_has_three_forms(void **state)
{
    const char *const keys[] = {"1,a", "9,z", "01, a"};
    (void)state;
    put(SCHEMA("postgresql", ENTRY("s", "t", "'id','note'", ID "," NOTE)),
        "[[1,'a'],[2,'a,b'],[11,'']]", "D");
    open_rows();
    assert_string_equal(with_key("1, a"), "1");
    assert_string_equal(with_key("11,"), "11");
    assert_string_equal(with_key("[2,\"a,b\"]"), "2");
    assert_string_equal(with_key("{\"note\":\"a\",\"id\":\"1\"}"), "1");
    assert_string_equal(where("{'id':{'in':[1,2]},'note':'a'}"), "1");
    assert_string_equal(with_key("1"), "refused");
    assert_names(err.msg, "note");
    assert_string_equal(with_key("2,a,b"), "refused");
    assert_keys_find_their_rows();
    assert_string_equal(list_rows(&(struct dr_rows_query){.key = keys, .key_count = 3}, 1), "1");
    assert_string_equal(dr_rows_missing_key(rows), "9,z");
}

static void a_wrong_query_gets_one_line(void **state)
{
    (void)state;
    put(KEYED, "[[1]]", "D");
    open_rows();
    assert_string_equal(where("{'line\\nbreak':1}"), "refused");
    assert_names(err.msg, "break");
    assert_string_equal(where("{'id':'abc'}"), "refused");
    assert_names(err.msg, "abc");
    assert_string_equal(where("{'id':{'$gt':1}}"), "refused");
    assert_names(err.msg, "$gt");
    assert_string_equal(where("{}"), "refused");
    assert_string_equal(where("{'ID':1}"), "1");
    assert_string_equal(list_rows(&(struct dr_rows_query){.key_count = DR_ROWS_KEYS_MAX + 1}, 1),
                        "refused");
}

/* ---- the index and damage ---- */

static const struct dr_repository_ops *folder_ops;
static uint64_t bytes_read;

static enum dr_code count_bytes(const struct dr_repository *r, const char *name, uint64_t offset,
                                void *data, size_t bytes, size_t *got_out, struct dr_err *e)
{
    enum dr_code rc = folder_ops->get(r, name, offset, data, bytes, got_out, e);
    bytes_read += *got_out;
    return rc;
}

/* The keys of each frame are spread over the whole range. */
static void put_many(void)
{
    uint64_t noise = 1;
    for (int n = 0; n < MANY_FRAMES; n++) {
        struct dr_str list = {};
        for (int i = 0; i < MANY_ROWS; i++) {
            noise = noise * 6364136223846793005U + 1442695040888963407U;
            dr_str_addf(&list, "%c[%d,'%" PRIu64 "']", i == 0 ? '[' : ',', i * MANY_FRAMES + n,
                        noise);
        }
        dr_str_addc(&list, ']');
        put(SCHEMA("postgresql", ENTRY("s", "t", "'id'", ID "," NOTE)), list.data, "D");
        dr_str_fini(&list);
    }
}

static void keys_and_counts_need_few_frames(void **state)
{
    static struct dr_repository_ops ops;
    (void)state;
    put_many();
    folder_ops = location.repository.ops;
    ops = *folder_ops;
    ops.get = count_bytes;
    location.repository.ops = &ops;
    open_rows();
    bytes_read = 0;
    assert_int_equal(count("t"), MANY_FRAMES * MANY_ROWS);
    assert_int_equal(bytes_read, 0);
    assert_string_equal(where("{'id':{'gt':12344,'lt':12346}}"), "12345");
    const uint64_t scanned = bytes_read;
    assert_string_equal(with_key("12345"), "12345");
    assert_string_equal(where("{'id':{'in':[77,20000]}}"), "77");
    assert_in_range(bytes_read - scanned, 1, scanned / 2);
}

/* Archives keep these bytes, so a change would hide their rows. */
static void the_index_of_a_frame_never_changes(void **state)
{
    struct dr_archive_reader *r = nullptr;
    uint64_t sum = 0;
    (void)state;
    for (size_t i = 0; i < sizeof typed_cases / sizeof typed_cases[0]; i++) {
        put(typed_cases[i].schema, typed_cases[i].rows, "D");
    }
    assert_int_equal(dr_archive_read_open(&location, &(struct dr_archive_known){}, &r, &err),
                     DR_OK);
    for (uint64_t n = 0; n < dr_archive_frame_count(r); n++) {
        const uint8_t *sections = nullptr;
        size_t bytes = 0;
        assert_int_equal(dr_archive_read_sections(r, n, SIZE_MAX, &sections, &bytes, &err), DR_OK);
        sum += dr_get_le(sections + bytes - 8, 8); /* the checksum of the keys */
    }
    dr_archive_read_close(r);
    assert_int_equal(sum, 0x1f0affee6faaf5a7);
}

static void no_damaged_byte_hides_a_row_silently(void **state)
{
    struct image image;
    (void)state;
    put(KEYED, "[[1],[2]]", "D");
    put(KEYED, "[[3],[4]]", "D");
    put(KEYED, "[[5],[6]]", "D");
    dr_archive_seal(writer);
    load(&image);
    save_manifest("{}", (struct dr_archive_object){STEP, image.bytes, 3, 6, 0, true});
    for (size_t at = 0; at < image.bytes; at++) {
        image.data[at] ^= 0x10;
        store(image.data, image.bytes);
        open_rows();
        assert_true(with_key("3")[0] == '3' || dr_rows_gaps(rows).damaged_frames == 1);
        const char *text = all();
        const struct dr_rows_gaps gaps = dr_rows_gaps(rows);
        uint64_t given = 0;
        for (; *text != '\0'; text++) {
            given += *text >= '1' && *text <= '6';
        }
        assert_in_range(gaps.damaged_frames, 0, 1);
        assert_int_equal(given + 2 * gaps.damaged_frames, 6);
        assert_int_equal(given + gaps.damaged_items, 6);
        image.data[at] ^= 0x10;
    }
    dr_free(image.data);
}

static void missing_segments_and_bad_items_are_gaps(void **state)
{
    (void)state;
    put(KEYED, "[[1],['too','many'],[2]]", "D");
    save_manifest("{}", (struct dr_archive_object){STEP + 1, 900, UINT64_C(1) << 40, 50, 0, true});
    open_rows();
    assert_string_equal(all(), "1 2");
    assert_string_equal(all(), "1 2");
    assert_int_equal(dr_rows_gaps(rows).damaged_frames, UINT64_C(1) << 40);
    assert_int_equal(dr_rows_gaps(rows).damaged_items, 51);
}

static enum dr_code count_selected(const struct dr_rows_query *query, int *count_out)
{
    struct dr_rows *r = nullptr;
    const struct dr_archived_row *row = nullptr;
    enum dr_code rc = dr_rows_open(&location, nullptr, &r, &err);
    if (rc == DR_OK) {
        rc = dr_rows_select(r, query, &err);
    }
    for (*count_out = 0;
         rc == DR_OK && (rc = dr_rows_next(r, &row, &err)) == DR_OK && row != nullptr;) {
        ++*count_out;
    }
    dr_rows_close(r);
    return rc;
}

static void short_memory_is_an_error_and_never_fewer_rows(void **state)
{
    const char *const keys[] = {"1", "2", "3"};
    json_t *filter = parse("{'id':{'gt':0}}");
    const struct dr_rows_query query = {.filter = filter, .key = keys, .key_count = 3};
    uint64_t made = 1;
    (void)state;
    put(KEYED, "[[1],[2]]", "");
    put(SCHEMA("postgresql", ENTRY("public", "t", "'id'", NOTE "," ID)), "[['a',2],['b',3]]", "D");
    for (uint64_t n = 1; n <= made; n++) {
        int found = 0;
        (void)dr_mem_fail_at(n);
        const enum dr_code rc = count_selected(&query, &found);
        made = dr_mem_fail_at(0) + 1 > n ? n + 1 : 0;
        assert_true(rc == DR_NOMEM || (rc == DR_OK && found == 3));
    }
    json_decref(filter);
}

static void items_outside_an_archive_are_rows_too(void **state)
{
    const atomic_bool is_asked = true;
    const struct dr_archived_row *row = nullptr;
    struct dr_arena *a = dr_arena_create(TEXT_BYTES);
    json_t *json = parse("[5]");
    const struct dr_archive_item item = encode(json, a);
    (void)state;
    assert_int_equal(dr_rows_open_items(requote(KEYED), &item, 1, &rows, &err), DR_OK);
    assert_string_equal(all(), "5");
    assert_int_equal(count("t"), 1);
    dr_rows_stop_when(rows, &is_asked);
    assert_int_equal(dr_rows_select(rows, &(struct dr_rows_query){}, &err), DR_OK);
    assert_int_equal(dr_rows_next(rows, &row, &err), DR_STOPPED);
    json_decref(json);
    dr_arena_destroy(a);
}

#define ON_ROWS(test) cmocka_unit_test_setup_teardown(test, make_folder, close_all)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_ROWS(rows_that_stayed_are_left_out),
        ON_ROWS(a_row_that_was_archived_again_comes_once),
        ON_ROWS(a_probe_that_saw_a_later_frames_work_counts_nothing_twice),
        ON_ROWS(twins_in_doubt_are_counted_by_what_the_table_had_next),
        ON_ROWS(a_delete_that_may_have_landed_late_is_flagged),
        ON_ROWS(rows_that_were_put_back_and_deleted_again_come_once),
        ON_ROWS(a_reader_keeps_the_frames_that_it_found),
        ON_ROWS(a_position_continues_a_selection),
        ON_ROWS(a_purge_with_children_gives_its_last_run_by_table),
        ON_ROWS(a_key_is_of_the_root_table_unless_the_query_names_another),
        ON_ROWS(a_changed_table_has_every_column),
        ON_ROWS(a_narrowed_float_keeps_its_old_type),
        ON_ROWS(a_narrowed_integer_keeps_its_old_values),
        ON_ROWS(rows_from_before_a_key_was_added_are_found_by_it),
        ON_ROWS(one_name_in_two_schemas_is_two_tables),
        ON_ROWS(values_are_compared_as_their_column_types),
        ON_ROWS(the_key_of_a_row_finds_that_row),
        ON_ROWS(a_key_of_several_columns_has_three_forms),
        ON_ROWS(a_wrong_query_gets_one_line),
        ON_ROWS(keys_and_counts_need_few_frames),
        ON_ROWS(the_index_of_a_frame_never_changes),
        ON_ROWS(no_damaged_byte_hides_a_row_silently),
        ON_ROWS(missing_segments_and_bad_items_are_gaps),
        ON_ROWS(short_memory_is_an_error_and_never_fewer_rows),
        ON_ROWS(items_outside_an_archive_are_rows_too),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
