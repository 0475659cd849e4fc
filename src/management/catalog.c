/* SPDX-License-Identifier: Apache-2.0 */
/* The records of sharded tables, read from and changed through a peer. Any thread. */
#include "management/catalog.h"

#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "base/build.h"
#include "base/json_build.h"

#ifdef DROVER_RAFT

/* --- a running peer --- */

static enum dr_code read_table(void *arg, const char *table, json_t **out, struct dr_err *err)
{
    DR_AUTO(catalog) struct dr_catalog *cat = nullptr;
    *out = nullptr;
    DR_TRY(dr_cluster_read(arg, nullptr, &cat, err));
    const struct dr_table_info *t = dr_table_set_find(dr_catalog_section(cat), table);
    if (t == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "there is no sharded table `%.64s`", table);
    }
    *out = dr_table_to_json(t, true);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code list_tables(void *arg, json_t **out, struct dr_err *err)
{
    DR_AUTO(catalog) struct dr_catalog *cat = nullptr;
    *out = nullptr;
    DR_TRY(dr_cluster_read(arg, nullptr, &cat, err));
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < dr_table_set_count(dr_catalog_section(cat)); i++) {
        dr_json_push(&list, dr_table_to_json(dr_table_set_at(dr_catalog_section(cat), i), true));
    }
    *out = list;
    return list == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code change_table(void *arg, const json_t *entry, struct dr_err *err)
{
    DR_AUTO(catalog) struct dr_catalog *cat = nullptr;
    DR_AUTO(json) json_t *sealed = json_deep_copy(entry);
    DR_TRY(dr_cluster_read(arg, nullptr, &cat, err));
    DR_TRY(dr_table_seal_entry(dr_catalog_section(cat), sealed, err));
    return dr_cluster_change_section(arg, sealed, err);
}

void dr_cluster_port(struct dr_cluster *c, struct dr_catalog_port *out)
{
    *out = (struct dr_catalog_port){
        .arg = c, .read = read_table, .list = list_tables, .change = change_table};
}

/* --- the REST calls --- */

enum question { ASK_SUMMARY, ASK_RECORD, ASK_ROWS };

static void answer(struct dr_cluster *c, const struct dr_cluster_caller *who,
                   enum question question, const char *name, const json_t *body,
                   struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct dr_catalog *cat = nullptr;
    json_t *result = nullptr;
    memset(reply, 0, sizeof *reply);
    enum dr_code rc = dr_cluster_read(c, who, &cat, &err);
    if (rc == DR_OK && question == ASK_SUMMARY) {
        result = dr_table_set_summary(dr_catalog_section(cat));
    } else if (rc == DR_OK) {
        const struct dr_table_info *t = dr_table_set_find(dr_catalog_section(cat), name);
        if (t == nullptr) {
            rc = dr_fail(&err, DR_NOT_FOUND, "Table `%.64s` doesn't exist!", name);
        } else if (question == ASK_ROWS) {
            rc = dr_table_locate(t, json_object_get(body, "ids"), &result, &err);
        } else {
            result = dr_table_to_json(t, false);
        }
    }
    dr_catalog_unref(cat);
    if (rc == DR_OK) {
        dr_reply_give(reply, result);
    } else {
        dr_reply_err(reply, &err);
    }
}

void dr_cluster_list_tables(struct dr_cluster *c, const struct dr_cluster_caller *who,
                            const char *collection, const json_t *body,
                            struct dr_cluster_reply *reply)
{
    answer(c, who, ASK_SUMMARY, collection, body, reply);
}

void dr_cluster_get_table(struct dr_cluster *c, const struct dr_cluster_caller *who,
                          const char *collection, const json_t *body,
                          struct dr_cluster_reply *reply)
{
    answer(c, who, ASK_RECORD, collection, body, reply);
}

void dr_cluster_route_table(struct dr_cluster *c, const struct dr_cluster_caller *who,
                            const char *collection, const json_t *body,
                            struct dr_cluster_reply *reply)
{
    answer(c, who, ASK_ROWS, collection, body, reply);
}

/* --- a peer that starts when it is first asked; most commands never ask --- */

struct dr_port {
    char *data_dir;
    char *dir; /* DIR/cluster */
    struct dr_log *log;
    struct dr_catalog_port outer;
    pthread_mutex_t lock; /* guards what follows */
    struct dr_cluster *cluster;
    struct dr_catalog_port inner;
};

