-- SPDX-License-Identifier: Apache-2.0
-- The statements that make the front {shard} repeat every write on {new}, in the writer's transaction.
WITH a AS (SELECT quote_ident(attname) AS name, attnum = ANY (conkey) AS is_key
           FROM pg_attribute JOIN pg_constraint ON conrelid = attrelid AND contype = 'p'
           WHERE attrelid = '"{new}"'::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '')
SELECT unnest(ARRAY[format(
    'CREATE FUNCTION "drover_mirror_{shard}"() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER '
    'SET search_path = pg_catalog, %I, pg_temp AS %L', current_schema(), format($body$
    #variable_conflict use_variable
    BEGIN
        IF TG_OP = 'TRUNCATE' THEN DELETE FROM %1$s; RETURN NULL;
        ELSIF TG_OP = 'INSERT' THEN INSERT INTO %1$s (%2$s) VALUES (%3$s);
        ELSIF TG_OP = 'UPDATE' THEN UPDATE %1$s drover_t SET (%2$s) = ROW(%3$s) WHERE %4$s;
        ELSE DELETE FROM %1$s drover_t WHERE %4$s; END IF;
        IF NOT FOUND THEN
            RAISE serialization_failure USING MESSAGE = 'the table was switched during this transaction; repeat it';
        END IF;
        RETURN NULL;
    END$body$, format('%I."{new}"', current_schema()), string_agg(name, ', '), string_agg('NEW.' || name, ', '),
    string_agg(format('drover_t.%1$s = OLD.%1$s', name), ' AND ') FILTER (WHERE is_key))),
    'REVOKE ALL ON FUNCTION "drover_mirror_{shard}"() FROM PUBLIC',
    'CREATE TRIGGER drover_mirror AFTER INSERT OR UPDATE OR DELETE ON "{shard}" FOR EACH ROW EXECUTE FUNCTION "drover_mirror_{shard}"()',
    'CREATE TRIGGER drover_mirror_truncate AFTER TRUNCATE ON "{shard}" EXECUTE FUNCTION "drover_mirror_{shard}"()',
    'ALTER TABLE "{shard}" ENABLE ALWAYS TRIGGER drover_mirror, ENABLE ALWAYS TRIGGER drover_mirror_truncate'])
FROM a
