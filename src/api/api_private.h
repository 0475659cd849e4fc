/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of the API. A struct dr_call belongs to its connection's thread. struct dr_api is
 * shared; after the start, only its atomic and locked fields change. */
#pragma once

#include <microhttpd.h>
#include <pthread.h>
#include <stdatomic.h>

#include "api/api.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/str.h"
#include "engine/history/history.h"
#include "engine/kind.h"
#include "engine/option.h"
#include "engine/queue/queue.h"
#include "management/step_map.h"
#include "obs/timeline.h"

#define API_PAGE_HEADER "Drover-Page"
#define API_HTML "text/html; charset=utf-8"

constexpr size_t API_PATH_BYTES = 256;
constexpr size_t API_TEXT_BYTES = 512;
constexpr size_t API_FIELD_BYTES = 128;

/* --- tokens.c ------------------------------------------------------------------------------------
 */
struct dr_tokens;
/* DR_INPUT names the line, DR_REFUSED says that others may read or change the file. */
DR_MUST enum dr_code dr_tokens_load(const char *path, struct dr_tokens **out, struct dr_err *err);
/* One token with every role, named "owner". */
struct dr_tokens *dr_tokens_of_owner(const char *token);
/* Leaves *t as it is on a failure. */
DR_MUST enum dr_code dr_tokens_reload(struct dr_tokens *t, const char *path, struct dr_err *err);
void dr_tokens_destroy(struct dr_tokens *t); /* accepts NULL */
struct dr_grant {
    enum dr_api_role role;    /* up to DR_ROLE_ADMIN */
    bool has_rows, has_holds; /* DR_ROLE_ROWS, DR_ROLE_HOLDS */
};
/* Whether a token below admin may name a store. Accepts NULL. */
bool dr_tokens_have_senders(const struct dr_tokens *t);
/* Roles and name of a token, DR_ROLE_NONE for none. Takes the same time whatever the token is. */
struct dr_grant dr_tokens_find(const struct dr_tokens *t, const char *token, char *name,
                               size_t name_bytes);
/* Compares two tokens in constant time. */
bool dr_token_is(const char *expected, const char *given);
const char *dr_role_name(enum dr_api_role role);

/* --- literals.c --- */
/* Before the handler runs. dr_literals_record(0) ends it. */
void dr_call_record_literals(const struct dr_call *c);
/* Replaces c->reply with one that lacks what was recorded. */
void dr_call_hide_literals(struct dr_call *c);

/* --- listen.c ------------------------------------------------------------------------------------
 */
/* DR_INPUT when `where`, the value of `option`, is not an address. DR_REFUSED if a network would
 * reach an anonymous daemon there, or see its tokens. */
DR_MUST enum dr_code dr_listen_check(const struct dr_serve *s, const char *option,
                                     const char *where, struct dr_err *err);
/* Checks s->listen, and opens a socket there. */
DR_MUST enum dr_code dr_listen_open(const struct dr_serve *s, int *fd_out, uint16_t *port_out,
                                    struct dr_err *err);

/* --- hosts.c -------------------------------------------------------------------------------------
 */
#define API_FOREIGN_HOST                                                                           \
    "an anonymous daemon answers only for its own host names; use localhost, or add the "          \
    "name with drover serve --allow-host NAME or to \"allowed_hosts\" in the configuration"

struct dr_call;
/* Whether requests for "host[:port]" are served. With tokens, all are. */
bool dr_api_answers_for(const struct dr_api *api, const char *text, size_t bytes);
/* True if any Host header, or the request's target, names a host that is not served. A request
 * that names no host (HTTP/1.0) does not come from a browser, and passes. */
bool dr_call_is_for_foreign_host(const struct dr_call *c, const char *target);

/* --- the shared part -----------------------------------------------------------------------------
 */
struct dr_ready { /* the cached result of the last readiness check */
    pthread_mutex_t mutex;
    dr_mono_ms at; /* 0: never looked */
    bool is_ready;
    char why[DR_REASON_BYTES]; /* why it is not ready */
};

struct dr_grpc; /* grpc_server.c */

struct dr_api {
    const struct dr_serve *serve;
    struct dr_metrics *metrics;
    struct dr_tokens *tokens; /* NULL: no authentication */
    struct MHD_Daemon *daemon;
    uint16_t port;
    dr_wall_ms started_at;
    atomic_uint plans;          /* surveys in progress */
    atomic_uint reads, exports; /* of archives, in progress */
    atomic_uint listings;       /* of a store's tables, in progress */
    atomic_size_t large_bytes;  /* of the large bodies being received or worked on */
    struct dr_grpc *grpc;       /* NULL: none */
    struct dr_timeline *timeline;
    struct dr_step_maps *maps;
    atomic_uint streams; /* open event streams */
    atomic_uint connections;
    atomic_bool is_stopping;
    struct dr_ready ready;
    pthread_mutex_t keys;
    struct dr_call *key_holders; /* the calls with a held_key; under `keys` */
    pthread_mutex_t scrape;      /* gauges are set and printed by one request at a time */
    struct {                     /* the queue's rollbacks that are already counted */
        uint64_t begun, failed;
        dr_wall_ms ended_at;      /* those that ended until then are in the histogram */
    } counted;                    /* under `scrape` */
    struct dr_str policy_metrics; /* as last read; under `scrape` */
};

