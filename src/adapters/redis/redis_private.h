/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this adapter share. A handle belongs to one thread at a time, like every store
 * handle; each node has one connection, opened when it is first needed. */
#pragma once

#include <hiredis/hiredis.h>

#include "adapters/redis/redis_store.h"
#include "base/str.h"
#include "base/suggest.h"
#include "data/age.h"
#include "store/key_selection.h"
#include "store/legal_hold.h"

constexpr int REDIS_NODES_MAX = 1000;
constexpr int REDIS_SLOTS = 16384;
constexpr int REDIS_DB_MAX = 1000000;
constexpr int64_t REDIS_CONNECT_MS = 2000;
constexpr int REDIS_COMMAND_MS = 5000;
constexpr int REDIS_HOPS_MAX = 8;     /* redirections of one command before it is called busy */
constexpr int REDIS_PIPE_CALLS = 512; /* commands sent before their replies are read */
constexpr int REDIS_KEYS_PER_COMMAND = 64; /* of a command that is not paced, as in a transaction */
constexpr int REDIS_WATCHED_MAX = 256; /* a server compares each new WATCH with all earlier ones */
constexpr size_t REDIS_RUN_ID_BYTES = 41;
constexpr int REDIS_TYPES_MAX = 8;
constexpr int REDIS_SENTINELS_MAX = 16;
constexpr int REDIS_PACES_MAX = 48;
constexpr size_t REDIS_HASH_BYTES = 17;
constexpr int64_t REDIS_EXPIRY_SLACK_MS = 1500;
constexpr size_t REDIS_BIG_BYTES = 256 * 1024;   /* a key of this size travels in pieces */
constexpr size_t REDIS_SAFE_BYTES = 1000 * 1000; /* a command that no server's limits refuse */

constexpr uint64_t REDIS_WATCH_STRAY = UINT64_MAX; /* something is WATCHed, but no whole read */
#define REDIS_THE_KEY "<key>"                      /* stands for the key in a list of words */
#define REDIS_WORDS(...) ((const char *const[]){__VA_ARGS__, nullptr})
/* Defines old(key), as age.c decides it. */
#define REDIS_LUA_OLD                                                                              \
    "local function old(k)\n"                                                                      \
    " local v = field == '' and redis.pcall('GETRANGE', k, 0, 40) or redis.pcall('HGET', k, "      \
    "field)\n"                                                                                     \
    " if type(v) ~= 'string' or #v > 40 then return false end\n"                                   \
    " for u in (v:find('^[1-9]%d*%.?%d*$') and forms or ''):gmatch('%d+') do\n"                    \
    "  if v + 0 >= first * u and v + 0 < cutoff * u then return true end\n"                        \
    " end\n"                                                                                       \
    " local y, m, d, rest = v:match('^(%d%d%d%d)%-(%d%d)%-(%d%d)(.*)$')\n"                         \
    " if not y or not forms:find('text') then return false end\n"                                  \
    " if m + 0 < 3 then y, m = y - 1, m + 12 end\n"                                                \
    " local f = math.floor\n"                                                                      \
    " local t = 365 * y + f(y / 4) - f(y / 100) + f(y / 400) + f((153 * m - 457) / 5) + d\n"       \
    " t = (t - 719469) * 86400\n"                                                                  \
    " if rest == '' then return t >= 86400 and t + 86400 <= clock + 0 end\n"                       \
    " local h, i, s, z = rest:match('^[T ](%d%d):(%d%d):(%d%d)%.?%d* ?(.*)$')\n"                   \
    " if not h then return false end\n"                                                            \
    " local sign, zh, zi = z:match('^([+-])(%d%d):?(%d?%d?)$')\n"                                  \
    " t = t + h * 3600 + i * 60 + s - (sign and (sign .. 60) * (zh * 60 + ('0' .. zi)) or 0)\n"    \
    " return t >= 86400 and t < (z == '' and clock or (sign or z == 'Z' or z == 'UTC') and "       \
    "cutoff\n"                                                                                     \
    "  or 0) + 0\n"                                                                                \
    "end\n"
/* Starts a script: defines fits(key) by the argument number `n`, a text of redis_conditions_text.
 * conditions.c explains shared values. Without the right to ask, every small number counts as one.
 */
