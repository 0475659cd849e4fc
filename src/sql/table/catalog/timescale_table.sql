-- SPDX-License-Identifier: Apache-2.0
-- No row unless the table is a hypertable. Its time column, whether it has compressed chunks, and its continuous aggregates.
SELECT column_name::text,
       compression_enabled AND EXISTS (SELECT FROM timescaledb_information.chunks c
        WHERE (c.hypertable_schema, c.hypertable_name) = (h.hypertable_schema, h.hypertable_name) AND is_compressed),
       (SELECT string_agg(view_name::text, ', ' ORDER BY view_name) FROM timescaledb_information.continuous_aggregates a
        WHERE (a.hypertable_schema, a.hypertable_name) = (h.hypertable_schema, h.hypertable_name))
FROM timescaledb_information.hypertables h JOIN timescaledb_information.dimensions USING (hypertable_schema, hypertable_name)
WHERE hypertable_schema = ?::text AND hypertable_name = ?::text AND dimension_number = 1
