/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the S3 client share. */
#pragma once

#include <pthread.h>

#include "base/html.h"
#include "base/mem.h"
#include "base/str.h"
#include "net/http/http.h"
#include "net/s3/s3.h"

constexpr size_t S3_REGION_BYTES = 64;
constexpr size_t S3_AMAZON_URL_BYTES = 128;
constexpr int S3_IDLE_MAX = 32;   /* kept connections */
constexpr int S3_LINES_MAX = 400; /* S3 allows 2 kB of metadata */
constexpr int S3_OWN_LINES_MAX = 12;
constexpr size_t S3_TOKEN_BYTES = 16384;      /* session tokens are usually below 4 kB */
constexpr size_t S3_FILE_BYTES_MAX = 1 << 22; /* of a file with settings or credentials */

/* xml.c */

struct s3_xml {
    const char *name, *text;
    struct s3_xml *parent, *child, *next;
};

/* Returns the root, which `arena` owns, or NULL if the text is not a whole XML document. */
const struct s3_xml *s3_xml_parse(struct dr_arena *arena, const char *text, size_t bytes);
/* These accept NULL. A missing child is NULL, and its text is "". */
bool s3_xml_is(const struct s3_xml *element, const char *name);
const struct s3_xml *s3_xml_child(const struct s3_xml *parent, const char *name);
const char *s3_xml_text(const struct s3_xml *parent, const char *name);

/* profile.c */

struct s3_profile {
    struct dr_arena *arena;
    const char *name;
    struct s3_setting *settings;
    struct s3_setting *of_config; /* the end of that list, without the credentials file */
    bool lacks_services;          /* it names a section that does not exist */
};

/* Reads the chosen profile from both shared files. Call s3_profile_fini() in any case. */
DR_MUST enum dr_code s3_profile_init(struct s3_profile *profile, struct dr_err *err);
void s3_profile_fini(struct s3_profile *profile);
/* The variable, or else the profile's key, such as "region" or "s3.addressing_style". Each of the
 * three may be NULL. Returns NULL for a missing or empty value. */
const char *s3_setting(const struct s3_profile *profile, const char *variable, const char *key);

/* Like s3_setting(), in only one of the two files. */
const char *s3_file_setting(const struct s3_profile *profile, bool is_config, const char *key);

/* credentials.c */

struct s3_credentials {
    char key_id[256], secret[256], token[S3_TOKEN_BYTES];
    dr_wall_ms expires_at; /* 0: not known */
    uint64_t generation;
};

/* Copies the current credentials, after renewing them if it is time. Moves *deadline by the time
 * that a credential_process has taken. */
DR_MUST enum dr_code s3_credentials_get(struct dr_s3 *s3, dr_mono_ms *deadline,
                                        struct s3_credentials *out, struct dr_err *err);
/* The server has rejected these, so the next request looks for new ones. */
void s3_credentials_reject(struct dr_s3 *s3, const struct s3_credentials *rejected);

/* client.c */

enum s3_versioning { S3_NOT_ASKED, S3_UNVERSIONED, S3_VERSIONED };

#define S3_ENCRYPTION_HEADER "x-amz-server-side-encryption"

struct s3_encryption {
    const char *variable;
    const char *line[3]; /* headers, up to a NULL */
};

enum s3_acls { S3_ACLS_UNASKED, S3_ACLS_ON, S3_ACLS_OFF };

struct dr_s3 {
    struct dr_arena *arena; /* owns the texts */
    const char *url, *bucket;
    const char *prefix;                  /* "", or ends with '/' */
    const char *endpoint, *sts_endpoint; /* NULL: Amazon's */
    const char *ca_file;
    bool is_virtual_host, hides_names;
    bool is_fips, is_dualstack, is_sts_dualstack; /* which of Amazon's endpoints */
    uint64_t attempts_max;
    struct s3_encryption archive_encryption, restore_encryption;
    _Atomic bool rejects_conditions; /* on a write */
    _Atomic enum s3_versioning versioning;
    _Atomic enum s3_acls acls;
    _Atomic bool has_version_ids; /* in replies; some servers without versions send them too */
    /* About credential_process. Only the thread that renews writes these. */
    _Atomic bool is_process_running, is_process_stopped;
    _Atomic int64_t process_ms; /* of all its runs */

    pthread_mutex_t lock; /* guards the rest; never held during a request */
    char region[S3_REGION_BYTES];
    struct dr_http *idle[S3_IDLE_MAX];
    size_t idle_count;
    struct s3_credentials credentials;
    dr_mono_ms renew_at, valid_until;
    bool is_renewing;
    pthread_cond_t renewed;
};

bool s3_is_region(const char *text);
/* Whether a part between slashes is "." or "..". */
bool s3_has_dot_part(const char *path);
void s3_copy_region(struct dr_s3 *s3, char region_out[S3_REGION_BYTES]);
/* The URL of Amazon's STS. Returns `url`. */
char *s3_amazon_sts(const struct dr_s3 *s3, const char *region, char url[S3_AMAZON_URL_BYTES]);
/* Whether the URL's host is this machine. */
bool s3_is_loopback(const char *url);
/* Adds the URL of an object, or of the bucket if `name` is NULL. */
void s3_add_address(const struct dr_s3 *s3, const char *region, const char *name,
                    struct dr_str *out);
