/* SPDX-License-Identifier: Apache-2.0 */
/* Normalizes host names, so that they can be compared. Pure: no name is ever resolved. */
#include "base/host.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <netinet/in.h>
#include <string.h>

#include "base/url.h"

/* The usual entries of /etc/hosts. Nobody can register these names. */
static const char *const loopback_names[] = {"localhost", "localhost.localdomain", "ip6-localhost",
                                             "ip6-loopback"};

static bool normalize_name(struct dr_host *h)
{
    struct in_addr address;
    size_t length = strlen(h->name);
    if (length > 0 && h->name[length - 1] == '.') {
        h->name[--length] = '\0';
    }
    for (size_t i = 0; i < length; i++) {
        h->name[i] = (char)tolower((unsigned char)h->name[i]);
    }
    h->is_loopback =
        inet_pton(AF_INET, h->name, &address) == 1 && ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET;
    for (size_t i = 0; i < sizeof loopback_names / sizeof loopback_names[0]; i++) {
        h->is_loopback |= strcmp(h->name, loopback_names[i]) == 0;
    }
    return length > 0 && h->name[length - 1] != '.' &&
           strspn(h->name, "abcdefghijklmnopqrstuvwxyz0123456789-._") == length;
}

static bool normalize_v6(struct dr_host *h)
{
    constexpr int MAPPED_V4_AT = 12;
    struct in6_addr address;
    if (inet_pton(AF_INET6, h->name, &address) != 1) {
        return false;
    }
    if (IN6_IS_ADDR_V4MAPPED(&address)) {
        return inet_ntop(AF_INET, &address.s6_addr[MAPPED_V4_AT], h->name, sizeof h->name) !=
                   nullptr &&
               normalize_name(h);
    }
    h->is_loopback = IN6_IS_ADDR_LOOPBACK(&address);
    return inet_ntop(AF_INET6, &address, h->name, sizeof h->name) != nullptr;
}

bool dr_host_parse(const char *text, size_t bytes, struct dr_host *out)
{
    struct dr_url_part name = {};
    uint32_t port = 0;
    memset(out, 0, sizeof *out);
    if (bytes > 0 && text[bytes - 1] == ':') { /* an empty port means the default */
        bytes--;
    }
    if (dr_url_address((struct dr_url_part){text, bytes}, &name, &port) != nullptr ||
        name.len == 0 || name.len >= sizeof out->name || memchr(text, '\0', bytes) != nullptr) {
        return false;
    }
    memcpy(out->name, name.at, name.len);
    return text[0] == '[' ? normalize_v6(out) : normalize_name(out);
}

bool dr_host_of_url(const char *url, struct dr_host *out)
{
    const char *from = strstr(url, "://");
    from = from == nullptr ? url : from + strlen("://");
    const char *upto = from + strcspn(from, "/?#");
    const char *sign = memrchr(from, '@', (size_t)(upto - from));
    from = sign == nullptr ? from : sign + 1;
    return dr_host_parse(from, (size_t)(upto - from), out);
}
