-- SPDX-License-Identifier: Apache-2.0
-- Sets up a write transaction and takes the lock (?1, ?2). The server ends a client that falls
-- silent in it. Commits wait for the disk even if the server's default does not.
SELECT CASE WHEN set_config('idle_in_transaction_session_timeout', '3s', true)
                 || set_config('lock_timeout', '2s', true)
                 || set_config('statement_timeout', '0', true)
                 || set_config('jit', 'off', true)
                 || set_config('synchronous_commit',
                               replace(current_setting('synchronous_commit'), 'off', 'on'), true)
                 <> ''
            THEN pg_advisory_xact_lock(?1::int4, ?2::int4) END
