-- SPDX-License-Identifier: Apache-2.0
-- For a data folder that has moved to shared state. These stop processes that have it open already.
CREATE TRIGGER closed_to_audit BEFORE INSERT ON audit
BEGIN SELECT RAISE(ABORT, 'this data folder has moved to shared state'); END;
CREATE TRIGGER closed_to_operations BEFORE UPDATE ON operations
BEGIN SELECT RAISE(ABORT, 'this data folder has moved to shared state'); END;
CREATE TRIGGER closed_to_steps BEFORE UPDATE ON steps
BEGIN SELECT RAISE(ABORT, 'this data folder has moved to shared state'); END;
