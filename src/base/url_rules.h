/* SPDX-License-Identifier: Apache-2.0 */
/* How the URLs of one store are read. Part of its description (store/description.h). */
#pragma once

constexpr int DR_STORES_MAX = 24;

struct dr_url_rules {
    const char *schemes;           /* separated by spaces */
    const char *port;              /* the default, as ":5432"; may be NULL */
    const char *password_variable; /* read if the URL has no password; may be NULL */
    bool is_file;                  /* a local path follows the scheme */
    bool host_is_database;         /* as a bucket is; such a URL has no parameters */
    bool allows_driver;            /* also "jdbc:SCHEME:" and "SCHEME+DRIVER:" */
    bool allows_user_alone;        /* otherwise "//WORD@host" is hidden as a secret */
    bool has_raw_password;         /* it may contain "?", so the host follows the last @ */
    bool needs_slash;              /* between the hosts and the options */
    bool defaults_to_user;         /* without a path, the database is named like the user */
};

/* Keeps both pointers. Call it before any thread starts. */
void dr_url_register(const char *engine, const struct dr_url_rules *rules);
/* All fields are zero for an unknown scheme. */
const struct dr_url_rules *dr_url_rules(const char *url);
