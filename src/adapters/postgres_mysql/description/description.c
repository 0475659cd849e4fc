/* SPDX-License-Identifier: Apache-2.0 */
/* Describes MariaDB, MySQL and PostgreSQL. Any thread. */
#include "store/description.h"

#include <limits.h>
#include <pwd.h>
#include <text/adapters/postgres_mysql/description/parameters.txt.h>
#include <unistd.h>

#include "adapters/postgres_mysql/sql_store.h"
#include "base/text.h"
#include "base/words.h"
#include "base/yaml.h"
#include "engine/privacy/subject/store.h"
#include "sql/text/traits.h"

extern const struct dr_store_holds dr_mysql_holds, dr_postgres_holds;

constexpr size_t PASSWD_BYTES = 4096;

static bool lacks_galera_uuid(const char *words)
{
    return dr_starts_with(words, "mariadb:") && strchr(words, '-') == nullptr;
}

const struct dr_store_description dr_mysql_description = {
    .name = "mysql",
    .title = "MariaDB and MySQL",
    .url = {"mysql mariadb", ":3306", "MYSQL_PWD", .allows_driver = true,
            .allows_user_alone = true},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &dr_mysql_holds,
    .subject = &dr_subject_sql,
    .rank = 5,
    .url_access = parameters_txt,
    .identity = {.is_server_wide = true, .ends_at_restart = lacks_galera_uuid},
#ifdef DROVER_STORE_MARIADB
    .ops = dr_store_mysql_ops,
#endif
    .part = "mariadb",
    .sql = &(const struct dr_sql_traits){.dialect = DR_SQL_MARIADB},
};

/* A service, or a line for any host in the password file. */
static const char *find_libpq_password(void)
{
    char path[PATH_MAX], buf[PASSWD_BYTES];
    struct passwd user, *found = nullptr;
    DR_AUTO(secret) char *text = nullptr;
    (void)getpwuid_r(geteuid(), &user, buf, sizeof buf, &found);
    const char *home = dr_or_empty(getenv("HOME"))[0] != '\0' ? getenv("HOME")
                       : found != nullptr                     ? found->pw_dir
                                                              : "";
    (void)snprintf(path, sizeof path, "%s/.pgpass", home);
    const char *given = getenv("PGPASSFILE");
    const char *file = given != nullptr && given[0] != '\0' ? given : path;
    const bool has_wildcard = access(file, R_OK) == 0 &&
                              (dr_text_load(file, DR_YAML_BYTES_MAX, &text, nullptr) != DR_OK ||
                               dr_starts_with(text, "*:") || strstr(text, "\n*:") != nullptr);
    const bool has_service = dr_or_empty(getenv("PGSERVICE"))[0] != '\0';
    return has_service || has_wildcard ? "the password of PGSERVICE or of a * in .pgpass" : nullptr;
}

const struct dr_store_description dr_postgres_description = {
    .name = "postgres",
    .title = "PostgreSQL",
    .url = {"postgres postgresql", ":5432", "PGPASSWORD", .allows_driver = true,
            .allows_user_alone = true, .defaults_to_user = true},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &dr_postgres_holds,
    .subject = &dr_subject_sql,
    .rank = 6,
    .url_access = parameters_txt,
    .example_url = "postgres://host.invalid/db",
    .find_default_password = find_libpq_password,
    .identity = {.lasting = "postgresql:"},
#ifdef DROVER_STORE_POSTGRES
    .ops = dr_store_postgres_ops,
#endif
    .sql = &(const struct dr_sql_traits){.dialect = DR_SQL_POSTGRES,
                                         .default_schema = "public",
                                         .has_child_tables = true,
                                         .has_rebuild_leftovers = true},
};