#define REDIS_LUA_FITS(n)                                                                          \
    "local call, K, A = redis.call, KEYS, ARGV\n"                                                  \
    "local no_ttl, idle, size, types, forms, first, cutoff, clock, field =\n"                      \
    " A[" n "]:match('(%d) (%d+) (%d+) (%S*) (%S+) (%d+) (%d+) (%S+) (.*)')\n" REDIS_LUA_OLD       \
    "local function shared(k)\n"                                                                   \
    " local n = tonumber(redis.pcall('OBJECT', 'REFCOUNT', k))\n"                                  \
    " if n then return n > 65535 end\n"                                                            \
    " return (call('MGET', k)[1] or ''):find('^%d%d?%d?%d?$')\n"                                   \
    "end\n"                                                                                        \
    "local function fits(k)\n"                                                                     \
    " return (types == '' or types:find(',' .. call('TYPE', k).ok .. ',', 1, true))\n"             \
    "  and (no_ttl == '0' or call('PTTL', k) == -1)\n"                                             \
    "  and (idle == '0' or (call('OBJECT', 'IDLETIME', k) or -1) >= idle + 0\n"                    \
    "   and not shared(k))\n"                                                                      \
    "  and (size == '0' or (call('MEMORY', 'USAGE', k, 'SAMPLES', 64) or 0) > size + 0)\n"         \
    "  and (forms == '-' or old(k))\n"                                                             \
    "end\n"
#define REDIS_MARKED_SET "set_with_services_marked_for_deletion"

/* The options of the URL: texts, then numbers. */
enum redis_option {
    REDIS_CACERT,
    REDIS_CERT,
    REDIS_KEY,
    REDIS_SOCKET,
    REDIS_SNI,
    REDIS_SENTINEL,
    REDIS_SENTINEL_USER,
    REDIS_SENTINEL_PASSWORD,
    REDIS_PASSWORD_ENV,
    REDIS_SENTINEL_PASSWORD_ENV,
    REDIS_MAX_PING_MS,
    REDIS_MAX_LAG_BYTES,
    REDIS_WAIT_FOR_FORK,
    REDIS_BLOCK_US,
    REDIS_DB,
    REDIS_OPTION_COUNT,
};

/* How many keys one round trip of a command may carry. */
struct redis_pace {
    const char *command;
    size_t keys;
};

/* Who sends commands to a server. */
struct redis_traffic {
    uint64_t sent_bytes;   /* by this handle */
    uint64_t others_bytes; /* by anybody else, as of `read_at` */
    dr_mono_ms read_at;    /* 0: there is no reading to compare with */
    dr_mono_ms shared_until;
    int64_t ping_us;  /* the usual round trip of a PING; 0: not measured */
    uint64_t packets; /* since it was measured */
    bool is_paced;    /* the handle has worked on this server since `read_at` */
    bool is_alone;
};

/* What a restore knows about a server's memory; see room.c. */
struct redis_room {
    enum { REDIS_ROOM_UNKNOWN, REDIS_ROOM_UNLIMITED, REDIS_ROOM_LIMITED } kind;
    bool is_cache;    /* its policy gives up any key for a new one */
    bool may_evict;   /* keys that the application may still need */
    bool is_evicting; /* it has evicted keys since the reading before */
    uint64_t limit_bytes, used_bytes;
    uint64_t promised_bytes;      /* to the keys of a dry run */
    uint64_t keys, expiring_keys; /* of the database */
    uint64_t evicted_keys;
    dr_mono_ms read_at;
    dr_mono_ms short_until; /* memory was low just now, so do not wait again */
    uint32_t suspicion;     /* grows when writing does not add to the number of keys */
    int64_t written_keys;   /* DBSIZE after the last such write */
    dr_mono_ms written_at;
};