/* --- one request ---------------------------------------------------------------------------------
 */
struct dr_route;

struct dr_call {
    struct dr_api *api;
    struct MHD_Connection *connection;
    char method[16];
    char path[API_PATH_BYTES]; /* raw and truncated, for the log */
    const struct dr_route *route;
    char *param;     /* decoded {id}; NULL when the route has none */
    char *param2;    /* the second one */
    bool is_catalog; /* the path is one of the catalog's, whatever the method */
    /* About point ids above 2^63-1: a client that sends them as strings gets strings back. */
    bool has_sent_string_ids, wants_numeric_ids;
    bool is_page_read; /* an open page asks all day, which must not fill the log */
    int64_t op_id;
    enum dr_api_role role;
    bool has_rows, has_holds; /* DR_ROLE_ROWS, DR_ROLE_HOLDS */
    bool is_http_1_0;
    bool is_head;         /* answered like GET; the library leaves out the body */
    const char *held_key; /* see dr_api_hold_key */
    struct dr_call *next_key_holder;
    bool has_turn;           /* a command has called dr_api_begin_plan */
    char who[DR_NAME_BYTES]; /* "api:NAME" */
    struct dr_str body;
    size_t discarded;
    size_t large_bytes; /* counted in the shared part */
    bool is_crowded;    /* the limit for all large bodies is exceeded */
    json_t *json;       /* the parsed body; NULL: none came */
    int64_t begin_us;
    dr_mono_ms body_until;
    enum dr_error_source error_source;
    /* the answer */
    unsigned status;
    json_t *reply;
    json_t *refusals;         /* for the error of a refused job, or NULL */
    const char *content_type; /* of `text` or `stream`; NULL: `reply` is sent */
    struct dr_str text;
    struct MHD_Response *stream;
    const char *policy; /* Content-Security-Policy, or NULL */
    char location[64];
    bool is_answered;
};

struct dr_route {
    struct dr_api_route_info info;
    /* Fills status and reply, or fails and sets the error's source. */
    enum dr_code (*run)(struct dr_call *c, struct dr_err *err);
    size_t body_bytes_max; /* 0: DR_API_BODY_BYTES_MAX */
    enum { BODY_NONE, BODY_MAY, BODY_MUST } body;
    bool is_catalog; /* uses Qdrant's envelope, and ignores unknown parameters and a trailing slash
                      */
    bool is_peer;    /* for other peers only, by the peer token */
};

/* For the checks of management/access. */
#define DR_API_CALLER(c)                                                                           \
    (&(struct dr_command_call){.serve = (c)->api->serve, .call = (c), .need = dr_call_need})

/* Plans and dry runs are the only heavy requests, so only a few run at a time; DR_BUSY otherwise.
 */
DR_MUST enum dr_code dr_api_begin_plan(struct dr_api *api, struct dr_err *err);
void dr_api_end_plan(struct dr_api *api);

/* The route that a kind describes. Its handler finds the kind through c->route. */
struct dr_kind_route {
    struct dr_route route; /* first */
    const struct dr_kind *kind;
};

/* routes.c: find by path; *allow_out gets the methods the path knows ("GET, HEAD"), "" when none
 * does. The parameters are decoded into c->param and c->param2. */
const struct dr_route *dr_route_find(struct dr_call *c, const char *path, char *allow_out,
                                     size_t allow_bytes);

/* The method by which the call is routed: GET for HEAD. */
const char *dr_call_method(const struct dr_call *c);

/* Whether a reload has taken away a role that the call had at its start. */
bool dr_call_is_revoked(const struct dr_call *c);

struct api_page_file {
    const char *path, *type;
    const unsigned char *text; /* NULL: the list of stores, which is written for each request */
};
/* page_files.c: NULL if the page has no such file. */
const struct api_page_file *api_find_page_file(const char *path);

/* page.c: if the request is for a file of the web page, fills the answer. These need no token. */
bool dr_page_answer(struct dr_call *c, const char *path);
/* Why a browser's request is refused; NULL for our own page and for other clients. */
const char *dr_page_refusal(const struct dr_call *c);

/* form.c: `name` may be NULL. *out is the caller's, also on failure. */
DR_MUST enum dr_code dr_api_job_of_form(const char *kind_name, const json_t *name,
                                        const json_t *options, json_t **out, struct dr_err *err);

