-- SPDX-License-Identifier: Apache-2.0
-- The function of a front's two triggers. It refuses writes that would change other rows than in a plain table.
-- A trigger sees only the statement's text, so the plan still lists these kinds (front_limits.c).
CREATE OR REPLACE FUNCTION "drover_key_{stem}"() RETURNS trigger LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on AS $guard$
DECLARE
    own text := format('(?:%s\.)?%s\M(?![.$])', regexp_replace(lower(TG_TABLE_SCHEMA), '\W', '.', 'g'), lower(TG_TABLE_NAME));
    source text := '\m(?:from|join|using)\s+' || own;
    sent text;
    statement text;
    parts text[];
    target text;
    sees_writes boolean;
BEGIN
    IF TG_NAME = 'drover_key' THEN
        RAISE feature_not_supported USING MESSAGE =
            'the shard key cannot be updated; leave it out of SET, or delete the row and insert it again';
    END IF;
    IF TG_OP <> 'DELETE' AND row_security_active(TG_RELID)
       AND NOT EXISTS (SELECT FROM pg_trigger WHERE (tgrelid, tgname, tgenabled) = (TG_RELID, 'drover_policies', 'A')) THEN
        RAISE feature_not_supported USING MESSAGE = format(
            '%s is sharded, and cannot check new rows against its policies yet; run: drover table node up FRONT', TG_TABLE_NAME);
    END IF;
    IF current_setting('drover.check_writes', true) = 'off' OR current_setting('application_name') = 'drover' THEN
        RETURN NULL;
    END IF;
    GET DIAGNOSTICS sent = PG_CONTEXT;
    sent := split_part(split_part(sent, E'\nSQL statement "', 2), E'"\nPL/pgSQL ', 1);
    IF sent = '' THEN -- A text with many statements is read once.
        IF current_setting('drover.checked_' || TG_RELID, true) = statement_timestamp()::text THEN
            RETURN NULL;
        END IF;
        sent := set_config('drover.checked_' || TG_RELID, statement_timestamp()::text, true);
        sent := current_query();
    END IF;
    IF sent !~* '\m(only|ctid|select|using)\M|\mset\M.*\mfrom\M' THEN
        RETURN NULL;
    END IF;
    sent := regexp_replace(lower(sent), $r$\me'(?:[^'\\]|\\.|'')*'|'[^']*'|--[^\n]*|/\*(?:[^*]|\*+[^*/])*\*+/|\$(?:[a-z_]\w*)?\$.*\$(?:[a-z_]\w*)?\$$r$, ' ', 'g');
    FOREACH statement IN ARRAY string_to_array(replace(sent, '"', ''), ';') LOOP
        parts := regexp_match(statement, '\m(insert\s+into|update|delete\s+from)\s+(only[\s(]+)?' || own || '(.*)');
        CONTINUE WHEN parts IS NULL;
        IF parts[2] IS NOT NULL THEN
            RAISE feature_not_supported USING MESSAGE = format('%s is sharded, so ONLY would select no rows; leave it out', TG_TABLE_NAME);
        ELSIF parts[1] !~ '^insert' AND parts[3] ~ '\mctid\M' AND parts[3] !~ '\mtableoid\M' THEN
            RAISE feature_not_supported USING MESSAGE = format(
                '%s is sharded, so a ctid names one row in each shard; use the primary key', TG_TABLE_NAME);
        END IF;
        statement := parts[3];
        target := '\m' || coalesce(substring(statement FROM '^\s+(?:as\s+)?(?!(?:as|set|where|using|select)\M)(\w+)'), lower(TG_TABLE_NAME)) || '\.';
        sees_writes := false;
        -- From the inside out, each subquery is replaced by what it refers to. One that does not refer to the changed row runs once.
        FOR depth IN 1..32 LOOP
            EXIT WHEN sees_writes OR statement !~ source OR statement !~ '\([^()]*\)';
            SELECT string_agg(CASE WHEN m[1] IS NULL THEN m[2] WHEN m[1] !~ '^\s*(select|with)\M' THEN ' ' || m[1] || ' '
                                   WHEN is_correlated THEN ' ' || substring(m[1] FROM target) || ' ' ELSE ' ' END, '' ORDER BY n),
                   bool_or(is_correlated AND m[1] ~ source) IS TRUE
            INTO statement, sees_writes
            FROM regexp_matches(statement, '\(([^()]*)\)|([^(]+|\()', 'g') WITH ORDINALITY AS found(m, n),
                 LATERAL (SELECT m[1] ~ target AND NOT (lower(TG_TABLE_NAME) || '.' ~ target
                     AND m[1] ~ (source || '\s*(,|$|(where|join|inner|left|right|full|cross|order|group|limit|for)\M)'))) AS c(is_correlated);
        END LOOP;
        IF sees_writes OR statement ~ source THEN
            RAISE feature_not_supported USING MESSAGE = format(
                '%s is sharded, so this statement would read its own changes; select the rows into a temporary table first', TG_TABLE_NAME),
                HINT = 'If it changes only one row, or none that it reads, SET LOCAL drover.check_writes = off.';
        END IF;
    END LOOP;
    RETURN NULL;
END$guard$
