-- SPDX-License-Identifier: Apache-2.0
-- What shared state has besides the tables of schema_N.sql. It is created before them.
CREATE TABLE shared_state(
    schema_version INTEGER NOT NULL DEFAULT 0,
    version INTEGER NOT NULL DEFAULT 0,     -- rises with each change
    token_floor INTEGER NOT NULL DEFAULT 0,
    server_start TEXT NOT NULL DEFAULT '',  -- of the server that made the last change
    timeline TEXT NOT NULL DEFAULT ''       -- and its history, if it tells
);
INSERT INTO shared_state DEFAULT VALUES;
-- The highest ids ever given. A sequence would leave gaps between the steps of an operation.
CREATE TABLE counters(name TEXT PRIMARY KEY, seq INTEGER NOT NULL);
INSERT INTO counters VALUES ('operations', 0), ('steps', 0);
-- The last commit of each process, which looks it up if the answer is lost.
CREATE TABLE commits(writer BIGINT PRIMARY KEY, number INTEGER NOT NULL, at INTEGER NOT NULL);

CREATE FUNCTION json_valid(document text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE STRICT AS
'BEGIN PERFORM document::json; RETURN true; EXCEPTION WHEN data_exception THEN RETURN false; END';
-- As SQLite's, for a path of keys. PostgreSQL cannot read the escape of a NUL.
CREATE FUNCTION json_extract(document text, path text) RETURNS text LANGUAGE sql IMMUTABLE AS
'SELECT replace(document, chr(92) || ''u0000'', chr(92) || ''u0001'')::json
        #>> string_to_array(substr(path, 3), ''.'')';

-- Hosted servers may keep these functions to themselves.
CREATE FUNCTION read_timeline() RETURNS text LANGUAGE plpgsql AS
'BEGIN
    RETURN (pg_control_system()).system_identifier || ''/''
           || left(pg_walfile_name(pg_current_wal_lsn()), 8);
EXCEPTION WHEN OTHERS THEN
    RETURN '''';
END';

-- The data folders that `drover state migrate` has brought here.
CREATE TABLE migrations(folder TEXT PRIMARY KEY, id TEXT NOT NULL, op_shift INTEGER NOT NULL,
    is_complete INTEGER NOT NULL DEFAULT 0);