struct redis_node {
    char *name; /* "host:port", an IPv6 host in brackets; a socket's path; a Sentinel set's name */
    char *host;
    int port;
    redisContext *c;
    struct ssl_st *tls; /* NULL: plain */
    int64_t idle_us;    /* the shortest round trip seen */
    struct redis_traffic traffic;
    struct redis_room room;
    bool has_hung_up; /* the server closed the last connection */
    bool lacks_info;
    bool has_long_values;     /* its keys take much memory on average */
    bool has_no_expiries;     /* no key of the database expires, */
    uint64_t expiries_token;  /* as of this read */
    uint64_t watch_token;     /* the read whose keys are WATCHed on this very connection; 0: none */
    bool has_asked_no_touch;  /* on this connection */
    dr_mono_ms replica_since; /* when it was first found to be one; 0: it is a primary */
    bool is_replica;
    bool is_cluster;
    bool is_loading;
    bool is_proxy; /* twemproxy: hangs up on unknown commands; gets one key per command */
    bool is_valkey;
    char run_id[REDIS_RUN_ID_BYTES];
    char version[24];
};

/* A description, parsed once for all calls that carry the same text. */
struct redis_spec {
    char *text;
    struct dr_key_selection keys;
    bool is_spent; /* a census has changed it, so redis_spec_use parses the same text again */
    bool zero_values;
    bool overwrite;
    char planned_slots[REDIS_HASH_BYTES];   /* the slot table of the plan, or "" */
    char planned_servers[REDIS_HASH_BYTES]; /* redis_servers_hash of the plan, or "" */
    bool are_types_given; /* then types are looked at even where only names would do */
    char *log_path;       /* NULL: erased keys are not logged */
    bool no_ttl;
    uint64_t idle_s, larger_than; /* 0: no such condition */
    int64_t expiry_from_ms;       /* above 0: keys get an expiry instead of being erased */
    uint64_t expiry_spread_ms;
    struct dr_arena *arena; /* of `age` */
    struct dr_age *age;     /* fixed, or NULL */
    int32_t usual_s;        /* see dr_age_local_s */
    uint64_t times_asked;   /* what redis_age_check has seen so far */
    unsigned forms_seen;    /* as dr_age_choose_type takes it */
    bool has_placeholder;
    bool has_other_value;        /* one that is neither missing nor empty */
    struct dr_candidates fields; /* of the first hashes, while no time has been seen */
    uint32_t type_count;
    char *type[REDIS_TYPES_MAX];
};

struct redis_store {
    char *user; /* NULL: none */
    char *password;
    uint32_t db;
    char *option[REDIS_OPTION_COUNT];    /* NULL: not given */
    uint64_t number[REDIS_OPTION_COUNT]; /* of the numeric options, or their default */
    struct ssl_ctx_st *tls;              /* NULL: plain */
    uint32_t sentinel_count;
    struct redis_node *sentinel[REDIS_SENTINELS_MAX];
    struct redis_pace pace[REDIS_PACES_MAX];
    bool has_proxy;
    bool is_dry_run;              /* then a replica, and a user who may only read, will do */
    char run_needs[DR_ERR_BYTES]; /* what a dry run has found lacking for a real one, or "" */
    bool is_planning;             /* a replica is then a mistake in the URL, and not a failover */
    bool reading_touches;         /* on some server it resets the idle time */
    dr_mono_ms read_ended_at;
    bool has_slot_cursors;
    bool lacks_eval;
    bool lacks_msetnx;
    bool lacks_field_expiry;
    uint64_t short_strings; /* candidates read since the last big string */
    uint32_t node_count;
    uint32_t seed_count; /* the first nodes, those of the URL */
    struct redis_node *node[REDIS_NODES_MAX];
    bool is_kind_known;
    bool is_cluster;
    bool is_table_fresh;
    uint16_t owner[REDIS_SLOTS]; /* index of the node + 1; 0: nobody */
    uint64_t table_hash;
    uint64_t redirects; /* redirections followed so far */
    uint64_t token;     /* number of the last read that watched */
    uint64_t watched;   /* how many of its items, from the first on, are watched */
    struct dr_arena *scratch;
    struct redis_spec *spec;
    struct dr_legal_holds *holds;                          /* NULL until there are any */
    bool lacks_unlink, lacks_pexpiretime, lacks_scan_type; /* some server does not know these */
    struct dr_batch *rest; /* keys that SCAN has found and no batch has taken yet */
    uint64_t rest_from;    /* its first item not given yet */
    uint64_t rest_token;   /* random: the cursor that may claim it */
    char rest_next[24];    /* SCAN's cursor after them */
};

