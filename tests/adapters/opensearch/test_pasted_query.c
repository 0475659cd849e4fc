/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Queries as people paste them. In the tables, ' stands for ", and ` for '. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "adapters/opensearch/description/pasted.h"
#include "base/json_form.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))
#define TERM "{'term':{'a':1}}"
#define BODY "{'query':" TERM "}"
#define WITH(members) "{'query':" TERM "," members "}"

static json_t *with_quotes(const char *text)
{
    DR_AUTO(free) char *copy = dr_strdup(text);
    for (char *at = strpbrk(copy, "'`"); at != nullptr; at = strpbrk(at + 1, "'`")) {
        *at = *at == '`' ? '\'' : '"';
    }
    return json_string(copy);
}

static void assert_read(const char *text, const json_t *expected)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *given = with_quotes(text);
    DR_AUTO(json) json_t *query = nullptr;
    if (dr_opensearch_read_query("query", given, "users", nullptr, &query, &err) != DR_OK) {
        fail_msg("%s: %s", text, err.msg);
    }
    if (!json_equal(query, expected)) {
        fail_msg("%s: %s", text, dr_json_text_in_order(query));
    }
}

/* The message must have `word`, which names the cause. */
static void assert_refused(const char *text, const char *word)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *given = with_quotes(text);
    json_t *query = nullptr;
    const enum dr_code rc =
        dr_opensearch_read_query("query", given, "users", nullptr, &query, &err);
    if (rc != DR_INPUT || query != nullptr || strstr(err.msg, word) == nullptr) {
        fail_msg("%.200s: %s", text, err.msg);
    }
    assert_null(strstr(err.msg, "secret"));
}

static void test_a_request_gives_its_query(void **state)
{
    static const char *const texts[] = {
        TERM,
        BODY,
        "{'query':" BODY "}",
        WITH("'size':500,'from':0,'sort':['a'],'_source':false,'aggs':{},'runtime_mappings':{}"),
        WITH("'runtime_mappings':{'day':{}}"),
        "\ufeff# why\r\nPOST /users/_delete_by_query?conflicts=proceed // now\r\n" BODY "\r\n",
        "get users/_count\n{ /* } */ 'query': // '\n" TERM "} # end",
        "GET _search " BODY,
        "POST /us%65rs/_async_search?keep_alive=1m&preference=1700\n" BODY,
        "curl -XGET 'https://h:9200/users/_search' -H 'kbn-xsrf: reporting' \\\n -d`\n" BODY "`",
        "curl -s localhost:9200/users/_count --json `" BODY "`"};
    DR_AUTO(json) json_t *expected = dr_json_form(TERM);
    for (size_t i = 0; i < COUNT(texts); i++) {
        assert_read(texts[i], expected);
    }
}

