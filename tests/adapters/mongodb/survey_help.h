/* SPDX-License-Identifier: Apache-2.0 */
/* Handles on the cluster and surveys of it, for tests of metadata. */
#pragma once

#include "adapters/mongodb/cluster_help.h"
#include "base/json.h"
#include "store/store.h"
#include "support/statements.h"

static struct dr_store *store;
static struct mongodb_store *impl; /* a second handle, to look behind the table of functions */
static struct dr_survey *survey;
static json_t *extra;
static struct dr_err err;

static DR_UNUSED void must(enum dr_code rc)
{
    if (rc != DR_OK) {
        fail_msg("%s: %s", dr_code_name(rc), err.msg);
    }
}

static DR_UNUSED void close_store(void)
{
    dr_store_close(store);
    dr_store_mongodb_ops()->close(impl);
    store = nullptr;
    impl = nullptr;
}

static DR_UNUSED void open_store(const char *uri, const char *options)
{
    char url[512];
    void *opened = nullptr;
    (void)snprintf(url, sizeof url, "%s%s", uri, options);
    close_store();
    must(dr_store_open(url, &store, &err));
    must(dr_store_mongodb_ops()->open(url, &opened, &err));
    impl = opened;
}

/* The database "t" is empty, and its primary shard is "a". */
static DR_UNUSED void start(void)
{
    reset_cluster("t");
    open_store(server.uri, "?drover.rebalanceCheck=7");
}

static DR_UNUSED void start_with_proxy(void)
{
    reset_cluster("t");
    open_store(server.proxy_uri, "?drover.rebalanceCheck=7");
}

/* Forgets the proxy's other rules. */
static DR_UNUSED void reopen_as(const char *version, int wire)
{
    clear_proxy();
    pretend_version(version, wire);
    open_store(server.proxy_uri, "?drover.rebalanceCheck=7");
}

/* From here on the store sees MongoDB 4.0, and the present chunks of `ns` as 4.0 stores them. */
static DR_UNUSED void reopen_as_4_0(const char *ns)
{
    copy_as_old_metadata(ns);
    pretend_version("4.0.3", 7);
    open_store(server.proxy_uri, "?drover.configDb=" OLD_CONFIG);
}

static DR_UNUSED void forget_survey(void)
{
    dr_survey_destroy(survey);
    json_decref(extra);
    survey = nullptr;
    extra = nullptr;
}

static DR_UNUSED int stop(void **state)
{
    (void)state;
    forget_survey();
    close_store();
    return 0;
}

/* Survey by the text of a mongodb.drop job; ' stands for ". */
static DR_UNUSED void look(const char *job)
{
    forget_survey();
    must(dr_store_survey_spec(store, quote("%s", job), &survey, &err));
    extra = json_loads(survey->extra, 0, nullptr);
    assert_non_null(extra);
}

static DR_UNUSED const struct dr_collection *collection(const char *name)
{
    for (uint32_t i = 0; i < survey->collection_count; i++) {
        if (strcmp(survey->collection[i].name, name) == 0) {
            return &survey->collection[i];
        }
    }
    fail_msg("the survey has no %s", name);
    return nullptr;
}

static DR_UNUSED const json_t *extra_of(const char *name)
{
    const json_t *one = json_object_get(json_object_get(extra, "collections"), name);
    assert_non_null(one);
    return one;
}

static DR_UNUSED const char *extra_text(const char *name, const char *key)
{
    return json_string_value(json_object_get(extra_of(name), key));
}

static DR_UNUSED const char *filter_text(const char *name, const char *key)
{
    return json_string_value(json_object_get(json_object_get(extra_of(name), "filter"), key));
}

static DR_UNUSED uint64_t epoch_of(const char *name)
{
    uint64_t epoch = 0;
    must(dr_store_epoch(store, name, &epoch, &err));
    assert_true(epoch > 0 && epoch <= INT64_MAX);
    return epoch;
}

/* Shards a filled or empty collection by `key`, which is JSON. */
static DR_UNUSED void shard_collection(const char *database, const char *name, const char *key)
{
    tell(database, "{'createIndexes': '%s', 'indexes': [{'key': %s, 'name': 'shard_key'}]}", name,
         key);
    tell("admin", "{'shardCollection': '%s.%s', 'key': %s}", database, name, key);
}

/* t.r: range-sharded by k, 100 documents k = 0..99, split at 30 and 60, all on a. */
static DR_UNUSED void make_ranged(void)
{
    shard_collection("t", "r", "{'k': 1}");
    fill("t.r", 0, 100, "{'k': '$n', 's': {'$mod': 10}, 'rare': '$n'}");
    tell("admin", "{'split': 't.r', 'middle': {'k': 30}}");
    tell("admin", "{'split': 't.r', 'middle': {'k': 60}}");
}

/* The same, with the last chunk on b. */
static DR_UNUSED void make_spread(void)
{
    make_ranged();
    move_chunk("t.r", "'find': {'k': 99}", "b");
}

static DR_UNUSED void command(const char *text, enum dr_code expected)
{
    enum dr_code rc = run_statements(store, "mongodb", "a", quote("%s", text), &err);
    if (rc != expected) {
        fail_msg("%s: %s %s", text, dr_code_name(rc), rc == DR_OK ? "" : err.msg);
    }
}

#define T(f) cmocka_unit_test_teardown(f, stop)
