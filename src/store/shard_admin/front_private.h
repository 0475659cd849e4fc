/* SPDX-License-Identifier: Apache-2.0 */
/* The two kinds of front. */
#ifndef DR_STORE_SHARD_ADMIN_FRONT_PRIVATE_H
#define DR_STORE_SHARD_ADMIN_FRONT_PRIVATE_H

#include "base/url.h"
#include "store/shard_script.h"
#include "store/sqldb_url.h"

struct adm_layout {
    const json_t *tables, *servers; /* the names for each shard */
};

/* What differs between the fronts of two engines. */
struct adm_front {
    const char *has_numbering; /* a query on {shard} that gives a row if it numbers its rows */
    const char *list_servers;  /* a query for the names of all servers */
    const char *drop;          /* drops the front {shard} */
    void (*prepare)(struct adm_script *x);
    /* `url` has only the first of the node's `hosts`. */
    void (*add_server)(struct adm_script *x, const char *name, const struct dr_sqldb_url *url,
                       struct dr_url_part hosts);
    /* Gives the servers with this prefix the options of this version. May be NULL. */
    void (*tune_servers)(struct adm_script *x, const char *prefix);
    void (*set_password)(struct adm_script *x, const char *server, const char *password);
    void (*ask_server)(struct adm_script *x, const char *server); /* fails if it does not answer */
    void (*drop_server)(struct adm_script *x, const char *server);
    void (*make)(struct adm_script *x, struct adm_script *model, struct adm_layout layout);
    /* The server ends the lock if it hears nothing from drover for `silence_ms`. */
    void (*lock)(struct adm_script *x, uint32_t wait_ms, uint32_t silence_ms);
    void (*unlock)(struct adm_script *x);
    void (*point)(struct adm_script *x, struct adm_layout layout);
};
extern const struct adm_front adm_front_postgres, adm_front_spider;

/* The statements that give another table of this name the grants that x->id->name has. */
const json_t *adm_grants(struct adm_script *x);
/* The URL with only this host, and with `option` unless that is "". Release it with dr_free. */
char *adm_url_at(const char *url, struct dr_url_part host, const char *option);

/* front_name.c: the same for every password. */
unsigned long long adm_hash_of_url(const char *url);

#endif