static void test_texts_are_translated(void **state)
{
    static const char *const rows[][2] = {
        {WITH("'post_filter':{'ids':{}}"), "{'bool':{'filter':[" TERM ",{'ids':{}}]}}"},
        {"{'term':{'a':'''x\\'y//#'''}}", "{'term':{'a':'x\\\\\\\"y//#'}}"},
        {"{'term':{'a':'http://x/*#'}}", "{'term':{'a':'http://x/*#'}}"},
        {"GET users/_search?q=a:1+AND b:x%3F", "{'query_string':{'query':'a:1 AND b:x?'}}"},
        {"*:*", "{'match_all':{}}"},
        {"post : 'x or y'", "{'match_phrase':{'post':'x or y'}}"},
        {"not a:*", "{'bool':{'must_not':{'exists':{'field':'a'}}}}"},
        {"a : x-y\\**", "{'query_string':{'fields':['a'],'query':'x\\\\-y\\\\**'}}"},
        {"n>=-1", "{'range':{'n':{'gte':'-1'}}}"},
        {"at < now-1d", "{'range':{'at':{'lt':'now-1d'}}}"},
        {"at < '2024-01-31T10:00-05:00'", "{'range':{'at':{'lt':'2024-01-31T10:00-05:00'}}}"},
        {"a:{b:{c:007}}", "{'nested':{'path':'a','query':{'nested':{'path':'a.b','query':"
                          "{'match':{'a.b.c':'007'}}}}}}"},
        {"a:1 or b:2 and c:3",
         "{'bool':{'should':[{'match':{'a':'1'}},{'bool':{'filter':[{'match':{'b':'2'}},"
         "{'match':{'c':'3'}}]}}],'minimum_should_match':1}}"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        DR_AUTO(json) json_t *expected = dr_json_form(rows[i][1]);
        assert_read(rows[i][0], expected);
    }
}

static void test_plain_lucene_goes_to_the_server_unchanged(void **state)
{
    static const char *const texts[] = {"a:1",
                                        "a:1 AND NOT b:(x OR 'y z')",
                                        "a:1 -b:2",
                                        "+a:1 +b:x?",
                                        "a:1 && b:/x y/",
                                        "n:{1 TO 5]",
                                        "n:(>=1 AND <5) OR (NOT a:*)",
                                        "NOT a:1",
                                        "_exists_:a",
                                        "a : 1 OR b : 2",
                                        "a:'x and y' AND b:c\\:d"};
    for (size_t i = 0; i < COUNT(texts); i++) {
        DR_AUTO(json) json_t *text = with_quotes(texts[i]);
        DR_AUTO(json) json_t *expected = dr_json_form("{'query_string':{'query':%j}}", text);
        assert_read(texts[i], expected);
    }
}

static void test_what_narrows_a_request_is_never_dropped(void **state)
{
    static const char *const rows[][2] = {
        {WITH("'max_docs':5"), "max_docs"},
        {WITH("'terminate_after':5"), "terminate_after"},
        {WITH("'from':5"), "from"},
        {WITH("'min_score':1"), "min_score"},
        {WITH("'slice':{}"), "slice"},
        {WITH("'collapse':{}"), "collapse"},
        {WITH("'search_after':[1]"), "search_after"},
        {WITH("'knn':{}"), "knn"},
        {WITH("'pit':{}"), "pit"},
        {WITH("'script':{}"), "script"},
        {WITH("'runtime_mappings':{'a':{}}"), "runtime_mappings"},
        {WITH("'postfilter':{}"), "postfilter"},
        {WITH("'post_filter':[]"), "one clause"},
        {"{'term':{'a':1},'query':{'match_all':{}}}", "term"},
        {"{'size':5}", "no query"},
        {"GET users/_search", "no query"},
        {"POST users/_delete_by_query\n" WITH("'size':5"), "size"},
        {"POST users/_delete_by_query?size=5\n" BODY, "size"},
        {"POST users/_delete_by_query?pretty&routing=1\n" BODY, "routing"},
        {"GET users/_search?preference=_shards:0\n" BODY, "preference"},
        {"GET users/_search?q=a:1&default_operator=AND", "default_operator"},
        {"GET users/_search?pretty=true;routing=1\n" BODY, "pretty"},
        {"GET users/_search?q=a:1&q=a:2", "twice"},
        {"GET users/_search?q=a:1\n" BODY, "q="},
        {"GET users/_search?q=a:1 and b:2", "AND"},
        {"GET users-old/_search\n" BODY, "users-old"},
        {"GET users/type/_search\n" BODY, "type/_search"},
        {"POST users/_update_by_query\n" BODY, "_update_by_query"},
        {"DELETE users", "DELETE"},
        {"GET users/_search\n" BODY "\n\nGET users/_count", "several"},
        {"GET users/_search\n{'query':{'term':{'a':'${a}'}}}", "variable"},
        {"curl h/users/_search -d '$BODY'", "shell"},
        {"curl -G h/users/_search -d q=a:1", "options"},
        {"curl -u ann:secret h/users/_search", "login"},
        {"curl -H 'Authorization: secret' h/users/_search", "login"},
        {"curl https://ann:secret@h/users/_search", "login"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_refused(rows[i][0], rows[i][1]);
    }
}

static void test_ambiguous_and_malformed_texts_are_refused(void **state)
{
    static const char *const rows[][2] = {{"{'term':{'a':1}", "JSON"},
                                          {"{term: {a: 1}}", "JSON"},
                                          {"'term': {'a': 1}", "JSON"},
                                          {"{\u201cterm\u201d: {}}", "JSON"},
                                          {"{'term':{'a':1,'a':2}}", "JSON"},
                                          {TERM " /* why", "JSON"},
                                          {" # why", "empty"},
                                          {"acme", "every field"},
                                          {"a:two words", "every field"},
                                          {"a:1 and acme", "every field"},
                                          {"a:1 b:2", "AND or OR"},
                                          {"a:(1 2)", "AND or OR"},
                                          {"a:1 +b:2", "AND or OR"},
                                          {"a:1 b:2 AND c:3", "AND or OR"},
                                          {"a:1 OR b:2 c:3", "AND or OR"},
                                          {"a:1 AND b:2 OR c:3", "parentheses"},
                                          {"a : 1 OR NOT b : 2", "OR (NOT b)"},
                                          {"a:1 AND - b:2", "FIELD:VALUE"},
                                          {"a:1 AND", "FIELD:VALUE"},
                                          {"a:1) OR (b:2", "parenthesis"},
                                          {"a:/tmp/", "query_string"},
                                          {"a:x?y", "query_string"},
                                          {"a:x~1", "query_string"},
                                          {"n:(-1)", "query_string"},
                                          {"a:'C:\\temp'", "query_string"},
                                          {"at:10:30", "double quotes"},
                                          {"a:'x", "not closed"},
                                          {"not a:\u201cx\u201d", "retype"},
                                          {"not a:`x`", "retype"},
                                          {"a:1\u00a0AND\u00a0b:2", "retype"},
                                          {"a : two words", "double quotes"},
                                          {"a : 1 b : 2", "between"},
                                          {"a: not x", "not status"},
                                          {"a* : 1", "wildcards"},
                                          {"*:x", "wildcards"},
                                          {"a:1 and -b:2", "capitals"},
                                          {"a:1 and n:[1 TO 5]", "capitals"},
                                          {"not a:null", "FIELD: *"},
                                          {"at < 2024-01-31", "zone"},
                                          {"at : '2024-01-31T10:00:00'", "zone"},
                                          {"at < now-1d/d", "zone"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_refused(rows[i][0], rows[i][1]);
    }
}

static void assert_too_deep(const char *opening, const char *closing, int depth, const char *word)
{
    DR_AUTO(str) struct dr_str text = {};
    for (int i = 0; i < depth; i++) {
        dr_str_add(&text, opening);
    }
    dr_str_add(&text, "a:1");
    for (int i = 0; i < depth; i++) {
        dr_str_add(&text, closing);
    }
    assert_refused(text.data, word);
}

static void test_depth_and_size_are_limited(void **state)
{
    assert_too_deep("(", ")", 30000, "deeply");
    assert_too_deep("not (", ")", 10000, "deeply");
    assert_too_deep("a:{", "}", 10000, "deeply");
    assert_too_deep("a:1 or b:1 and not (", ")", 4, "deeply");
    assert_too_deep("{'a':", "}", 10000, "JSON");
    assert_too_deep("a:1 OR ", "", 10000, "longer");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_request_gives_its_query),
        cmocka_unit_test(test_texts_are_translated),
        cmocka_unit_test(test_plain_lucene_goes_to_the_server_unchanged),
        cmocka_unit_test(test_what_narrows_a_request_is_never_dropped),
        cmocka_unit_test(test_ambiguous_and_malformed_texts_are_refused),
        cmocka_unit_test(test_depth_and_size_are_limited)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