/* Reads the id of the peer that the folder belongs to; 0 for a new folder. */
static enum dr_code look_at_folder(const char *dir, uint64_t *id_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *peer = nullptr;
    DR_AUTO(free) char *path = dr_asprintf("%s/peer.json", dir);
    *id_out = 0;
    if (access(path, F_OK) != 0) {
        return DR_OK; /* or unreadable, which the peer reports when it starts */
    }
    DR_TRY(dr_json_load(path, &peer, err));
    json_int_t id = dr_json_get_integer(peer, "id");
    const char *raft = dr_json_get_text(peer, "raft");
    *id_out = id > 0 ? (uint64_t)id : 0;
    /* A peer without a listener stores this value in place of its address. */
    if (raft != nullptr && strcmp(raft, "embedded") != 0) {
        return dr_fail(
            err, DR_REFUSED,
            "the catalog in %s belongs to a peer of a cluster (%s): run drover serve and "
            "send the request there",
            dir, raft);
    }
    return DR_OK;
}

static enum dr_code start_peer(struct dr_port *p, struct dr_err *err)
{
    struct dr_cluster_config config = {
        .dir = p->dir, .is_bootstrap = true, .section = dr_tables_section(), .log = p->log};
    DR_TRY(look_at_folder(p->dir, &config.raft_id, err));
    DR_TRY(dr_cluster_start(&config, &p->cluster, err));
    dr_cluster_port(p->cluster, &p->inner);
    return DR_OK;
}

/* Returns the peer's port, starting the peer if needed. The next call retries a failed start. */
static enum dr_code take_inner(struct dr_port *p, struct dr_catalog_port *out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    (void)pthread_mutex_lock(&p->lock);
    if (p->cluster == nullptr) {
        rc = start_peer(p, err);
    }
    *out = p->inner;
    (void)pthread_mutex_unlock(&p->lock);
    return rc;
}

static enum dr_code read_lazily(void *arg, const char *table, json_t **out, struct dr_err *err)
{
    struct dr_catalog_port inner;
    *out = nullptr;
    DR_TRY(take_inner(arg, &inner, err));
    return inner.read(inner.arg, table, out, err);
}

static enum dr_code list_lazily(void *arg, json_t **out, struct dr_err *err)
{
    struct dr_catalog_port inner;
    *out = nullptr;
    DR_TRY(take_inner(arg, &inner, err));
    return inner.list(inner.arg, out, err);
}

static enum dr_code change_lazily(void *arg, const json_t *entry, struct dr_err *err)
{
    struct dr_catalog_port inner;
    DR_TRY(take_inner(arg, &inner, err));
    return inner.change(inner.arg, entry, err);
}

enum dr_code dr_port_create(const char *data_dir, struct dr_log *log, struct dr_port **out,
                            struct dr_err *err)
{
    *out = nullptr;
    struct dr_port *p = dr_calloc(1, sizeof *p);
    p->dir = dr_asprintf("%s/cluster", data_dir);
    p->log = log;
    p->data_dir = dr_strdup(data_dir);
    (void)pthread_mutex_init(&p->lock, nullptr);
    p->outer = (struct dr_catalog_port){.arg = p,
                                        .data_dir = p->data_dir,
                                        .read = read_lazily,
                                        .list = list_lazily,
                                        .change = change_lazily};
    *out = p;
    return DR_OK;
}

const struct dr_catalog_port *dr_port_catalog(struct dr_port *p)
{
    return &p->outer;
}

void dr_port_destroy(struct dr_port *p)
{
    if (p == nullptr) {
        return;
    }
    dr_cluster_stop(p->cluster);
    (void)pthread_mutex_destroy(&p->lock);
    dr_free(p->data_dir);
    dr_free(p->dir);
    dr_free(p);
}

#else /* this build has no peer, so dr_port_create only reports that */

enum dr_code dr_port_create(const char *data_dir, struct dr_log *log, struct dr_port **out,
                            struct dr_err *err)
{
    *out = nullptr;
    return dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("raft"));
}

void dr_cluster_port(struct dr_cluster *c, struct dr_catalog_port *out)
{
    *out = (struct dr_catalog_port){};
}

const struct dr_catalog_port *dr_port_catalog(struct dr_port *p)
{
    return nullptr;
}

void dr_port_destroy(struct dr_port *p)
{
}
#endif
