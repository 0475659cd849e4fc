-- Tables, functions and types that the search path finds, and whose names stand in a text: name, schema.
SELECT DISTINCT name::text, nspname::text FROM (
    SELECT relname AS name, relnamespace AS space FROM pg_catalog.pg_class
    WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND pg_catalog.pg_table_is_visible(oid)
    UNION ALL SELECT proname, pronamespace FROM pg_catalog.pg_proc
    WHERE pg_catalog.pg_function_is_visible(oid) AND proname NOT IN (
        SELECT proname FROM pg_catalog.pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace)
    UNION ALL SELECT typname, typnamespace FROM pg_catalog.pg_type
    WHERE typrelid = 0 AND pg_catalog.pg_type_is_visible(oid)
) named JOIN pg_catalog.pg_namespace n ON n.oid = space
WHERE nspname <> 'pg_catalog' AND strpos(lower(?::text), lower(name::text COLLATE "default")) > 0
