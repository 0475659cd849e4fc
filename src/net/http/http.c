/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the HTTP requests of one handle and keeps their connections (libcurl multi). The caller
 * interprets answers and decides about retries. One thread.
 *
 * The result says whether a request may have reached its server: DR_HTTP_CONNECT means that nothing
 * was sent. Any other failure is an unknown outcome. */
#include "net/http/http.h"

#include <assert.h>
#include <curl/curl.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/version.h"

constexpr int CONNECTIONS_MAX = 64;
constexpr int PER_HOST_MAX = 4;
constexpr int64_t CONNECT_TIMEOUT_MS = 10000;
constexpr size_t ANSWER_BYTES_MAX = 1024 * 1024; /* a node answers a deletion with one line */
constexpr size_t HEAD_BYTES = 160;
constexpr int64_t POLL_MS_MAX = 1000;
constexpr int64_t RETRY_AFTER_S_MAX = 7 * 24 * 3600;

struct open_request {
    CURL *easy;
    struct curl_slist *headers;
    void *tag;
    bool (*take)(void *tag, const char *data, size_t bytes);
    struct dr_http_header *answer_headers;
    struct dr_str *answer_lines;
    dr_mono_ms started;
    size_t answer_bytes;
    size_t answer_bytes_max;
    bool is_kept; /* the whole answer, not only its head */
    struct dr_str kept;
    bool is_out_of_memory; /* for `kept` */
    size_t head_len;
    char head[HEAD_BYTES]; /* the answer's first bytes */
    char failure[CURL_ERROR_SIZE];
    struct open_request *prev, *next;
};

struct dr_http {
    CURLM *multi;
    struct open_request *open;
    uint32_t open_count;
    uint64_t connect_timeout_ms;
    char *ca_path; /* NULL: the system's authorities */
    bool is_ca_folder;
    bool uses_proxy_variables;
};

static void start_curl(void)
{
    (void)curl_global_init(CURL_GLOBAL_DEFAULT); /* a failure shows up in curl_multi_init */
}

static enum dr_code keep_authorities(struct dr_http *h, const char *path, struct dr_err *err)
{
    struct stat status;
    if (path == nullptr) {
        return DR_OK;
    }
    if (stat(path, &status) != 0 || access(path, R_OK) != 0) {
        return dr_fail(err, DR_INPUT, "cannot read the certificate authorities in %.200s: %s", path,
                       strerror(errno));
    }
    h->is_ca_folder = S_ISDIR(status.st_mode);
    h->ca_path = dr_strdup(path);
    return DR_OK;
}

enum dr_code dr_http_create(const struct dr_http_config *config, struct dr_http **out,
                            struct dr_err *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    *out = nullptr;
    (void)pthread_once(&once, start_curl);
    struct dr_http *h = dr_calloc(1, sizeof *h);
    h->multi = curl_multi_init();
    if (h->multi == nullptr) {
        dr_free(h);
        return dr_fail_nomem(err);
    }
    enum dr_code rc = keep_authorities(h, config->ca_file, err);
    if (rc != DR_OK) {
        dr_http_destroy(h);
        return rc;
    }
    h->uses_proxy_variables = config->uses_proxy_variables;
    uint32_t all = config->connections_max == 0 ? CONNECTIONS_MAX : config->connections_max;
    uint32_t each =
        config->connections_per_host_max == 0 ? PER_HOST_MAX : config->connections_per_host_max;
    h->connect_timeout_ms =
        config->connect_timeout_ms == 0 ? CONNECT_TIMEOUT_MS : config->connect_timeout_ms;
    (void)curl_multi_setopt(h->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long)all);
    (void)curl_multi_setopt(h->multi, CURLMOPT_MAX_HOST_CONNECTIONS, (long)each);
    (void)curl_multi_setopt(h->multi, CURLMOPT_MAXCONNECTS, (long)all);
    *out = h;
    return DR_OK;
}