/* A new HTTP client that trusts the configured authorities. */
DR_MUST enum dr_code s3_http_create(const struct dr_s3 *s3, bool may_use_proxy,
                                    struct dr_http **out, struct dr_err *err);

/* request.c */

enum s3_header {
    S3_ETAG,
    S3_CONTENT_RANGE,
    S3_BUCKET_REGION,
    S3_DELETE_MARKER,
    S3_VERSION_ID,
    S3_UPLOAD_MARKER,
    S3_HEADER_COUNT
};
#define S3_UPLOAD_MARKER_HEADER "x-amz-meta-drover-upload"

struct s3_request {
    const char *action; /* for messages: "write" */
    const char *method;
    const char *name;             /* NULL: the bucket */
    const struct dr_str *query;   /* from s3_query_add(), or NULL */
    const char *header;           /* one more line, or NULL */
    const struct s3_lines *lines; /* and these, or NULL */
    struct dr_str *answer_lines;  /* gets the answer's headers, or NULL */
    const void *body;
    size_t body_bytes;
    size_t answer_bytes; /* of an object's data */
    const char *root;    /* the XML element that a success must bring, or NULL */
    uint64_t limit_ms;
    bool is_for_server; /* at a configured endpoint, and for no bucket */
    bool is_setting;    /* a PUT of something else than bytes, which gets no ETag */
    bool is_slow;       /* the server may work for minutes before it answers */
    const struct s3_encryption *encryption; /* NULL unless it creates an object */
};

struct s3_reply {
    struct dr_http_answer http;
    struct dr_http_header headers[S3_HEADER_COUNT + 1];
    struct dr_arena *arena;
    const struct s3_xml *xml; /* or NULL */
    const char *error_code;   /* S3's, or "" */
};

/* Add parameters in the order of their names. A NULL value adds nothing. */
void s3_query_add(struct dr_str *query, const char *name, const char *value);
/* Sends a request, and repeats it where that may help. Call s3_reply_fini() in any case. */
DR_MUST enum dr_code s3_send(struct dr_s3 *s3, const struct s3_request *request,
                             struct s3_reply *reply_out, struct dr_err *err);
void s3_reply_fini(struct s3_reply *reply);
#define dr_auto_s3_reply s3_reply_fini

/* errors.c */

enum s3_remedy { S3_GIVE_UP, S3_REPEAT, S3_RENEW_CREDENTIALS };

bool s3_is_transient(const char *error_code);
/* What a reply means. DR_OK only if it is the success that the request expects. */
DR_MUST enum dr_code s3_judge(const struct s3_request *request, const struct s3_reply *reply,
                              const struct s3_credentials *credentials, enum s3_remedy *remedy_out,
                              struct dr_err *err);
DR_MUST enum dr_code s3_fail_unanswered(const struct dr_http_answer *answer, struct dr_err *err);
/* Copies a server's text as printable ASCII. Returns `buf`. */
char *s3_printable(const char *text, char *buf, size_t buf_bytes);

/* objects.c */

/* Asks for `bytes` at `offset`. DR_OK with status 416 past the end. Call s3_reply_fini(). */
DR_MUST enum dr_code s3_read_range(struct dr_s3 *s3, const char *name, uint64_t offset,
                                   size_t bytes, uint64_t limit_ms, struct s3_reply *reply_out,
                                   struct dr_err *err);

/* sign.c */

struct s3_signing {
    struct dr_arena *arena;
    const struct s3_credentials *credentials;
    const char *region, *method, *url, *body_sha256;
    const char *service;      /* NULL: S3 */
    const char *content_type; /* or NULL */
    const char **lines;       /* gets two more, from the arena */
    size_t count;
};
/* The URL is signed as it stands: sort its query, give every parameter a "=", and encode in upper
 * case. Returns the value of Authorization, in the arena, or NULL. */
const char *s3_sign(struct s3_signing *signing);

/* facts.c */

/* Sets piece->facts from the answer's headers, which it takes apart, and from the object's tags. */
DR_MUST enum dr_code s3_facts_read(struct dr_s3 *s3, struct dr_s3_piece *piece, char *lines,
                                   uint64_t bytes, struct dr_err *err);
/* Header lines for a request, up to a NULL. */
struct s3_lines {
    struct dr_arena *arena;
    const char *line[S3_LINES_MAX + 1];
    const char *content_type; /* or NULL */
};
/* What an object can be written without, the least important first. */
enum s3_extra : uint32_t {
    S3_WITH_CLASS = 1,
    S3_WITH_CHECKSUM = 2,
    S3_WITH_GRANTS = 4,
    S3_WITH_CONDITION = 8
};
/* The headers that give a new object these facts, in out->arena. `extras` has S3_WITH_*. */
DR_MUST enum dr_code s3_lines_from_facts(const struct dr_s3 *s3, const json_t *facts,
                                         unsigned extras, struct s3_lines *out, struct dr_err *err);

/* grants.c */

bool s3_is_grant_header(const char *name);
/* Adds "grants" to the facts of an object that is not private to its owner. */
DR_MUST enum dr_code s3_grants_add(struct dr_s3 *s3, const struct dr_s3_piece *piece,
                                   json_t **facts, struct dr_err *err);
