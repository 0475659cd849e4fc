/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as MariaDB's option file. Nothing is connected. The options that are stored with a URL
 * name the same server and never the password, and a later setting wins whatever it holds. */
#include "fuzz/harness.h"
#include "sql/mariadb/mariadb_private.h"

#define MARK "Zq9x"

static bool read_file(const struct fuzz_input *in, const char *text, struct dr_sqldb_url *out,
                      struct dr_str *stored)
{
    struct dr_err err = {};
    const char *url = dr_arena_printf(in->arena, "mysql:///?read_default_file=%s",
                                      fuzz_write_file(text, strlen(text)));
    dr_str_add(stored, url);
    must_succeed(dr_sqldb_url_read(url, out, &err), &err);
    const enum dr_code rc = mariadb_link_fill_url(out, stored, &err);
    must(strstr(err.msg, MARK) == nullptr && strstr(stored->data, MARK) == nullptr);
    return is_ok(rc, &err);
}

static void add_password(struct dr_str *file, const char *password)
{
    dr_str_add(file, "\n[client]\npassword = \"");
    for (; *password != '\0'; password++) {
        dr_str_add(file, strchr("\"\\\n", *password) != nullptr ? "\\" : "");
        dr_str_addc(file, *password == '\n' ? 'n' : *password);
    }
    dr_str_add(file, "\" # a comment\n");
}

static void check_stored(const struct dr_sqldb_url *u, const char *url)
{
    struct dr_sqldb_url again;
    struct dr_err err = {};
    must_succeed(dr_sqldb_url_read(url, &again, &err), &err);
    must_equal(again.host, u->host);
    must_equal(again.socket, u->socket);
    must_equal(again.user, u->user);
    must_equal(again.database, u->database);
    must(u->socket != nullptr || again.port == u->port);
    dr_sqldb_url_fini(&again);
}

FUZZ_HARNESS(my_cnf, 2000)
{
    struct dr_str file = {}, stored = {};
    struct dr_sqldb_url u;
    if (strstr(in->text, "!include") != nullptr || strstr(in->text, MARK) != nullptr) {
        return false; /* it would read other files */
    }
    const char *password = dr_arena_printf(in->arena, MARK "%s", in->text);
    dr_str_add(&file, in->text);
    add_password(&file, password);
    const bool is_read = read_file(in, file.data, &u, &stored);
    if (is_read) {
        must_equal(u.password, password);
        check_stored(&u, stored.data);
    }
    dr_sqldb_url_fini(&u);
    dr_str_fini(&file);
    dr_str_fini(&stored);
    return is_read;
}
