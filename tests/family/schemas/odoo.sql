-- SPDX-License-Identifier: Apache-2.0
-- Modelled on Odoo: old contacts with their messages, except those who have invoices.
-- Source: the models of the modules base, mail and account, with the ORM's default rules (github.com/odoo/odoo).
CREATE TABLE res_partner (id int PRIMARY KEY, name text, write_date int, parent_id int REFERENCES res_partner (id) ON DELETE SET NULL);
CREATE TABLE account_move (id int PRIMARY KEY, partner_id int REFERENCES res_partner (id) ON DELETE RESTRICT);
CREATE TABLE mail_message (id int PRIMARY KEY, model varchar(64) DEFAULT 'res.partner', res_id int, body text,
  author_id int REFERENCES res_partner (id) ON DELETE SET NULL, parent_id int REFERENCES mail_message (id) ON DELETE SET NULL);
CREATE TABLE mail_message_res_partner_rel (mail_message_id int NOT NULL REFERENCES mail_message (id) ON DELETE CASCADE,
  res_partner_id int NOT NULL REFERENCES res_partner (id) ON DELETE CASCADE, PRIMARY KEY (mail_message_id, res_partner_id));
CREATE TABLE mail_notification (id int PRIMARY KEY, mail_message_id int NOT NULL REFERENCES mail_message (id) ON DELETE CASCADE,
  res_partner_id int REFERENCES res_partner (id) ON DELETE CASCADE, author_id int REFERENCES res_partner (id) ON DELETE SET NULL);
-- purge: --table res_partner --where 'write_date < 40' --keep account_move
-- purge: --relation '{"table": "mail_message", "column": "res_id", "of": "res_partner", "when": {"model": "res.partner"}}'
CREATE TABLE gone AS SELECT id FROM res_partner WHERE write_date < 40 EXCEPT SELECT partner_id FROM account_move;
CREATE TABLE messages AS SELECT id FROM mail_message WHERE model = 'res.partner' AND res_id IN gone;
DELETE FROM mail_notification WHERE res_partner_id IN gone OR mail_message_id IN messages;
UPDATE mail_notification SET author_id = NULL WHERE author_id IN gone;
DELETE FROM mail_message_res_partner_rel WHERE res_partner_id IN gone OR mail_message_id IN messages;
UPDATE mail_message SET parent_id = NULL WHERE parent_id IN messages;
DELETE FROM mail_message WHERE id IN messages;
UPDATE mail_message SET author_id = NULL WHERE author_id IN gone;
UPDATE res_partner SET parent_id = NULL WHERE parent_id IN gone;
DELETE FROM res_partner WHERE id IN gone;