/* For `options` that dr_api_job_of_form has taken, or NULL. */
struct dr_warnings;
void dr_api_add_unit_warnings(const char *kind_name, const json_t *options,
                              struct dr_warnings *list);
/* Adds the COLUMN=VALUE words of a body's "match" to `filter`. `selection` is the object that must
 * then have neither "filter" nor "keys". */
DR_MUST enum dr_code dr_api_read_match(const json_t *match, const json_t *selection, json_t *filter,
                                       struct dr_err *err);

/* jobs.c: DR_DENIED unless the caller has the roles for submitting the operation's job. */
DR_MUST enum dr_code dr_api_may_approve(struct dr_call *c, const struct dr_op *op,
                                        struct dr_err *err);

/* The same for planning a parsed job, which it also audits if it reveals rows. */
DR_MUST enum dr_code dr_api_may_plan(struct dr_call *c, const struct dr_prepared *p,
                                     struct dr_err *err);
/* Answers as POST /operations would for this job. */
DR_MUST enum dr_code dr_api_submit_job(struct dr_call *c, json_t *job, struct dr_err *err);

/* idempotency.c: the header Idempotency-Key, or NULL. */
DR_MUST enum dr_code dr_api_read_key(const struct dr_call *c, const char **key_out,
                                     struct dr_err *err);
/* Blocks until no other request plans under the call's key, on any daemon. DR_BUSY if the client
 * hangs up or the daemon stops first. The server releases the key when the handler returns. */
DR_MUST enum dr_code dr_api_hold_key(struct dr_call *c, struct dr_err *err);
void dr_api_release_key(struct dr_call *c);

/* ops.c: stores the desired state, and answers 202 with the operation. `rollback` has the details
 * of a DR_DESIRED_ROLLBACK, or is NULL. */
struct dr_rollback;
DR_MUST enum dr_code dr_api_set_desired_state(struct dr_call *c,
                                              enum dr_desired_state desired_state,
                                              const struct dr_rollback *rollback,
                                              const char *reason, struct dr_err *err);
DR_MUST enum dr_code dr_api_stop_now(struct dr_call *c, const char *reason, struct dr_err *err);

/* archives.c: records that rows are about to be sent; if this fails, they must not be. Replaces
 * control characters in `line`. `op_id` may be 0. Durable. */
DR_MUST enum dr_code dr_api_audit(struct dr_call *c, int64_t op_id, char *line, struct dr_err *err);

/* op_details.c: a QUESTION before a start, as clients get it. NULL on a failure. */
json_t *dr_api_start_question(const json_t *question);
/* Reads the query's "format"; and sends c->text as a page that can do nothing. */
DR_MUST enum dr_code dr_call_wants_html(const struct dr_call *c, bool *is_html_out,
                                        struct dr_err *err);
void dr_call_answer_html(struct dr_call *c);

/* reply.c */
/* HTTP status of a failure. */
unsigned dr_api_status_of(enum dr_code code, enum dr_error_source error_source);
/* The answer to a failure: status, JSON with a code, the message and the field it names. */
void dr_call_fail(struct dr_call *c, unsigned status, const char *code, const char *message);
void dr_call_fail_err(struct dr_call *c, enum dr_code code, const struct dr_err *err);
/* Sends the call's response. */
enum MHD_Result dr_call_send(struct dr_call *c, const char *header, const char *value);

/* DR_INPUT when the query's number is wrong. */
DR_MUST enum dr_code dr_call_query_i64(const struct dr_call *c, const char *key, int64_t min,
                                       int64_t max, int64_t *out, struct dr_err *err);
const char *dr_call_query(const struct dr_call *c, const char *key);
const char *dr_call_header(const struct dr_call *c, const char *key);
/* DR_DENIED unless the caller has `role`. `what` names the action in the message. */
DR_MUST enum dr_code dr_call_need(const struct dr_call *c, enum dr_api_role role, const char *what,
                                  struct dr_err *err);

/* --- the catalog's routes: catalog_*.c -----------------------------------------------------------
 */
/* The n-th one; NULL after the last. */
const struct dr_route *dr_rest_route_at(uint32_t n);
/* {"status": {"error": text}, "time": seconds} with this HTTP status. */
void dr_rest_fail(struct dr_call *c, unsigned status, const char *text);
/* The same for what fails before a handler runs; puts the text's class in front of it. */
void dr_rest_fail_early(struct dr_call *c, unsigned status, const char *code, const char *message,
                        const struct dr_err_place *place);
/* The envelope as text, its time to the microsecond (the key is taken out of `reply`); NULL if a
 * text is not UTF-8. */
char *dr_rest_text(json_t *reply, bool has_numeric_ids);
/* Writes the point ids above 2^63-1 in JSON text as strings or as numbers. True: one was a string.
 */