/* Take a request out of the handle and free it; an unfinished one is cut. */
static void drop_request(struct dr_http *h, struct open_request *r)
{
    assert(h->open_count > 0);
    (void)curl_multi_remove_handle(h->multi, r->easy);
    if (r->prev != nullptr) {
        r->prev->next = r->next;
    } else {
        h->open = r->next;
    }
    if (r->next != nullptr) {
        r->next->prev = r->prev;
    }
    h->open_count--;
    curl_easy_cleanup(r->easy);
    curl_slist_free_all(r->headers);
    dr_str_fini(&r->kept);
    dr_free(r);
}

void dr_http_destroy(struct dr_http *h)
{
    if (h == nullptr) {
        return;
    }
    while (h->open != nullptr) {
        drop_request(h, h->open);
    }
    (void)curl_multi_cleanup(h->multi);
    dr_free(h->ca_path);
    dr_free(h);
}

uint32_t dr_http_open_count(const struct dr_http *h)
{
    return h->open_count;
}

static size_t take_answer(char *data, size_t one, size_t bytes, void *arg)
{
    struct open_request *r = arg;
    long status = 0;
    assert(one == 1);
    if (r->take != nullptr &&
        curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &status) == CURLE_OK && status == 200) {
        return r->take(r->tag, data, bytes) ? bytes : 0;
    }
    size_t room = HEAD_BYTES - 1 - r->head_len;
    size_t taken = bytes < room ? bytes : room;
    memcpy(r->head + r->head_len, data, taken);
    r->head_len += taken;
    r->answer_bytes += bytes;
    if (r->answer_bytes > r->answer_bytes_max) {
        return 0; /* ends the request */
    }
    r->is_out_of_memory = r->is_kept && !dr_str_try_add(&r->kept, data, bytes);
    return r->is_out_of_memory ? 0 : bytes;
}

static enum dr_code check_url(const char *url, struct dr_err *err)
{
    CURLU *parsed = curl_url();
    char *scheme = nullptr;
    enum dr_code rc = DR_OK;
    if (parsed == nullptr) {
        return dr_fail_nomem(err);
    }
    CURLUcode code = curl_url_set(parsed, CURLUPART_URL, url, CURLU_NON_SUPPORT_SCHEME);
    if (code == CURLUE_OUT_OF_MEMORY) {
        rc = dr_fail_nomem(err);
    } else if (code != CURLUE_OK ||
               curl_url_get(parsed, CURLUPART_SCHEME, &scheme, 0) != CURLUE_OK) {
        rc = dr_fail(err, DR_INPUT, "\"%.200s\" is no URL: %s", url, curl_url_strerror(code));
    } else if (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0) {
        rc = dr_fail(err, DR_INPUT, "\"%.200s\" is neither an http nor an https URL", url);
    }
    curl_free(scheme);
    curl_url_cleanup(parsed);
    return rc;
}

static bool add_line(struct open_request *r, const char *line)
{
    struct curl_slist *more = line == nullptr ? nullptr : curl_slist_append(r->headers, line);
    if (more == nullptr) {
        return false;
    }
    r->headers = more;
    return true;
}

static bool add_header(struct open_request *r, const char *name, const char *value)
{
    DR_AUTO(free) char *line = dr_asprintf("%s:%s%s", name, value[0] == '\0' ? "" : " ", value);
    return add_line(r, line);
}

static bool set_headers(struct open_request *r, const struct dr_http_request *request)
{
    const char *type = request->content_type;
    if (request->authorization != nullptr &&
        !add_header(r, "Authorization", request->authorization)) {
        return false;
    }
    if (request->idempotency_key != nullptr &&
        !add_header(r, "Idempotency-Key", request->idempotency_key)) {
        return false;
    }
    for (const char *const *line = request->headers; line != nullptr && *line != nullptr; line++) {
        if (!add_line(r, *line)) {
            return false;
        }
    }
    if (request->body != nullptr &&
        !add_header(r, "Content-Type", type == nullptr ? "application/octet-stream" : type)) {
        return false;
    }
    /* No "Expect: 100-continue": waiting for permission costs more than sending. */
    if (request->body != nullptr && !add_header(r, "Expect", "")) {
        return false;
    }
    return curl_easy_setopt(r->easy, CURLOPT_HTTPHEADER, r->headers) == CURLE_OK;
}

