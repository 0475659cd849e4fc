/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the password from a server that asks for it in clear text, where libpq is older than 16 and
 * lacks require_auth. Any thread.
 *
 * libpq answers a request as soon as it reads it. So it sees an empty password, except while it
 * reads a first message that is known, from a peek, to ask for SCRAM or MD5. SCRAM keeps its own
 * copy for the later messages. Whatever else a server sends finds no password to take. */
#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "sql/postgres/postgres_private.h"

constexpr int PEEK_BYTES = 256;
constexpr int REQUEST_HEADER_BYTES = 9; /* 'R', the length, the method */
constexpr int OPENSSL_WANTS_READ = 2;
constexpr int NOTHING_YET = -1;

enum method : uint8_t { METHOD_MD5 = 5, METHOD_SASL = 10 };

/* The functions come from the OpenSSL that libpq has loaded. */
static int peek_tls(void *tls, uint8_t *buf)
{
    Dl_info libpq;
    int (*peek)(void *, void *, int) = nullptr;
    int (*get_error)(const void *, int) = nullptr;
    const bool is_found = dladdr(PQresStatus(PGRES_COMMAND_OK), &libpq) != 0;
    void *library = is_found ? dlopen(libpq.dli_fname, RTLD_LAZY | RTLD_NOLOAD) : nullptr;
    if (library == nullptr) {
        return 0;
    }
    *(void **)&peek = dlsym(library, "SSL_peek");
    *(void **)&get_error = dlsym(library, "SSL_get_error");
    int bytes = peek != nullptr && get_error != nullptr ? peek(tls, buf, PEEK_BYTES) : 0;
    if (bytes < 0) {
        bytes = get_error(tls, bytes) == OPENSSL_WANTS_READ ? NOTHING_YET : 0;
    }
    (void)dlclose(library);
    return bytes;
}

/* The number of bytes that libpq would read now, 0 after a failure, or NOTHING_YET. */
static int peek_message(PGconn *pq, uint8_t *buf)
{
    void *tls = PQsslStruct(pq, "OpenSSL");
    if (tls != nullptr) {
        return peek_tls(tls, buf);
    }
    const ssize_t bytes = recv(PQsocket(pq), buf, PEEK_BYTES, MSG_PEEK | MSG_DONTWAIT);
    if (bytes < 0) {
        return errno == EAGAIN || errno == EINTR ? NOTHING_YET : 0;
    }
    return (int)bytes;
}

/* Exactly one whole message, so that no second request hides after it. */
static bool asks_for_hash(const uint8_t *message, int bytes)
{
    const uint8_t start[] = {'R', 0, 0, 0, (uint8_t)(bytes - 1), 0, 0, 0};
    return bytes >= REQUEST_HEADER_BYTES && bytes < PEEK_BYTES &&
           memcmp(message, start, sizeof start) == 0 &&
           (message[sizeof start] == METHOD_MD5 || message[sizeof start] == METHOD_SASL);
}

PostgresPollingStatusType postgres_poll_guarded(PGconn *pq, bool *has_read)
{
    char *password = PQpass(pq);
    if (PQstatus(pq) != CONNECTION_AWAITING_RESPONSE || PQgssEncInUse(pq) || password == nullptr ||
        password[0] == '\0') {
        *has_read = false;
        return PQconnectPoll(pq);
    }
    uint8_t message[PEEK_BYTES];
    const int bytes = *has_read ? 0 : peek_message(pq, message);
    if (bytes == NOTHING_YET) {
        return PGRES_POLLING_READING;
    }
    *has_read = true;
    if (asks_for_hash(message, bytes)) {
        return PQconnectPoll(pq);
    }
    const char first = password[0];
    password[0] = '\0';
    const PostgresPollingStatusType status = PQconnectPoll(pq);
    password[0] = first;
    return status;
}