/* One command and its reply. Stand-alone servers ignore the slot. */
struct redis_call {
    int argc;
    uint32_t slot;
    const char **argv;
    size_t *bytes;
    bool is_pinned;    /* a redirection is left in the reply instead of being followed */
    size_t keys;       /* what it costs the server, for the pace */
    redisReply *reply; /* owned; redis_calls_free */
    struct redis_node *to;
};

struct redis_target {
    struct redis_node *node;
    bool is_asking; /* the slot is on its way there: each command needs ASKING */
};

/* ---- url.c: addresses ---- */
DR_MUST enum dr_code redis_url_parse(struct redis_store *s, const char *url, struct dr_err *err);
/* The node of that name, added when `may_add`. If the URL names one stand-alone server, every name
 * means that server: it may have had another address when the plan was made. */
DR_MUST enum dr_code redis_node_find(struct redis_store *s, const char *name, bool may_add,
                                     struct redis_node **out, struct dr_err *err);

/* ---- conn.c, handshake.c: one connection, one exchange ---- */
void redis_node_drop(struct redis_node *n); /* close the connection; the next use opens a new one */
void redis_node_destroy(struct redis_node *n);
/* Only the socket, with TLS if the URL asks for it, and AUTH unless `password` is NULL. */
DR_MUST enum dr_code redis_node_open(struct redis_store *s, struct redis_node *n, const char *user,
                                     const char *password, struct dr_err *err);
/* Times a PING; a refusal takes as long as an answer. */
DR_MUST enum dr_code redis_node_ping(struct redis_node *n, int64_t *spent_us_out,
                                     struct dr_err *err);
/* Connected, permitted and answering. A replica is fine here. */
DR_MUST enum dr_code redis_node_connect(struct redis_store *s, struct redis_node *n,
                                        struct dr_err *err);
/* The same, and refuses a replica and a server that is still loading. */
DR_MUST enum dr_code redis_node_use(struct redis_store *s, struct redis_node *n,
                                    struct dr_err *err);
DR_MUST enum dr_code redis_append(struct redis_node *n, int argc, const char **argv,
                                  const size_t *bytes, struct dr_err *err);
/* Next reply. A lost connection is DR_UNREACHABLE, or DR_UNKNOWN when `is_write`. */
DR_MUST enum dr_code redis_receive(struct redis_node *n, bool is_write, redisReply **out,
                                   struct dr_err *err);
/* Reads the `count` replies from MULTI to EXEC. *refusal_out is the first error before EXEC's
 * reply, or NULL. Both are the caller's, and must be NULL before. */
DR_MUST enum dr_code redis_receive_transaction(struct redis_node *n, size_t count,
                                               redisReply **refusal_out, redisReply **exec_out,
                                               struct dr_err *err);
/* Sends one command to one node. The caller handles error replies. */
DR_MUST enum dr_code redis_ask(struct redis_node *n, redisReply **out, struct dr_err *err, int argc,
                               const char **argv);
bool redis_is_error(const redisReply *r, const char *prefix); /* prefix "" : any */
bool redis_is_unknown_command(const redisReply *r);
bool redis_is_unavailable(const redisReply *r); /* unknown, or not permitted to this user */
/* Translate an error reply into a code and a message that names the node. */
enum dr_code redis_fail_reply(struct redis_node *n, const redisReply *r, const char *what,
                              struct dr_err *err);
/* A field of INFO's text ("role" -> "master"); "" when it is missing. */
const char *redis_info_field(const char *info, const char *field, char *buf, size_t buf_bytes);
uint64_t redis_info_number(const char *info, const char *field); /* 0 when it is missing */
/* A field of a reply that lists names and values in turn. Accepts NULL. */
const char *redis_reply_field(const redisReply *r, const char *field);
long long redis_reply_number(const redisReply *r, const char *field); /* -1 when it is missing */
/* A string reply for messages: "?" for each byte that is not printable ASCII. */
const char *redis_printable(struct dr_arena *a, const redisReply *r);

/* ---- tls.c ---- */
DR_MUST enum dr_code redis_tls_create(struct redis_store *s, struct dr_err *err);
void redis_tls_destroy(struct redis_store *s);
DR_MUST enum dr_code redis_tls_connect(struct redis_store *s, struct redis_node *n,
                                       struct dr_err *err);
void redis_tls_close(struct redis_node *n);
/* Like redisBufferWrite until done, and redisGetReply: a failure is described in n->c. */
int redis_tls_flush(struct redis_node *n);
int redis_tls_get_reply(struct redis_node *n, void **reply_out);