static bool set_body(struct open_request *r, const struct dr_http_request *request)
{
    if (request->body == nullptr) {
        return true;
    }
    /* The length comes first, because libcurl copies that many bytes. */
    return curl_easy_setopt(r->easy, CURLOPT_POSTFIELDSIZE_LARGE,
                            (curl_off_t)request->body_bytes) == CURLE_OK &&
           curl_easy_setopt(r->easy, CURLOPT_COPYPOSTFIELDS, request->body) == CURLE_OK;
}

static bool set_authorities(const struct dr_http *h, CURL *easy)
{
    if (h->ca_path == nullptr) {
        /* The portable archive's libcurl knows only Debian's place, so its launcher names the file.
         */
        const char *named =
            getenv("DROVER_PORTABLE") == nullptr ? nullptr : getenv("SSL_CERT_FILE");
        return named == nullptr || named[0] == '\0' ||
               (curl_easy_setopt(easy, CURLOPT_CAINFO, named) == CURLE_OK &&
                curl_easy_setopt(easy, CURLOPT_PROXY_CAINFO, named) == CURLE_OK);
    }
    const char *file = h->is_ca_folder ? nullptr : h->ca_path;
    const char *folder = h->is_ca_folder ? h->ca_path : nullptr;
    return curl_easy_setopt(easy, CURLOPT_CAINFO, file) == CURLE_OK &&
           curl_easy_setopt(easy, CURLOPT_CAPATH, folder) == CURLE_OK &&
           curl_easy_setopt(easy, CURLOPT_PROXY_CAINFO, file) == CURLE_OK &&
           curl_easy_setopt(easy, CURLOPT_PROXY_CAPATH, folder) == CURLE_OK;
}

/* "" means no proxy. With NULL libcurl reads the variables, all except HTTP_PROXY in capitals. */
static const char *choose_proxy(const struct dr_http *h, const char *url)
{
    if (!h->uses_proxy_variables) {
        return "";
    }
    if (strncasecmp(url, "http:", 5) != 0 || getenv("http_proxy") != nullptr) {
        return nullptr;
    }
    const char *proxy = getenv("HTTP_PROXY");
    return proxy != nullptr && proxy[0] != '\0' ? proxy : nullptr;
}

/* With "user:pass@word/x@host" libcurl takes "word" for the host, and its messages name the host.
 */
static bool has_unclear_host(const char *url)
{
    const char *sign = strchr(url, '@');
    return sign != nullptr && strchr(sign + 1, '@') != nullptr;
}

static bool set_options(const struct dr_http *h, struct open_request *r,
                        const struct dr_http_request *request)
{
    CURL *e = r->easy;
    long timeout_ms = request->timeout_ms > INT32_MAX ? INT32_MAX : (long)request->timeout_ms;
    const bool is_head = request->method != nullptr && strcmp(request->method, "HEAD") == 0;
    CURLcode failed[] = {
        curl_easy_setopt(e, CURLOPT_URL, request->url),
        curl_easy_setopt(e, CURLOPT_CUSTOMREQUEST, request->method),
        curl_easy_setopt(e, CURLOPT_NOBODY, is_head ? 1L : 0L),
        curl_easy_setopt(e, CURLOPT_FRESH_CONNECT, request->is_once ? 1L : 0L),
        curl_easy_setopt(e, CURLOPT_USERNAME, request->user),
        curl_easy_setopt(e, CURLOPT_PASSWORD, request->password),
        curl_easy_setopt(e, CURLOPT_SSLCERT, request->cert_file),
        curl_easy_setopt(e, CURLOPT_SSLKEY, request->key_file),
        curl_easy_setopt(e, CURLOPT_PRIVATE, r),
        curl_easy_setopt(e, CURLOPT_ERRORBUFFER,
                         has_unclear_host(request->url) ? nullptr : r->failure),
        curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, take_answer),
        curl_easy_setopt(e, CURLOPT_WRITEDATA, r),
        curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, timeout_ms),
        curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, (long)h->connect_timeout_ms),
        /* A name server that does not answer must not hold a request past its time limit. */
        curl_easy_setopt(e, CURLOPT_QUICK_EXIT, 1L),
        curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L),
        curl_easy_setopt(e, CURLOPT_FOLLOWLOCATION, 0L),
        curl_easy_setopt(e, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1),
        curl_easy_setopt(e, CURLOPT_PROTOCOLS_STR, "http,https"),
        /* The path is signed as it stands: no "..", no squashing. */
        curl_easy_setopt(e, CURLOPT_PATH_AS_IS, 1L),
        curl_easy_setopt(e, CURLOPT_PROXY, choose_proxy(h, request->url)),
        curl_easy_setopt(e, CURLOPT_TCP_KEEPALIVE, 1L),
        curl_easy_setopt(e, CURLOPT_USERAGENT, "drover/" DROVER_VERSION),
    };
    for (size_t i = 0; i < sizeof failed / sizeof failed[0]; i++) {
        if (failed[i] != CURLE_OK) {
            return false;
        }
    }
    return set_authorities(h, e) && set_headers(r, request) && set_body(r, request);
}

