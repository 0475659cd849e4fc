/* SPDX-License-Identifier: Apache-2.0 */
/* TLS under hiredis 0.14, which has none: hiredis connects, formats and parses, and OpenSSL carries
 * the bytes between its buffers and the socket. The server's certificate is always checked. */
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>

#include "adapters/redis/redis_private.h"

constexpr size_t READ_BYTES = 16 * 1024;

static const char *take_reason(void)
{
    const unsigned long code = ERR_get_error();
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerrordesc_np(ERR_GET_REASON(code))
                                                : ERR_reason_error_string(code);
    ERR_clear_error();
    return code != 0 && reason != nullptr ? reason : "no answer, or the connection was closed";
}

enum dr_code redis_tls_create(struct redis_store *s, struct dr_err *err)
{
    static char no_passphrase[] = ""; /* or OpenSSL would prompt on the terminal */
    const char *authority = s->option[REDIS_CACERT];
    const char *cert = s->option[REDIS_CERT];
    const char *key = s->option[REDIS_KEY] != nullptr ? s->option[REDIS_KEY] : cert;
    ERR_clear_error();
    s->tls = SSL_CTX_new(TLS_client_method());
    if (s->tls == nullptr || SSL_CTX_set_min_proto_version(s->tls, TLS1_2_VERSION) != 1) {
        return dr_fail_nomem(err);
    }
    SSL_CTX_set_verify(s->tls, SSL_VERIFY_PEER, nullptr);
    SSL_CTX_set_default_passwd_cb_userdata(s->tls, no_passphrase);
    (void)SSL_CTX_set_options(s->tls,
                              SSL_OP_IGNORE_UNEXPECTED_EOF); /* replies carry their length */
    if ((authority != nullptr ? SSL_CTX_load_verify_file(s->tls, authority)
                              : SSL_CTX_set_default_verify_paths(s->tls)) != 1) {
        return dr_fail(err, DR_INPUT, "redis URL: cannot load cacert: %s", take_reason());
    }
    if (cert == nullptr) {
        return key == nullptr ? DR_OK : dr_fail(err, DR_INPUT, "redis URL: key needs cert");
    }
    if (SSL_CTX_use_certificate_chain_file(s->tls, cert) != 1 ||
        SSL_CTX_use_PrivateKey_file(s->tls, key, SSL_FILETYPE_PEM) != 1) {
        return dr_fail(err, DR_INPUT, "redis URL: cannot load cert and key: %s", take_reason());
    }
    return DR_OK;
}

void redis_tls_destroy(struct redis_store *s)
{
    SSL_CTX_free(s->tls);
}

static bool expect_name(SSL *tls, char *name)
{
    return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), name) == 1 ||
           (SSL_set1_host(tls, name) == 1 && SSL_set_tlsext_host_name(tls, name) == 1);
}

enum dr_code redis_tls_connect(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    n->tls = SSL_new(s->tls);
    if (n->tls == nullptr || SSL_set_fd(n->tls, n->c->fd) != 1 ||
        !expect_name(n->tls, s->option[REDIS_SNI] != nullptr ? s->option[REDIS_SNI] : n->host)) {
        return dr_fail(err, DR_IO, "redis %s: cannot set up TLS: %s", n->name, take_reason());
    }
    ERR_clear_error();
    if (SSL_connect(n->tls) == 1) {
        return DR_OK;
    }
    const char *reason = take_reason();
    const long verdict = SSL_get_verify_result(n->tls);
    if (verdict != X509_V_OK) {
        return dr_fail(err, DR_DENIED,
                       "redis %s: the server's certificate is not trusted: %s; check the URL's "
                       "options cacert and sni",
                       n->name, X509_verify_cert_error_string(verdict));
    }
    return dr_fail(err, DR_UNREACHABLE, "redis %s: TLS handshake: %s", n->name, reason);
}

void redis_tls_close(struct redis_node *n)
{
    SSL_free(n->tls);
    n->tls = nullptr;
}

/* After a failed read or write: true if a signal interrupted it. Otherwise records the failure. */
static bool may_repeat(struct redis_node *n)
{
    const bool is_interrupted = errno == EINTR;
    const int kind = SSL_get_error(n->tls, 0);
    if (is_interrupted && (kind == SSL_ERROR_WANT_READ || kind == SSL_ERROR_WANT_WRITE)) {
        return true;
    }
    n->c->err = kind == SSL_ERROR_ZERO_RETURN ? REDIS_ERR_EOF : REDIS_ERR_OTHER;
    (void)snprintf(n->c->errstr, sizeof n->c->errstr, "TLS: %s", take_reason());
    return false;
}

int redis_tls_flush(struct redis_node *n)
{
    size_t written = 0;
    ERR_clear_error();
    while (n->c->err == 0 && sdslen(n->c->obuf) > 0 &&
           SSL_write_ex(n->tls, n->c->obuf, sdslen(n->c->obuf), &written) != 1 && may_repeat(n)) {
    }
    sdsclear(n->c->obuf);
    return n->c->err == 0 ? REDIS_OK : REDIS_ERR;
}

int redis_tls_get_reply(struct redis_node *n, void **reply_out)
{
    char buf[READ_BYTES];
    while (redisGetReplyFromReader(n->c, reply_out) == REDIS_OK) {
        size_t bytes = 0;
        if (*reply_out != nullptr) {
            return REDIS_OK;
        }
        if (redis_tls_flush(n) != REDIS_OK ||
            (SSL_read_ex(n->tls, buf, sizeof buf, &bytes) != 1 && !may_repeat(n))) {
            break;
        }
        (void)redisReaderFeed(n->c->reader, buf, bytes); /* the reader keeps its failure */
    }
    return REDIS_ERR;
}
