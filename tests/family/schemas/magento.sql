-- SPDX-License-Identifier: Apache-2.0
-- Modelled on Magento: inactive customers with their carts. Their orders stay, without a customer.
-- Source: etc/db_schema.xml of the modules Customer, Quote and Sales (github.com/magento/magento2).
CREATE TABLE customer_entity (entity_id int PRIMARY KEY, email varchar(255), updated_at int);
CREATE TABLE customer_address_entity (entity_id int PRIMARY KEY,
  parent_id int REFERENCES customer_entity (entity_id) ON DELETE CASCADE, street text);
CREATE TABLE sales_order (entity_id int PRIMARY KEY, customer_id int REFERENCES customer_entity (entity_id) ON DELETE SET NULL);
CREATE TABLE quote (entity_id int PRIMARY KEY, customer_id int);
CREATE TABLE quote_item (item_id int PRIMARY KEY, quote_id int NOT NULL REFERENCES quote (entity_id) ON DELETE CASCADE,
  parent_item_id int REFERENCES quote_item (item_id) ON DELETE CASCADE, sku varchar(255));
CREATE TABLE quote_item_option (option_id int PRIMARY KEY,
  item_id int NOT NULL REFERENCES quote_item (item_id) ON DELETE CASCADE, value text);
CREATE TABLE quote_address (address_id int PRIMARY KEY, quote_id int NOT NULL REFERENCES quote (entity_id) ON DELETE CASCADE);
CREATE TABLE quote_address_item (address_item_id int PRIMARY KEY,
  parent_item_id int REFERENCES quote_address_item (address_item_id) ON DELETE CASCADE,
  quote_address_id int NOT NULL REFERENCES quote_address (address_id) ON DELETE CASCADE,
  quote_item_id int NOT NULL REFERENCES quote_item (item_id) ON DELETE CASCADE);
-- purge: --table customer_entity --where 'updated_at < 20' --relation quote.customer_id=customer_entity
CREATE TABLE gone AS SELECT entity_id FROM customer_entity WHERE updated_at < 20;
CREATE TABLE items AS WITH RECURSIVE g AS (
  SELECT item_id FROM quote_item JOIN quote ON quote_id = entity_id WHERE customer_id IN gone
  UNION SELECT i.item_id FROM quote_item i JOIN g ON parent_item_id = g.item_id) SELECT item_id FROM g;
CREATE TABLE addresses AS SELECT address_id FROM quote_address JOIN quote ON quote_id = entity_id WHERE customer_id IN gone;
DELETE FROM quote_address_item WHERE address_item_id IN (WITH RECURSIVE g(id) AS (
  SELECT address_item_id FROM quote_address_item WHERE quote_address_id IN addresses OR quote_item_id IN items
  UNION SELECT address_item_id FROM quote_address_item JOIN g ON parent_item_id = id) SELECT id FROM g);
DELETE FROM quote_address WHERE address_id IN addresses;
DELETE FROM quote_item_option WHERE item_id IN items;
DELETE FROM quote_item WHERE item_id IN items;
DELETE FROM quote WHERE customer_id IN gone;
UPDATE sales_order SET customer_id = NULL WHERE customer_id IN gone;
DELETE FROM customer_address_entity WHERE parent_id IN gone;
DELETE FROM customer_entity WHERE entity_id IN gone;