enum dr_code dr_http_start(struct dr_http *h, const struct dr_http_request *r, struct dr_err *err)
{
    assert(r->method != nullptr && r->url != nullptr);
    DR_TRY(check_url(r->url, err));
    struct open_request *open = dr_calloc(1, sizeof *open);
    open->tag = r->tag;
    open->take = r->take;
    open->answer_headers = r->answer_headers;
    open->answer_lines = r->answer_lines;
    open->is_kept = r->answer_bytes_max > 0;
    open->answer_bytes_max = open->is_kept ? r->answer_bytes_max : ANSWER_BYTES_MAX;
    open->started = dr_mono_now();
    open->easy = curl_easy_init();
    if (open->easy == nullptr || !set_options(h, open, r) ||
        curl_multi_add_handle(h->multi, open->easy) != CURLM_OK) {
        curl_easy_cleanup(open->easy); /* accepts NULL */
        curl_slist_free_all(open->headers);
        dr_free(open);
        return dr_fail_nomem(err);
    }
    open->next = h->open;
    if (h->open != nullptr) {
        h->open->prev = open;
    }
    h->open = open;
    h->open_count++;
    return DR_OK;
}

static enum dr_http_failure classify_failure(CURL *easy, CURLcode code)
{
    long sent_bytes = 0;
    if (code == CURLE_OK) {
        return DR_HTTP_NONE;
    }
    (void)curl_easy_getinfo(easy, CURLINFO_REQUEST_SIZE, &sent_bytes);
    if (sent_bytes == 0) {
        return DR_HTTP_CONNECT;
    }
    return code == CURLE_OPERATION_TIMEDOUT ? DR_HTTP_TIMEOUT : DR_HTTP_BROKEN;
}

/* One printable line, because the answer is untrusted. */
static void write_head(const struct open_request *r, char *buf, size_t buf_bytes)
{
    size_t len = 0;
    for (size_t i = 0; i < r->head_len && len + 1 < buf_bytes; i++) {
        unsigned char c = (unsigned char)r->head[i];
        buf[len++] = c >= ' ' && c < 0x7F ? (char)c : c == '\n' || c == '\r' ? ' ' : '?';
    }
    while (len > 0 && buf[len - 1] == ' ') {
        len--;
    }
    buf[len] = '\0';
}

