/* SPDX-License-Identifier: Apache-2.0 */
/* TLS 1.3 for a Raft connection, with a pre-shared key derived from the cluster's secret.
 *
 * libraft wants a plain stream and sends on each in one direction only. So it gets one end of a
 * socket pair, and a thread copies between the other end and the TLS connection. The list of relays
 * belongs to the node's thread. */
#include <fcntl.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <openssl/hmac.h>
#include <openssl/ssl.h>

#include "base/file.h"
#include "base/mem.h"
#include "base/str.h"
#include "raft/raft_private.h"

constexpr size_t KEY_BYTES = 32;
constexpr size_t RECORD_BYTES = 16 * 1024;
constexpr int64_t HANDSHAKE_S = 5;

struct tls_relay {
    struct tls_relay *next;
    pthread_t thread;
    int network, plain;
    bool is_incoming;
    atomic_bool is_done;
    unsigned char key[KEY_BYTES];
};

static unsigned give_server_key(SSL *ssl, const char *identity, unsigned char *key, unsigned room)
{
    const struct tls_relay *r = SSL_get_app_data(ssl);
    if (room < KEY_BYTES) {
        return 0;
    }
    memcpy(key, r->key, KEY_BYTES);
    return KEY_BYTES;
}

static unsigned give_client_key(SSL *ssl, const char *hint, char *identity, unsigned identity_room,
                                unsigned char *key, unsigned room)
{
    dr_copy_text(identity, identity_room, "drover");
    return give_server_key(ssl, hint, key, room);
}

static bool limit_reads(int fd, time_t seconds)
{
    const struct timeval limit = {.tv_sec = seconds};
    return setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0;
}

static bool shake_hands(struct tls_relay *r, SSL *ssl)
{
    SSL_set_psk_server_callback(ssl, give_server_key);
    SSL_set_psk_client_callback(ssl, give_client_key);
    if (fcntl(r->network, F_SETFL, 0) != 0 || !limit_reads(r->network, HANDSHAKE_S) ||
        SSL_set_app_data(ssl, r) != 1 || SSL_set_fd(ssl, r->network) != 1 ||
        SSL_set_min_proto_version(ssl, TLS1_3_VERSION) != 1 || SSL_set_num_tickets(ssl, 0) != 1 ||
        SSL_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256") != 1) {
        return false;
    }
    /* "Reused" means that the other end had the key, and did not offer a certificate instead. */
    return (r->is_incoming ? SSL_accept(ssl) : SSL_connect(ssl)) == 1 &&
           SSL_session_reused(ssl) == 1 && limit_reads(r->network, 0);
}

static bool copy_record(const struct tls_relay *r, SSL *ssl)
{
    char record[RECORD_BYTES];
    if (r->is_incoming) {
        int got = SSL_read(ssl, record, sizeof record);
        return got > 0 &&
               dr_file_write_all(r->plain, "raft", record, (size_t)got, nullptr) == DR_OK;
    }
    ssize_t got = read(r->plain, record, sizeof record);
    return got > 0 && SSL_write(ssl, record, (int)got) == got;
}

static void hang_up(const struct tls_relay *r)
{
    (void)shutdown(r->network, SHUT_RDWR);
    (void)shutdown(r->plain, SHUT_RDWR);
}

/* Any failure closes the stream, and libraft connects again. */
static void *run_relay(void *arg)
{
    struct tls_relay *r = arg;
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    SSL *ssl = context == nullptr ? nullptr : SSL_new(context);
    bool is_open = ssl != nullptr && shake_hands(r, ssl);
    while (is_open) {
        is_open = copy_record(r, ssl);
    }
    hang_up(r);
    SSL_free(ssl);
    SSL_CTX_free(context);
    atomic_store(&r->is_done, true);
    return nullptr;
}

static void destroy_relay(struct tls_relay *r)
{
    if (r->network >= 0) {
        (void)close(r->network);
    }
    (void)close(r->plain);
    OPENSSL_cleanse(r->key, sizeof r->key);
    dr_free(r);
}

static void reap(struct tls_relay **at, bool is_all)
{
    while (*at != nullptr) {
        struct tls_relay *r = *at;
        if (!is_all && !atomic_load(&r->is_done)) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        hang_up(r);
        (void)pthread_join(r->thread, nullptr);
        destroy_relay(r);
    }
}

void dr_tls_relay_end_all(struct tls_relay **list)
{
    reap(list, true);
}

uv_stream_t *dr_tls_relay_start(struct tls_relay **list, const uv_tcp_t *tcp, bool is_incoming,
                                const char *secret, const unsigned char *transcript, size_t bytes)
{
    int pair[2];
    int fd = -1;
    reap(list, false);
    struct tls_relay *r = dr_calloc(1, sizeof *r);
    uv_pipe_t *stream = raft_malloc(sizeof *stream);
    if (stream == nullptr || uv_fileno((const uv_handle_t *)tcp, &fd) != 0 ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0) {
        dr_free(r);
        raft_free(stream);
        return nullptr;
    }
    r->is_incoming = is_incoming;
    r->plain = pair[1];
    r->network = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (r->network < 0 ||
        HMAC(EVP_sha256(), secret, (int)strlen(secret), transcript, bytes, r->key, nullptr) ==
            nullptr ||
        pthread_create(&r->thread, nullptr, run_relay, r) != 0) {
        (void)close(pair[0]);
        destroy_relay(r);
        raft_free(stream);
        return nullptr;
    }
    r->next = *list;
    *list = r;
    (void)uv_pipe_init(tcp->loop, stream, 0);
    (void)uv_pipe_open(stream, pair[0]); /* fails only for a descriptor that is bad or in use */
    return (uv_stream_t *)stream;
}
