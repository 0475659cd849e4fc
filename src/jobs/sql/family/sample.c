/* SPDX-License-Identifier: Apache-2.0 */
/* Reads some of the chosen rows for a dry run. Runs on the planning thread. */
#include "jobs/sql/family/kind.h"

#include <inttypes.h>

#include "engine/job/sample.h"
#include "jobs/sql/family/model_private.h"

struct reading {
    struct family_db *db;
    struct dr_batch *batch;
    struct dr_str encoded;
};

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct reading *r = arg;
    dr_str_clear(&r->encoded);
    dr_values_encode(value, count, &r->encoded);
    if (family_ok(r->db)) {
        r->db->x.rc = dr_batch_add(r->batch, "", 0, r->encoded.data, r->encoded.len, &r->db->err);
    }
    return DR_OK;
}

/* A table without a key has no set of chosen rows. */
static void read_chosen(struct family_model *m, const struct family_table *t, const char *reads,
                        uint64_t count, struct reading *r)
{
    struct family_db *db = m->db;
    if (t->key.count > 0) {
        dr_sql_each(&db->x, take_row, r,
                    "SELECT %s FROM %s WHERE (%s) IN (SELECT * FROM (SELECT %s FROM %s ORDER BY %s "
                    "LIMIT %" PRIu64 ") first_chosen) ORDER BY %s",
                    reads, t->quoted, t->key.text, t->key.text, family_census_chosen(m, t),
                    t->key.text, count, t->key.text);
        return;
    }
    dr_sql_enter_zone(&db->x, m->zone);
    db->x.returns_columns = true;
    dr_sql_each(&db->x, take_row, r, "SELECT %s FROM %s WHERE %s LIMIT %" PRIu64, reads, t->quoted,
                family_erasable(db, t, t->seed), count);
    dr_sql_leave_zone(&db->x, m->zone);
}

static void add_table(struct family_model *m, struct family_table *t, uint64_t count,
                      struct dr_sample *sample)
{
    struct family_db *db = m->db;
    struct reading r = {.db = db};
    const struct family_layout *layout = family_layout_of(m, t, nullptr, true);
    if (!family_ok(db)) {
        return;
    }
    DR_AUTO(json) json_t *schema = dr_sql_schema_json(db->server, json_pack("[O]", layout->entry));
    DR_AUTO(free) char *text = schema == nullptr ? nullptr : dr_json_text_in_order(schema);
    db->x.rc = text == nullptr ? dr_fail_text(&db->err) : dr_batch_create(&r.batch, &db->err);
    read_chosen(m, t, layout->reads, count, &r);
    if (family_ok(db) && r.batch != nullptr) {
        r.batch->schema = text;
        db->x.rc = dr_sample_add_batch(sample, r.batch, &db->err);
    }
    dr_batch_destroy(r.batch);
    dr_str_fini(&r.encoded);
}

static void add_tables(struct family_model *m, struct dr_sample *sample)
{
    uint32_t table_count = 0;
    family_census_choose(m);
    for (size_t i = 0; i < m->order_count; i++) {
        table_count += m->order[i]->chosen > m->order[i]->kept;
    }
    for (size_t i = m->order_count; family_ok(m->db) && i-- > 0;) {
        struct family_table *t = m->order[i];
        const uint64_t count = t->chosen > t->kept ? dr_sample_begin_table(sample, table_count) : 0;
        if (count > 0) {
            add_table(m, t, count, sample);
        }
    }
}

enum dr_code dr_sql_family_sample(const struct dr_prepared *p, struct dr_sample *sample,
                                  struct dr_err *err)
{
    struct family_db db = {};
    family_db_open(&db, p->request->store_url, p->request->guards);
    db.is_dry_run = true;
    db.holds = dr_store_legal_holds(p->session.store);
    struct family_model *m = family_model_create(&db, p->request->json);
    if (m != nullptr) {
        family_slices_attach(m, p->request->slices);
        add_tables(m, sample);
    }
    enum dr_code rc = family_result(&db, err);
    family_model_destroy(m);
    family_db_close(&db);
    return rc;
}