static const char *read_header(CURL *easy, const char *name)
{
    struct curl_header *header = nullptr;
    return curl_easy_header(easy, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value
                                                                                   : "";
}

static uint64_t read_backoff_ms(CURL *easy)
{
    uint64_t seconds = 0;
    if (!dr_parse_u64(read_header(easy, "X-Weave-Backoff"), &seconds)) {
        return 0;
    }
    return (seconds > RETRY_AFTER_S_MAX ? RETRY_AFTER_S_MAX : seconds) * 1000;
}

static void fill_answer(struct open_request *r, CURLcode code, struct dr_http_answer *out)
{
    *out = (struct dr_http_answer){.tag = r->tag, .failure = classify_failure(r->easy, code)};
    out->elapsed_ms = (uint64_t)(dr_mono_now() - r->started);
    out->is_untrusted = code == CURLE_PEER_FAILED_VERIFICATION ||
                        code == CURLE_SSL_CACERT_BADFILE || code == CURLE_SSL_CERTPROBLEM;
    if (out->failure != DR_HTTP_NONE) {
        const char *text = r->failure[0] != '\0' ? r->failure : curl_easy_strerror(code);
        if (r->is_out_of_memory) {
            text = "there is not enough memory for the answer";
        } else if (code == CURLE_WRITE_ERROR) {
            (void)snprintf(out->detail, sizeof out->detail,
                           "the answer is longer than %zu bytes; is this the right server?",
                           r->answer_bytes_max);
            return;
        }
        (void)snprintf(out->detail, sizeof out->detail, "%s", text);
        return;
    }
    long status = 0;
    curl_off_t retry_after_s = 0;
    (void)curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(r->easy, CURLINFO_RETRY_AFTER, &retry_after_s);
    if (retry_after_s > RETRY_AFTER_S_MAX) {
        retry_after_s = RETRY_AFTER_S_MAX;
    }
    out->status = status > 0 ? (uint32_t)status : 0;
    out->retry_after_ms = retry_after_s > 0 ? (uint64_t)retry_after_s * 1000 : 0;
    out->backoff_ms = read_backoff_ms(r->easy);
    for (struct dr_http_header *h = r->answer_headers; h != nullptr && h->name != nullptr; h++) {
        dr_copy_text(h->value, sizeof h->value, read_header(r->easy, h->name));
    }
    for (struct curl_header *h = nullptr;
         r->answer_lines != nullptr &&
         (h = curl_easy_nextheader(r->easy, CURLH_HEADER, -1, h)) != nullptr;) {
        dr_str_addf(r->answer_lines, "%s:%s\n", h->name, h->value);
    }
    write_head(r, out->detail, sizeof out->detail);
    if (r->is_kept && r->kept.len > 0) {
        out->body_bytes = r->kept.len;
        out->body = dr_str_take(&r->kept);
    }
}

/* The next finished request, if there is one. */
static bool take_finished(struct dr_http *h, struct dr_http_answer *out)
{
    CURLMsg *message = nullptr;
    int left = 0;
    while ((message = curl_multi_info_read(h->multi, &left)) != nullptr) {
        if (message->msg != CURLMSG_DONE) {
            continue;
        }
        CURLcode code = message->data.result; /* the message goes with its handle */
        char *private = nullptr;
        (void)curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &private);
        struct open_request *r = (struct open_request *)(void *)private;
        assert(r != nullptr);
        fill_answer(r, code, out);
        drop_request(h, r);
        return true;
    }
    return false;
}

static enum dr_code explain_multi(CURLMcode code, const char *what, struct dr_err *err)
{
    if (code == CURLM_OUT_OF_MEMORY) {
        return dr_fail_nomem(err);
    }
    return dr_fail(err, DR_INTERNAL, "HTTP %s: %s", what, curl_multi_strerror(code));
}

enum dr_code dr_http_wait(struct dr_http *h, uint64_t wait_ms, struct dr_http_answer *out,
                          bool *has_out, struct dr_err *err)
{
    *has_out = false;
    dr_mono_ms start = dr_mono_now();
    for (;;) {
        if (take_finished(h, out)) {
            *has_out = true;
            return DR_OK;
        }
        int running = 0;
        CURLMcode code = curl_multi_perform(h->multi, &running);
        if (code != CURLM_OK) {
            return explain_multi(code, "work", err);
        }
        if (take_finished(h, out)) {
            *has_out = true;
            return DR_OK;
        }
        uint64_t passed = (uint64_t)(dr_mono_now() - start);
        if (passed >= wait_ms) {
            return DR_OK;
        }
        uint64_t left = wait_ms - passed;
        code = curl_multi_poll(h->multi, nullptr, 0, left > POLL_MS_MAX ? POLL_MS_MAX : (int)left,
                               nullptr);
        if (code != CURLM_OK) {
            return explain_multi(code, "wait", err);
        }
    }
}
