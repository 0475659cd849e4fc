/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the list of a partition's bounds. Splitting loses nothing but blanks, and a literal
 * that holds the text is one item. */
#include "adapters/postgres_mysql/partition/partition_private.h"
#include "fuzz/harness.h"

static bool check_dialect(const struct fuzz_input *in, bool is_pg)
{
    struct dr_partition p = {
        .x = {.arena = in->arena, .dialect = is_pg ? DR_SQL_POSTGRES : DR_SQL_MARIADB}};
    const char *rest = in->text;
    for (const char **item = partition_split(&p, in->text); *item != nullptr; item++) {
        must(*rest == ',' || (rest == in->text && *rest == '('));
        rest += 1 + strspn(rest + 1, " \n");
        must(strncmp(rest, *item, strlen(*item)) == 0);
        rest += strlen(*item);
    }
    must(rest == in->text || *rest == ')' || *rest == '\0');
    const char *literal = dr_sql_literal(&p.x, in->text);
    const char **item =
        partition_split(&p, dr_arena_printf(in->arena, "(%s, f(%s, 1)) TO (2)", literal, literal));
    must_equal(item[0], literal);
    must(item[1] != nullptr && item[2] == nullptr);
    return *rest == ')';
}

FUZZ_HARNESS(partition_bounds, 3000)
{
    const bool is_closed = check_dialect(in, true);
    return check_dialect(in, false) || is_closed;
}
