/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a client from a URL and the AWS settings, and builds its addresses. Any thread. */
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/url.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

#define LOWER_AND_DIGITS "abcdefghijklmnopqrstuvwxyz0123456789"
#define NAME_CHARACTERS LOWER_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_"

constexpr int ATTEMPTS = 8;
constexpr int ATTEMPTS_MAX = 1000;
constexpr size_t BUCKET_BYTES_MAX = 255;
constexpr int PREFIX_BYTES_MAX = 700;

bool s3_is_region(const char *text)
{
    const size_t len = strlen(text);
    return len > 0 && len < S3_REGION_BYTES && strspn(text, NAME_CHARACTERS) == len;
}

bool s3_has_dot_part(const char *path)
{
    for (const char *at = path; (at = strchr(at, '.')) != nullptr; at++) {
        const char after = at[at[1] == '.' ? 2 : 1];
        if ((at == path || at[-1] == '/') && (after == '/' || after == '\0')) {
            return true;
        }
    }
    return false;
}

void s3_copy_region(struct dr_s3 *s3, char region_out[S3_REGION_BYTES])
{
    pthread_mutex_lock(&s3->lock);
    memcpy(region_out, s3->region, S3_REGION_BYTES);
    pthread_mutex_unlock(&s3->lock);
}

static const struct partition {
    const char *region_prefix, *domain, *dualstack_domain;
} partitions[] = {
    {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
    {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
    {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
    {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
    {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
    {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
    {"", "amazonaws.com", "api.aws"},
};

static const struct partition *partition_of(const char *region)
{
    const struct partition *p = partitions;
    while (!dr_starts_with(region, p->region_prefix)) {
        p++;
    }
    return p;
}

char *s3_amazon_sts(const struct dr_s3 *s3, const char *region, char url[S3_AMAZON_URL_BYTES])
{
    const struct partition *p = partition_of(region);
    const bool is_fips_anyway = !s3->is_sts_dualstack && dr_starts_with(region, "us-gov-");
    (void)snprintf(url, S3_AMAZON_URL_BYTES, "https://sts%s.%s.%s/",
                   s3->is_fips && !is_fips_anyway ? "-fips" : "", region,
                   s3->is_sts_dualstack ? p->dualstack_domain : p->domain);
    return url;
}

bool s3_is_loopback(const char *url)
{
    struct dr_url_part host = {};
    uint32_t port = 0;
    char text[INET_ADDRSTRLEN + 1];
    struct in_addr address;
    const struct dr_url parts = dr_url_split(url, true);
    if (parts.hosts.at == nullptr || parts.user.at != nullptr ||
        dr_url_address(parts.hosts, &host, &port) != nullptr || host.len >= sizeof text) {
        return false;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)host.len, host.at);
    return strcmp(text, "localhost") == 0 || strcmp(text, "::1") == 0 ||
           (inet_pton(AF_INET, text, &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

static void add_path(const char *text, struct dr_str *out)
{
    for (; *text != '\0'; text++) {
        const char one[] = {*text, '\0'};
        if (*text == '/') {
            dr_str_add(out, one);
        } else {
            dr_str_add_percent(out, one);
        }
    }
}

void s3_add_address(const struct dr_s3 *s3, const char *region, const char *name,
                    struct dr_str *out)
{
    char amazon[S3_AMAZON_URL_BYTES];
    (void)snprintf(amazon, sizeof amazon, "https://s3%s%s.%s.%s", s3->is_fips ? "-fips" : "",
                   s3->is_dualstack ? ".dualstack" : "", region, partition_of(region)->domain);
    const char *endpoint = s3->endpoint == nullptr ? amazon : s3->endpoint;
    const char *host = strchr(endpoint, ':') + strlen("://");
    if (s3->is_virtual_host) {
        dr_str_addf(out, "%.*s%s.%s/", (int)(host - endpoint), endpoint, s3->bucket, host);
    } else {
        dr_str_addf(out, "%s/%s%s", endpoint, s3->bucket, name == nullptr ? "" : "/");
    }
    if (name != nullptr) {
        add_path(s3->prefix, out);
        add_path(name, out);
    }
}

enum dr_code s3_http_create(const struct dr_s3 *s3, bool may_use_proxy, struct dr_http **out,
                            struct dr_err *err)
{
    const struct dr_http_config config = {.ca_file = s3->ca_file,
                                          .uses_proxy_variables = may_use_proxy};
    return dr_http_create(&config, out, err);
}

static size_t length_without_slashes(const char *text)
{
    size_t len = strlen(text);
    while (len > 0 && text[len - 1] == '/') {
        len--;
    }
    return len;
}

/* As in the AWS CLI, the prefix is plain text, without percent escapes. */
static enum dr_code read_url(struct dr_s3 *s3, const char *url, struct dr_err *err)
{
    const char *bucket = strncasecmp(url, "s3://", 5) == 0 ? url + 5 : "";
    const size_t bucket_len = strspn(bucket, NAME_CHARACTERS ".");
    const char *rest = bucket + bucket_len;
    if (bucket_len == 0 || bucket_len > BUCKET_BYTES_MAX || bucket[0] == '.' ||
        (*rest != '/' && *rest != '\0') || strchr(rest, '?') != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "a bucket is written s3://BUCKET or s3://BUCKET/PREFIX; set its endpoint "
                       "and keys in AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    }
    const int len = (int)length_without_slashes(rest);
    const char *path = dr_arena_printf(s3->arena, "%.*s/", len, rest);
    s3->bucket = dr_arena_printf(s3->arena, "%.*s", (int)bucket_len, bucket);
    s3->url = dr_arena_printf(s3->arena, "s3://%.*s", (int)bucket_len + len, bucket);
    s3->prefix = path + 1;
    if (len > PREFIX_BYTES_MAX + 1 || strstr(path, "//") != nullptr || s3_has_dot_part(path)) {
        return dr_fail(err, DR_INPUT,
                       "the prefix in bucket %s must have at most %d bytes, and no part that is "
                       "empty, \".\" or \"..\"",
                       s3->bucket, PREFIX_BYTES_MAX);
    }
    return DR_OK;
}

static bool is_on(const char *value)
{
    return value != nullptr && strcasecmp(value, "true") == 0;
}

static enum dr_code read_endpoint(struct dr_s3 *s3, const struct s3_profile *profile,
                                  const char *variable, const char *key, const char **out,
                                  struct dr_err *err)
{
    const char *url = s3_setting(nullptr, variable, nullptr);
    if (is_on(s3_setting(profile, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
                         "ignore_configured_endpoint_urls"))) {
        return DR_OK;
    }
    if (url == nullptr) {
        variable = "AWS_ENDPOINT_URL";
        url = s3_setting(profile, variable, key);
    }
    if (url == nullptr && s3->endpoint == nullptr && profile->lacks_services) {
        return dr_fail(err, DR_INPUT,
                       "the AWS profile \"%.100s\" names a services section that does not exist",
                       profile->name);
    }
    if (url == nullptr && (url = s3_setting(profile, nullptr, "endpoint_url")) == nullptr) {
        return DR_OK;
    }
    char *copy = dr_arena_strdup(s3->arena, url);
    dr_copy_trimmed(copy, strlen(url) + 1, url);
    copy[length_without_slashes(copy)] = '\0';
    if ((strncasecmp(copy, "http://", 7) != 0 && strncasecmp(copy, "https://", 8) != 0) ||
        strpbrk(copy, "@?# ") != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "%s (or the profile's endpoint_url) must be https://HOST[:PORT] or "
                       "http://HOST[:PORT]",
                       variable);
    }
    *out = copy;
    return DR_OK;
}

static enum dr_code read_addressing(struct dr_s3 *s3, const struct s3_profile *profile,
                                    struct dr_err *err)
{
    const char *style = s3_setting(profile, "DROVER_S3_ADDRESSING", "s3.addressing_style");
    if (style == nullptr || strcmp(style, "auto") == 0) {
        /* Amazon's certificate does not cover a name with dots. */
        s3->is_virtual_host = s3->endpoint == nullptr &&
                              strspn(s3->bucket, LOWER_AND_DIGITS "-") == strlen(s3->bucket);
        return DR_OK;
    }
    s3->is_virtual_host = strcmp(style, "virtual") == 0;
    if (!s3->is_virtual_host && strcmp(style, "path") != 0) {
        return dr_fail(err, DR_INPUT,
                       "DROVER_S3_ADDRESSING (or the profile's addressing_style) must be auto, "
                       "path or virtual");
    }
    return DR_OK;
}

/* As in the AWS CLI, an endpoint that is named wins over FIPS and dual-stack. */
static enum dr_code read_variants(struct dr_s3 *s3, const struct s3_profile *profile,
                                  struct dr_err *err)
{
    static const char dualstack[] = "AWS_USE_DUALSTACK_ENDPOINT";
    const char *for_s3 = s3_setting(profile, dualstack, "s3.use_dualstack_endpoint");
    s3->is_fips = is_on(s3_setting(profile, "AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint"));
    s3->is_sts_dualstack = is_on(s3_setting(profile, dualstack, "use_dualstack_endpoint"));
    s3->is_dualstack = for_s3 != nullptr ? is_on(for_s3) : s3->is_sts_dualstack;
    if (s3->is_fips && s3->endpoint == nullptr && dr_starts_with(s3->region, "cn-")) {
        return dr_fail(err, DR_INPUT, "AWS_USE_FIPS_ENDPOINT: %s has no such endpoint", s3->region);
    }
    return DR_OK;
}

static enum dr_code read_encryption(struct dr_s3 *s3, const char *variable,
                                    const char *key_variable, struct s3_encryption *out,
                                    struct dr_err *err)
{
    const char *method = s3_setting(nullptr, variable, nullptr);
    const char *key = s3_setting(nullptr, key_variable, nullptr);
    out->variable = variable;
    if (method != nullptr) {
        if (!dr_is_listed(method, "AES256 aws:kms aws:kms:dsse")) {
            return dr_fail(err, DR_INPUT, "%s must be AES256, aws:kms or aws:kms:dsse", variable);
        }
        out->line[0] = dr_arena_printf(s3->arena, S3_ENCRYPTION_HEADER ": %s", method);
    }
    if (key != nullptr) {
        if (method == nullptr || !dr_starts_with(method, "aws:kms") ||
            strpbrk(key, " \r\n") != nullptr) {
            return dr_fail(err, DR_INPUT, "%s must be a key's id or ARN, and needs %s=aws:kms",
                           key_variable, variable);
        }
        out->line[1] = dr_arena_printf(s3->arena, S3_ENCRYPTION_HEADER "-aws-kms-key-id: %s", key);
    }
    return DR_OK;
}

static enum dr_code read_settings(struct dr_s3 *s3, const struct s3_profile *profile,
                                  struct dr_err *err)
{
    const char *region = s3_setting(nullptr, "AWS_REGION", nullptr);
    const char *attempts = s3_setting(profile, "AWS_MAX_ATTEMPTS", "max_attempts");
    const char *ca_file = s3_setting(profile, "AWS_CA_BUNDLE", "ca_bundle");
    if (region == nullptr) {
        region = s3_setting(profile, "AWS_DEFAULT_REGION", "region");
    }
    if (region != nullptr && !s3_is_region(region)) {
        return dr_fail(err, DR_INPUT,
                       "AWS_REGION (or the profile's region) must be a name such as eu-west-1");
    }
    dr_copy_text(s3->region, sizeof s3->region, region == nullptr ? "us-east-1" : region);
    s3->attempts_max = ATTEMPTS;
    if (attempts != nullptr && (!dr_parse_u64(attempts, &s3->attempts_max) ||
                                s3->attempts_max < 1 || s3->attempts_max > ATTEMPTS_MAX)) {
        return dr_fail(err, DR_INPUT, "AWS_MAX_ATTEMPTS must be 1 to %d", ATTEMPTS_MAX);
    }
    if (ca_file != nullptr) {
        s3->ca_file = dr_arena_strdup(s3->arena, ca_file);
    }
    DR_TRY(
        read_endpoint(s3, profile, "AWS_ENDPOINT_URL_S3", "s3.endpoint_url", &s3->endpoint, err));
    DR_TRY(read_endpoint(s3, profile, "AWS_ENDPOINT_URL_STS", "sts.endpoint_url", &s3->sts_endpoint,
                         err));
    DR_TRY(read_encryption(s3, "DROVER_ARCHIVE_SSE", "DROVER_ARCHIVE_SSE_KEY_ID",
                           &s3->archive_encryption, err));
    DR_TRY(read_encryption(s3, "DROVER_RESTORE_SSE", "DROVER_RESTORE_SSE_KEY_ID",
                           &s3->restore_encryption, err));
    return read_addressing(s3, profile, err);
}

enum dr_code dr_s3_create(const char *url, struct dr_s3 **out, struct dr_err *err)
{
    struct s3_profile profile = {};
    struct dr_http *probe = nullptr;
    struct dr_s3 *s3 = dr_calloc(1, sizeof *s3);
    *out = nullptr;
    pthread_mutex_init(&s3->lock, nullptr);
    dr_mono_cond_init(&s3->renewed);
    s3->arena = dr_arena_create(1024);
    enum dr_code rc = read_url(s3, url, err);
    if (rc != DR_OK || (rc = s3_profile_init(&profile, err)) != DR_OK ||
        (rc = read_settings(s3, &profile, err)) != DR_OK ||
        (rc = read_variants(s3, &profile, err)) != DR_OK ||
        (rc = s3_http_create(s3, false, &probe, err)) != DR_OK) {
        dr_s3_destroy(s3);
        s3 = nullptr;
    }
    dr_http_destroy(probe);
    s3_profile_fini(&profile);
    *out = s3;
    return rc;
}

void dr_s3_destroy(struct dr_s3 *s3)
{
    if (s3 == nullptr) {
        return;
    }
    while (s3->idle_count > 0) {
        dr_http_destroy(s3->idle[--s3->idle_count]);
    }
    pthread_cond_destroy(&s3->renewed);
    pthread_mutex_destroy(&s3->lock);
    dr_arena_destroy(s3->arena);
    explicit_bzero(s3, sizeof *s3);
    dr_free(s3);
}

void dr_s3_hide_names(struct dr_s3 *s3)
{
    s3->hides_names = true;
}

const char *dr_s3_url(const struct dr_s3 *s3)
{
    return s3->url;
}

const char *dr_s3_endpoint(const struct dr_s3 *s3)
{
    return s3->endpoint == nullptr ? "" : s3->endpoint;
}