/* ---- sentinel.c ---- */
/* Points the store's node at the current primary. */
DR_MUST enum dr_code redis_sentinel_locate(struct redis_store *s, struct dr_err *err);
/* Call after a change. DR_UNKNOWN if a failover may discard it; DR_OK without Sentinel. */
DR_MUST enum dr_code redis_sentinel_confirm(struct redis_store *s, struct dr_err *err);

/* ---- pace.c ---- */
/* Call between batches. Asks the servers in use whether other clients have sent anything, and
 * measures their usual round trip. */
DR_MUST enum dr_code redis_pace_listen(struct redis_store *s, bool is_new_range,
                                       struct dr_err *err);
/* Whether the next packet may be sent before the last one is answered. */
bool redis_pace_overlaps(const struct redis_store *s, const struct redis_node *n);
struct redis_pace *redis_pace_of(struct redis_store *s, const char *command); /* keeps `command` */
void redis_pace_note(const struct redis_store *s, struct redis_pace *p, struct redis_node *n,
                     size_t keys, int64_t spent_us);

/* ---- proof.c ---- */
void redis_slots_hash(const struct redis_store *s, char out[REDIS_HASH_BYTES]);
/* Changes when a primary restarts or is replaced, or a slot moves; "" if that cannot be told. */
void redis_servers_hash(struct redis_store *s, char out[REDIS_HASH_BYTES]);
/* Whether acknowledgements will do, provided that the servers stay the same. Asks no server. */
bool redis_expects_proof(const struct dr_range *range, const struct redis_spec *p);
/* Whether the replies to this range's deletions are still valid, so a spot check is enough. */
bool redis_is_proven(struct redis_store *s, const struct dr_range *range,
                     const struct redis_spec *p);

/* ---- preflight.c ---- */
/* DR_DENIED, naming them, if the user lacks commands that the job or its undo needs. */
DR_MUST enum dr_code redis_check_rights(struct redis_store *s, struct redis_node *n,
                                        const char *spec, const json_t *job, const char *marked_set,
                                        struct dr_err *err);
/* DR_NOT_FOUND if the servers know nothing of the job's first service. */
DR_MUST enum dr_code redis_check_service(struct redis_store *s, const char *spec, const json_t *job,
                                         struct dr_err *err);

/* ---- route.c: which server, and moved slots ---- */
/* Find out whether the URL's servers are a cluster and, in one, who owns which slot now. */
DR_MUST enum dr_code redis_learn(struct redis_store *s, struct dr_err *err);
DR_MUST enum dr_code redis_refresh(struct redis_store *s, struct dr_err *err);
uint32_t redis_slot_of(const struct redis_store *s, const char *key, size_t bytes);
struct redis_node *redis_owner(const struct redis_store *s,
                               uint32_t slot); /* in the table, or NULL */
/* The server for a slot, connected; stand-alone: the named node. */
DR_MUST enum dr_code redis_route(struct redis_store *s, const char *node, uint32_t slot,
                                 struct redis_node **out, struct dr_err *err);
/* Connects, so that slots and the server's abilities are known before commands are built. */
DR_MUST enum dr_code redis_prepare(struct redis_store *s, const char *node, struct dr_err *err);
/* Where a MOVED or ASK reply of to->node points. *is_out false: it is another reply. */
DR_MUST enum dr_code redis_redirect(struct redis_store *s, const redisReply *r,
                                    struct redis_target *to, bool *is_out, struct dr_err *err);
/* Primaries in order of name; a stand-alone store's nodes. Indexes into s->node. */
uint32_t redis_primaries(const struct redis_store *s, uint16_t *out);
bool redis_is_primary(const struct redis_store *s, const char *name);

/* ---- exchange.c ---- */
/* Sends the calls in pipelines, reads all replies and follows redirections. Error replies stay in
 * call->reply for the caller. `write_point` names the fault point after a change is sent; NULL if
 * the calls only read. */
DR_MUST enum dr_code redis_exchange(struct redis_store *s, const char *node,
                                    struct redis_call *call, size_t count, const char *write_point,
                                    struct dr_err *err);
