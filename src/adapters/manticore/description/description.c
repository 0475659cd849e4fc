/* SPDX-License-Identifier: Apache-2.0 */
/* Describes Manticore. Pure. */
#include "store/description.h"

#include <text/adapters/manticore/description/parameters.txt.h>

#include "adapters/manticore/manticore_store.h"

static const struct dr_store_exemption exemptions[] = {
    {"items", "drover manages its tables, and never reads or deletes their rows"}, {}};

const struct dr_store_description dr_manticore_description = {
    .name = "manticore",
    .title = "Manticore",
    .exemptions = exemptions,
    .url = {"manticore", ":9306", .allows_user_alone = true},
    .nouns = {"table", "TABLE", "rows"},
    .url_access = parameters_txt,
#ifdef DROVER_STORE_MANTICORE
    .ops = dr_store_manticore_ops,
#endif
};
