/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter's table of functions. Rows are Manticore's own business: they are moved by its
 * replication, so there is nothing to walk, erase or put back. */
#include "adapters/manticore/manticore_private.h"

static enum dr_code open_store(const char *url, void **impl, struct dr_err *err)
{
    struct manticore_store *s = nullptr;
    enum dr_code rc = manticore_open(url, &s, err);
    *impl = s;
    return rc;
}

static void close_store(void *impl)
{
    manticore_close(impl);
}

static enum dr_code fail_rows(const struct manticore_store *s, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED,
                   "Manticore node %s: drover makes, moves and drops sharded tables here; it does "
                   "not read or delete their rows",
                   s->shown);
}

static enum dr_code survey(void *impl, const char *database, const struct dr_filter *filter,
                           struct dr_survey *out, struct dr_err *err)
{
    return fail_rows(impl, err);
}

static enum dr_code epoch(void *impl, const char *collection, uint64_t *out, struct dr_err *err)
{
    *out = 0; /* layouts live in the catalog */
    return DR_OK;
}

static enum dr_code count(void *impl, const struct dr_range *range, uint64_t *out,
                          struct dr_err *err)
{
    return fail_rows(impl, err);
}

static enum dr_code scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    return fail_rows(impl, err);
}

static enum dr_code change(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    return fail_rows(impl, err);
}

const struct dr_store_ops *dr_store_manticore_ops(void)
{
    static const struct dr_store_ops ops = {
        .can = DR_CAN_COMMAND,
        .open = open_store,
        .close = close_store,
        .survey = survey,
        .epoch = epoch,
        .health = manticore_health,
        .count = count,
        .scan = scan,
        .erase = change,
        .probe = change,
        .restore = change,
        .command = manticore_command,
        .survey_spec = manticore_survey_spec,
        .check = manticore_check,
    };
    return &ops;
}
