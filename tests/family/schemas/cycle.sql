-- SPDX-License-Identifier: Apache-2.0
-- Two tables that refer to each other, a table without a key, and SET NULL.
CREATE TABLE users (id int PRIMARY KEY, seen int, home_id int REFERENCES homes (id));
CREATE TABLE homes (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users (id) ON DELETE RESTRICT);
CREATE TABLE visits (user_id int NOT NULL REFERENCES users (id), page text);
CREATE TABLE reviews (id int PRIMARY KEY, user_id int REFERENCES users (id) ON DELETE SET NULL);
-- purge: --table users --where 'seen < 20' --accept deleted-children:users.home_id
CREATE TABLE gone AS WITH RECURSIVE g AS (SELECT id FROM users WHERE seen < 20
  UNION SELECT u.id FROM g JOIN homes h ON h.user_id = g.id JOIN users u ON u.home_id = h.id) SELECT id FROM g;
UPDATE reviews SET user_id = NULL WHERE user_id IN gone;
DELETE FROM visits WHERE user_id IN gone;
UPDATE users SET home_id = NULL WHERE id IN gone;
DELETE FROM homes WHERE user_id IN gone;
DELETE FROM users WHERE id IN gone;
