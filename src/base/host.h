/* SPDX-License-Identifier: Apache-2.0 */
/* Host names as HTTP clients write them. Pure. */
#pragma once

#include <stddef.h>

constexpr size_t DR_HOST_BYTES = 256;

struct dr_host {
    /* In lower case, without port, brackets or trailing dot, and with one spelling per address. */
    char name[DR_HOST_BYTES];
    bool is_loopback;
};

/* Reads "name", "1.2.3.4" or "[v6]", each with an optional ":port". False for anything else. */
bool dr_host_parse(const char *text, size_t bytes, struct dr_host *out);
/* The same for the host of "scheme://[user@]host[:port][/...]". */
bool dr_host_of_url(const char *url, struct dr_host *out);