/* Sends what is buffered, so that a fault point after it means "sent". */
void redis_flush(struct redis_node *n);
void redis_calls_free(struct redis_call *call, size_t count);
/* A command on `key_count` keys, from the scratch arena, with room for five more words. */
void redis_call_make(struct redis_store *s, struct redis_call *call, const char *name,
                     const struct dr_item *item, size_t key_count);
void redis_call_add(struct redis_store *s, struct redis_call *call, const void *word, size_t bytes);
/* These add a word without copying it. */
void redis_call_push(struct redis_call *call, const void *word, size_t bytes);
void redis_call_text(struct redis_call *call, const char *text);
/* A command on one key. `words` ends with NULL; the words are borrowed. */
void redis_call_words(struct redis_store *s, struct redis_call *call, const struct dr_item *item,
                      const char *const *words);
/* Sends that command for each item, in one exchange. Free the replies with redis_calls_free. */
DR_MUST enum dr_code redis_ask_each(struct redis_store *s, const char *node,
                                    const char *const *words, const struct dr_item *item,
                                    size_t count, struct redis_call **call_out, struct dr_err *err);
/* How many items from `i` on share a slot, at most `most`. */
size_t redis_run_length(const struct redis_store *s, const struct dr_item *item, size_t i,
                        size_t count, size_t most);

/* ---- spec.c ---- */
DR_MUST enum dr_code redis_spec_use(struct redis_store *s, const char *text,
                                    struct redis_spec **out, struct dr_err *err);
void redis_spec_destroy(struct redis_spec *p);
bool redis_spec_has_type(const struct redis_spec *p, const char *type);
bool redis_spec_has_collections(const struct redis_spec *p);

/* ---- conditions.c ---- */
bool redis_has_conditions(const struct redis_spec *p); /* other than the type */
DR_MUST enum dr_code redis_check_conditions(struct redis_store *s, const char *node,
                                            uint64_t idle_s, const struct dr_item *item,
                                            size_t count, bool *fits_out, struct dr_err *err);
/* `was_read`: the batch has values. The text is in the scratch arena. */
uint64_t redis_idle_at_erase(const struct redis_store *s, bool was_read);
const char *redis_conditions_text(struct redis_store *s, bool was_read);

/* ---- age.c ---- */
DR_MUST enum dr_code redis_age_read(struct redis_spec *p, const json_t *job, struct dr_err *err);
/* Clears `fits` for the keys that are not old enough. */
DR_MUST enum dr_code redis_age_check(struct redis_store *s, const char *node,
                                     const struct dr_item *item, size_t count, bool *fits,
                                     struct dr_err *err);
const char *redis_age_text(struct redis_store *s); /* for REDIS_LUA_OLD */
/* After a census: DR_REFUSED if the keys do not hold what the job expects. */
DR_MUST enum dr_code redis_age_guard(struct redis_spec *p, struct dr_err *err);
int64_t redis_planned_expiry(const struct redis_spec *p, const struct dr_item *key);

/* ---- expire.c ---- */
/* A key that has its planned expiry counts as absent. */
DR_MUST enum dr_code redis_probe_expiries(struct redis_store *s, const char *node,
                                          struct dr_item *item, size_t count,
                                          struct dr_tally *tally, struct dr_err *err);
/* Counts the items, except those that have expired, for which it sets is_left_out[i]. */
DR_MUST enum dr_code redis_undo_expiries(struct redis_store *s, const struct dr_range *range,
                                         const struct dr_batch *batch, struct dr_tally *tally,
                                         bool *is_left_out, struct dr_err *err);

/* ---- census.c ---- */
/* Estimates what the job selects in survey->collection, by reading about
 * survey->options.census_keys keys. Changes the age and the counts of s->spec. */
DR_MUST enum dr_code redis_census(struct redis_store *s, const char *spec, const json_t *job,
                                  const struct dr_survey *survey, json_t **out, struct dr_err *err);

