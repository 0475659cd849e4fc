-- SPDX-License-Identifier: Apache-2.0
-- Version 9: shared state.
-- The daemon that works on it. Always 0 in a data folder.
ALTER TABLE operations ADD COLUMN owner INTEGER NOT NULL DEFAULT 0;
-- Where its archive is: '' for the data folder, or s3://bucket/prefix.
ALTER TABLE operations ADD COLUMN archive_url TEXT NOT NULL DEFAULT '';
-- 0 once the passwords in its URLs have been overwritten.
ALTER TABLE operations ADD COLUMN has_password INTEGER NOT NULL DEFAULT 1;
