/* SPDX-License-Identifier: Apache-2.0 */
/* Opens nodes whose URL names several hosts: a primary and its standbys. Every host is asked,
 * because a former primary may come back and take writes again. Any thread. */
#include <string.h>

#include "base/named.h"
#include "base/str.h"
#include "base/text.h"
#include "shard_admin/front_private.h"

constexpr int HOSTS_MAX = 8;

struct search {
    const char *url;
    struct dr_store *primary;
    struct dr_url_part primary_host;
    struct dr_str standbys; /* ",host" for each */
    struct dr_err first_failure;
};

char *admin_url_at(const char *url, struct dr_url_part host, const char *option)
{
    const struct dr_url parts = dr_url_split(url, true);
    const char *separator = parts.options.at == nullptr ? "?" : "&";
    return dr_asprintf("%.*s%.*s%s%s%s", (int)(parts.hosts.at - url), url, (int)host.len, host.at,
                       parts.hosts.at + parts.hosts.len, option[0] == '\0' ? "" : separator,
                       option);
}

static size_t count_hosts(const char *url)
{
    const char *engine = dr_url_engine(url);
    size_t count = 0;
    if (engine == nullptr || (strcmp(engine, "postgres") != 0 && strcmp(engine, "mysql") != 0)) {
        return 1;
    }
    for (struct dr_url_part rest = dr_url_split(url, true).hosts; rest.at != nullptr; count++) {
        (void)dr_url_next(&rest, ',');
    }
    return count;
}

static enum dr_code ask_host(struct search *s, struct dr_url_part host, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    struct dr_err why = {};
    /* A dead standby must not hold up the work for long, unless the URL sets a limit of its own. */
    bool is_patient = s->primary == nullptr || strstr(s->url, "connect_timeout=") != nullptr;
    DR_AUTO(free) char *url = admin_url_at(s->url, host, is_patient ? "" : "connect_timeout=2");
    enum dr_code rc = dr_store_open(url, &store, &why);
    if (rc == DR_OK) {
        rc = dr_shard_check_writable(store, &why);
    }
    if (rc == DR_OK && s->primary == nullptr) {
        s->primary = store;
        s->primary_host = host;
        return DR_OK;
    }
    dr_store_close(store);
    if (rc == DR_OK) {
        return dr_fail(err, DR_UNREACHABLE,
                       "both %.*s and %.*s take writes; stop the former primary, or name the right "
                       "one with drover table node failover NODE --url URL",
                       (int)s->primary_host.len, s->primary_host.at, (int)host.len, host.at);
    }
    if (rc == DR_INPUT || rc == DR_UNSUPPORTED || rc == DR_NOMEM) {
        return dr_fail_as(err, rc, &why);
    }
    if (rc == DR_READONLY) {
        dr_str_addf(&s->standbys, ",%.*s", (int)host.len, host.at);
    } else if (s->first_failure.code == DR_OK) {
        s->first_failure = why;
    }
    return DR_OK;
}

static enum dr_code find_primary(struct search *s, struct dr_err *err)
{
    for (struct dr_url_part rest = dr_url_split(s->url, true).hosts; rest.at != nullptr;) {
        DR_TRY(ask_host(s, dr_url_next(&rest, ','), err));
    }
    if (s->primary == nullptr) {
        return dr_fail(err, DR_UNREACHABLE, "none of its hosts takes writes (%s)",
                       s->first_failure.code == DR_OK ? "all are standbys" : s->first_failure.msg);
    }
    return DR_OK;
}

static char *current_url(const struct search *s)
{
    const struct dr_url_part hosts = dr_url_split(s->url, true).hosts;
    if (s->primary_host.at == nullptr) {
        return dr_strdup(s->url);
    }
    return dr_asprintf("%.*s%.*s%s%s", (int)(hosts.at - s->url), s->url, (int)s->primary_host.len,
                       s->primary_host.at, dr_str_text(&s->standbys), hosts.at + hosts.len);
}

static enum dr_code open_url(const char *url, struct dr_store **out, char **current_url_out,
                             struct dr_err *err)
{
    struct search s = {.url = url};
    size_t count = count_hosts(url);
    *out = nullptr;
    if (count > HOSTS_MAX) {
        return dr_fail(err, DR_INPUT, "a node's URL may name at most %d hosts", HOSTS_MAX);
    }
    if (dr_sqldb_url_is_open_ended(url)) { /* every machine and front must find the same node */
        return dr_fail(err, DR_INPUT, "a node's URL must name its host and its database");
    }
    enum dr_code rc = count > 1 ? find_primary(&s, err) : dr_store_open(url, &s.primary, err);
    if (rc == DR_OK && current_url_out != nullptr) {
        *current_url_out = current_url(&s);
    }
    dr_str_fini(&s.standbys);
    if (rc != DR_OK) {
        dr_store_close(s.primary);
        return rc;
    }
    *out = s.primary;
    return DR_OK;
}

enum dr_code dr_shard_open(const char *url, struct dr_store **out, char **current_url_out,
                           struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    *out = nullptr;
    enum dr_code rc = dr_named_resolve(url, &resolved, err);
    if (resolved == nullptr) {
        return rc == DR_OK ? open_url(url, out, current_url_out, err) : rc;
    }
    rc = current_url_out == nullptr ? DR_OK : dr_named_record(url, current_url_out, err);
    if (rc == DR_OK) {
        rc = open_url(resolved, out, nullptr, err);
    }
    if (rc != DR_OK && current_url_out != nullptr) {
        dr_free(*current_url_out);
        *current_url_out = nullptr;
    }
    return rc;
}