/* ---- value.c: what of a key is archived ---- */
/* Equal for equal contents; see big_private.h. */
struct redis_digest {
    uint64_t elements, low, high;
};
struct redis_big {
    struct redis_digest digest;
    uint64_t bytes; /* of all elements, encoded */
    uint64_t first_part, part_count;
};
struct redis_value {
    const void *payload; /* DUMP's, or the string itself */
    bool is_plain;       /* the string itself */
    bool is_big;         /* the last of its elements; `big` has the rest */
    struct redis_big big;
    bool is_other_type; /* a string was looked for and something else is there */
    size_t payload_bytes;
    const char *type; /* not terminated */
    size_t type_bytes;
    int64_t expires_ms; /* absolute; -1: never */
};
/* How a key compares with its item. */
enum redis_verdict { REDIS_UNCHANGED, REDIS_ABSENT, REDIS_CHANGED, REDIS_ELSEWHERE };
/* Whether an item's value is archived as a plain string. */
bool redis_item_is_plain(const struct dr_item *item);
bool redis_item_is_big(const struct dr_item *item);
/* The schema of every batch with values. */
const char *redis_schema(const struct redis_spec *p);
void redis_value_encode(const struct redis_value *v, struct dr_str *out);
DR_MUST enum dr_code redis_value_decode(const struct dr_item *item, struct redis_value *out,
                                        struct dr_err *err);
/* Payload and expiry as they are now, one entry per item; payload NULL: absent. `watch` sends WATCH
 * first. Replies live in `call` (3 * count + runs): free with redis_look_free. */
struct redis_look {
    struct redis_call *call;
    size_t call_count;
    struct redis_value *value;
    size_t count;
};
DR_MUST enum dr_code redis_look(struct redis_store *s, const char *node, const struct dr_item *item,
                                size_t count, bool watch, struct redis_look *out,
                                struct dr_err *err);
void redis_look_free(struct redis_look *l);
/* bulk.c: the same with far fewer commands. With `are_strings`, other types count as absent. */
DR_MUST enum dr_code redis_look_in_bulk(struct redis_store *s, const char *node,
                                        const struct dr_item *item, size_t count, bool are_strings,
                                        struct redis_look *out, struct dr_err *err);
/* contents.c: whether a key holds what `was` holds, although their dumps differ. */
enum redis_comparison { REDIS_ALIKE, REDIS_UNLIKE, REDIS_NOT_COMPARABLE };
DR_MUST enum dr_code redis_compare_contents(struct redis_store *s, const char *node,
                                            const struct dr_item *item,
                                            const struct redis_value *was,
                                            enum redis_comparison *out, struct dr_err *err);
/* About how much memory each key takes; 0 if it is absent, or if the server will not say. Without
 * `type`, only strings are measured. */
DR_MUST enum dr_code redis_sizes(struct redis_store *s, const char *node,
                                 const struct dr_item *item, const char *const *type, size_t count,
                                 uint64_t *bytes_out, struct dr_err *err);
bool redis_expiry_same(const struct redis_store *s, const struct redis_value *a,
                       const struct redis_value *b);
bool redis_value_same(const struct redis_store *s, const struct redis_value *a,
                      const struct redis_value *b);
/* The same, but the order of a dump's elements does not matter. */
bool redis_value_equivalent(const struct redis_store *s, const struct redis_value *was,
                            const struct redis_value *is);
/* The type of each key, borrowed from static text: "none", one of the spec's, or "other". */
DR_MUST enum dr_code redis_types(struct redis_store *s, const char *node,
                                 const struct redis_spec *p, const struct dr_item *item,
                                 size_t count, const char **type_out, struct dr_err *err);
/* Is the value exactly "0"? One bool per item. */
DR_MUST enum dr_code redis_zeroes(struct redis_store *s, const char *node,
                                  const struct dr_item *item, size_t count, bool *out,
                                  struct dr_err *err);

/* ---- dump.c: what can be told from a DUMP payload without a server ---- */
/* A generous estimate of the memory that it takes once it is restored. */
uint64_t redis_dump_memory(const struct redis_value *v);
/* Whether two dumps hold the same elements of a hash, a set or a sorted set, in any order. */
bool redis_dump_same_elements(const struct redis_value *a, const struct redis_value *b);
bool redis_dump_has_expiring_fields(const struct redis_value *v);

/* ---- limits.c ---- */
struct redis_limits {
    uint64_t string_bytes;   /* proto-max-bulk-len */
    uint64_t argument_bytes; /* that, or client-query-buffer-limit if it is lower */
};
/* Reads a setting. `value_out` is "" if CONFIG is not available. */
DR_MUST enum dr_code redis_read_setting(struct redis_node *n, const char *name, char *value_out,
                                        size_t value_bytes, struct dr_err *err);