bool dr_rest_respell_ids(struct dr_str *text, bool as_strings);
/* Answers 404 in both error formats, so that every client shows the message. */
void dr_rest_fail_absent(struct dr_call *c);

/* --- gRPC: grpc_*.c, or grpc_none.c in a build without it ----------------------------------------
 */
/* Listen at serve->grpc_listen and answer in threads of its own. */
DR_MUST enum dr_code dr_grpc_start(struct dr_api *api, struct dr_grpc **out, struct dr_err *err);
uint16_t dr_grpc_port(const struct dr_grpc *g); /* 0 for NULL */
void dr_grpc_stop(struct dr_grpc *g);           /* accepts NULL */

/* monitor.c */
void dr_api_count_request(const struct dr_call *c);
/* Note how long a durable call took; returns rc. */
void dr_api_count_commit(struct dr_api *api, int64_t begin_us);

/* the handlers */
#define DR_API_HANDLER(name) enum dr_code name(struct dr_call *c, struct dr_err *err)
DR_API_HANDLER(dr_api_submit);
DR_API_HANDLER(dr_api_submit_form);
DR_API_HANDLER(dr_api_kinds);
DR_API_HANDLER(dr_api_stores);
DR_API_HANDLER(dr_api_store_tables);
DR_API_HANDLER(dr_api_legal_holds);
DR_API_HANDLER(dr_api_add_legal_hold);
DR_API_HANDLER(dr_api_release_legal_hold);
DR_API_HANDLER(dr_api_daemons);
DR_API_HANDLER(dr_api_command);
DR_API_HANDLER(dr_api_plan);
DR_API_HANDLER(dr_api_session);
DR_API_HANDLER(dr_api_events);
DR_API_HANDLER(dr_api_op_plan);
DR_API_HANDLER(dr_api_op_question);
DR_API_HANDLER(dr_api_op_map);
DR_API_HANDLER(dr_api_op_certificate);
DR_API_HANDLER(dr_api_op_conflicts);
DR_API_HANDLER(dr_api_archive);
DR_API_HANDLER(dr_api_archive_rows);
DR_API_HANDLER(dr_api_archive_export);
DR_API_HANDLER(dr_api_archives_find);
DR_API_HANDLER(dr_api_archives_import);
DR_API_HANDLER(dr_api_retry);
DR_API_HANDLER(dr_api_policies);
DR_API_HANDLER(dr_api_policy_runs);
DR_API_HANDLER(dr_api_policy_days);
DR_API_HANDLER(dr_api_policy_report);
DR_API_HANDLER(dr_api_policy_steer);
DR_API_HANDLER(dr_api_erasures);
DR_API_HANDLER(dr_api_erasures_find);
DR_API_HANDLER(dr_api_erasure);
DR_API_HANDLER(dr_api_erasure_tasks);
DR_API_HANDLER(dr_api_erasure_confirm);
DR_API_HANDLER(dr_api_erasure_settle);
DR_API_HANDLER(dr_api_erasure_submit);
DR_API_HANDLER(dr_api_list);
DR_API_HANDLER(dr_api_get);
DR_API_HANDLER(dr_api_steps);
DR_API_HANDLER(dr_api_explain);
DR_API_HANDLER(dr_api_pause);
DR_API_HANDLER(dr_api_resume);
DR_API_HANDLER(dr_api_stop_op);
DR_API_HANDLER(dr_api_rollback);
DR_API_HANDLER(dr_api_tune);
DR_API_HANDLER(dr_api_healthz);
DR_API_HANDLER(dr_api_readyz);
DR_API_HANDLER(dr_api_metrics);
DR_API_HANDLER(dr_api_health);
DR_API_HANDLER(dr_api_recover);
DR_API_HANDLER(dr_api_cleanup);
DR_API_HANDLER(dr_api_alerts);
DR_API_HANDLER(dr_api_test_alerts);
DR_API_HANDLER(dr_api_rollbacks);
DR_API_HANDLER(dr_api_op_rollbacks);
#undef DR_API_HANDLER

/* --- history.c --- */
struct dr_api_filter { /* zeroed it is empty */
    struct dr_op_filter filter;
    json_t *texts; /* that the filter borrows, and the audit's "by" */
};
/* Reads the filter of operations from the query. An empty value is left out. Release *out in any
 * case. */
DR_MUST enum dr_code dr_api_filter_read(const struct dr_call *c, struct dr_api_filter *out,
                                        struct dr_err *err);
void dr_api_filter_fini(struct dr_api_filter *f);
#define dr_auto_api_filter dr_api_filter_fini
enum dr_code dr_api_history(struct dr_call *c, struct dr_err *err);

/* --- audit.c --- */
enum dr_code dr_api_audit_log(struct dr_call *c, struct dr_err *err);
