/* SPDX-License-Identifier: Apache-2.0 */
/* Many HTTP requests at once over kept-alive connections, for deletions on storage nodes and calls
 * between peers.
 *
 * One handle belongs to one thread; requests run inside dr_http_wait. The driver underneath is
 * libcurl's multi interface. TLS certificates are checked. Redirects are not followed: a DELETE
 * must only reach the address it was signed for. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

struct dr_http; /* opaque */

enum dr_http_failure {
    DR_HTTP_NONE,    /* an answer came: see status */
    DR_HTTP_CONNECT, /* never sent: name, connection refused, TLS */
    DR_HTTP_TIMEOUT, /* sent or not, no whole answer in time: outcome unknown */
    DR_HTTP_BROKEN,  /* the connection broke, or no valid HTTP came: outcome unknown */
};

struct dr_http_header {
    const char *name;
    char value[256]; /* "" if the answer lacks it */
};

struct dr_http_request {
    const char *method;               /* "DELETE" */
    const char *url;                  /* copied */
    const char *authorization;        /* value of the header, or NULL; copied; never logged */
    const char *user, *password;      /* for basic authentication instead, or NULL; copied */
    const char *cert_file, *key_file; /* a client certificate in PEM, or NULL; copied */
    const char *idempotency_key;      /* value of the header, or NULL; copied */
    uint64_t timeout_ms;              /* of the whole request */
    void *tag;                        /* handed back */
    const void *body;                 /* copied; NULL: none */
    size_t body_bytes;
    const char *content_type;   /* of the body; NULL: "application/octet-stream"; copied */
    size_t answer_bytes_max;    /* keep the answer's body up to so much; 0: only its first bytes */
    bool is_once;               /* never over a kept connection, which libcurl may try twice */
    const char *const *headers; /* more "Name: value" lines, up to a NULL; copied */
    struct dr_http_header *answer_headers; /* up to a NULL name; kept, and filled by the answer */
    struct dr_str *answer_lines; /* or NULL; kept, and gets every header as "Name:value\n" */
    /* Gets `tag` and the body of an answer with status 200 as it comes, without a limit, instead of
     * the answer's `body`. False ends the request. May be NULL. */
    bool (*take)(void *tag, const char *data, size_t bytes);
};

struct dr_http_answer {
    void *tag;
    enum dr_http_failure failure;
    uint32_t status;         /* 0 without an answer */
    uint64_t retry_after_ms; /* from Retry-After (seconds or date), 0: none */
    uint64_t backoff_ms;     /* from X-Weave-Backoff (seconds), 0: none */
    uint64_t elapsed_ms;
    char detail[256]; /* for people: the failure, or the answer's first bytes */
    char *body;       /* NUL-terminated; the caller's (dr_free); NULL unless asked for and whole */
    size_t body_bytes;
    bool is_untrusted; /* the failure is about the server's certificate, or the client's */
};

struct dr_http_config {
    uint32_t connections_max;          /* over all hosts; 0: 64 */
    uint32_t connections_per_host_max; /* 0: 4 */
    uint64_t connect_timeout_ms;       /* 0: 10 s */
    /* The authorities to trust instead of the system's: a PEM file, or a folder prepared with
     * `openssl rehash`. Copied. NULL: the system's. */
    const char *ca_file;
    bool uses_proxy_variables; /* http_proxy, https_proxy, all_proxy, no_proxy, also in capitals */
};

/* DR_INPUT when ca_file cannot be read. */
DR_MUST enum dr_code dr_http_create(const struct dr_http_config *config, struct dr_http **out,
                                    struct dr_err *err);
void dr_http_destroy(struct dr_http *h); /* open requests are cut; accepts NULL */
/* Starts a request. DR_INPUT unless the URL is a valid http or https URL. */
DR_MUST enum dr_code dr_http_start(struct dr_http *h, const struct dr_http_request *r,
                                   struct dr_err *err);
/* Runs until a response arrives or `wait_ms` have passed; *has_out says which. Responses arrive in
 * any order. */
DR_MUST enum dr_code dr_http_wait(struct dr_http *h, uint64_t wait_ms, struct dr_http_answer *out,
                                  bool *has_out, struct dr_err *err);
uint32_t dr_http_open_count(const struct dr_http *h);

/* Runs one request to its end, on a handle without open ones. The request must have a time limit.
 */
DR_MUST static inline enum dr_code dr_http_run(struct dr_http *h, const struct dr_http_request *r,
                                               struct dr_http_answer *out, struct dr_err *err)
{
    DR_TRY(dr_http_start(h, r, err));
    for (bool has_answer = false; !has_answer;) {
        DR_TRY(dr_http_wait(h, r->timeout_ms, out, &has_answer, err));
    }
    return DR_OK;
}