/* DR_REFUSED, naming the setting, if the key's server would not take a string of
 * `wanted.string_bytes` or an argument of `wanted.argument_bytes`. DR_OK if it cannot be told. */
DR_MUST enum dr_code redis_check_limits(struct redis_store *s, const char *node,
                                        const struct dr_item *item, struct redis_limits wanted,
                                        struct dr_err *err);

/* ---- unlink.c ---- */
/* Whether erasing this range without values itself finds out which keys are strings. */
bool redis_unlink_checks_types(const struct redis_store *s, const struct dr_range *range);

/* ---- page.c ---- */
/* Fills s->rest with the selected keys of some SCAN pages from `cursor` on, and sets s->rest_next.
 * Stops at about what the budget has left for `batch`, whose counts it updates. */
DR_MUST enum dr_code redis_read_pages(struct redis_store *s, struct redis_node *n,
                                      const char *cursor, const struct dr_budget *budget,
                                      struct dr_batch *batch, struct dr_err *err);

/* ---- shrink.c ---- */
/* Deletes a big collection in small steps. The key must be renamed or unwanted already. */
DR_MUST enum dr_code redis_shrink(struct redis_node *n, const void *key, size_t key_bytes,
                                  const char *type, struct dr_err *err);
/* "KEY:drover-PURPOSE-NUMBER" in the scratch arena, with the first number from `number` on that
 * keeps the key's slot. */
DR_MUST enum dr_code redis_temporary_name(struct redis_store *s, const struct dr_item *item,
                                          const char *purpose, uint64_t number,
                                          struct dr_item *name_out, struct dr_err *err);

/* ---- the operations ---- */
DR_MUST enum dr_code redis_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                       struct dr_err *err);
DR_MUST enum dr_code redis_health(void *impl, const char *node, struct dr_health *out,
                                  struct dr_err *err);
DR_MUST enum dr_code redis_count(void *impl, const struct dr_range *range, uint64_t *rows_out,
                                 struct dr_err *err);
DR_MUST enum dr_code redis_scan(void *impl, const struct dr_range *range,
                                const struct dr_budget *budget, const struct dr_cursor *from,
                                struct dr_batch *batch, struct dr_err *err);
DR_MUST enum dr_code redis_scan_all(struct redis_store *s, const struct dr_range *range,
                                    const struct redis_spec *p, const struct dr_budget *budget,
                                    const struct dr_cursor *from, struct dr_batch *batch,
                                    struct dr_err *err);
/* A walk that visits all primaries, whatever node the range names. */
DR_MUST enum dr_code redis_scan_whole(struct redis_store *s, struct dr_cursor *out,
                                      struct dr_err *err);
/* Adds the items that exist, as budget and spec require. *taken_out: how many items were processed
 * before the byte limit. */
DR_MUST enum dr_code redis_take(struct redis_store *s, const struct dr_range *range,
                                const struct redis_spec *p, const struct dr_budget *budget,
                                const struct dr_item *item, size_t count, struct dr_batch *batch,
                                size_t *taken_out, struct dr_err *err);
DR_MUST enum dr_code redis_erase(void *impl, const struct dr_range *range,
                                 const struct dr_batch *batch, struct dr_tally *tally,
                                 struct dr_err *err);
DR_MUST enum dr_code redis_probe(void *impl, const struct dr_range *range,
                                 const struct dr_batch *batch, struct dr_tally *tally,
                                 struct dr_err *err);
DR_MUST enum dr_code redis_restore(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
DR_MUST enum dr_code redis_identify(void *impl, const char *node, struct dr_store_identity *out,
                                    struct dr_err *err);
DR_MUST enum dr_code redis_command(void *impl, const char *node,
                                   const struct dr_store_command *first, struct dr_err *err);

/* ---- outline.c ---- */
DR_MUST enum dr_code redis_outline(void *impl, const char *database, json_t *tables,
                                   struct dr_err *err);

/* ---- legal.c ---- */
extern const struct dr_legal_ops redis_legal_ops;
/* For a store with holds: whether a key may be picked. */
bool redis_legal_admits(const struct redis_store *s, const struct dr_item *item);

DR_DEFINE_AUTO(reply, redisReply *, freeReplyObject)
