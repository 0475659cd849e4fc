-- SPDX-License-Identifier: Apache-2.0
-- Modelled on WordPress with WooCommerce, which declare none of these links: old orders with their refunds, items and notes.
-- Source: wp-admin/includes/schema.php of WordPress 6.1, and WooCommerce's installer. Orders are stored as posts.
CREATE TABLE wp_posts (id bigint PRIMARY KEY, post_parent bigint, post_date int, post_title text,
  post_type varchar(20) DEFAULT 'shop_order');
CREATE TABLE wp_postmeta (meta_id bigint PRIMARY KEY, post_id bigint NOT NULL, meta_key varchar(255), meta_value text);
CREATE TABLE wp_comments (comment_id bigint PRIMARY KEY, comment_post_id bigint NOT NULL, comment_content text);
CREATE TABLE wp_commentmeta (meta_id bigint PRIMARY KEY, comment_id bigint NOT NULL, meta_value text);
CREATE TABLE wp_woocommerce_order_items (order_item_id bigint PRIMARY KEY, order_id bigint NOT NULL, order_item_name text);
CREATE TABLE wp_woocommerce_order_itemmeta (meta_id bigint PRIMARY KEY, order_item_id bigint NOT NULL, meta_value text);
-- purge: --table wp_posts --where "post_type = 'shop_order' AND post_date < 20" --relation wp_posts.post_parent=wp_posts
-- purge: --relation wp_postmeta.post_id=wp_posts --relation wp_comments.comment_post_id=wp_posts
-- purge: --relation wp_commentmeta.comment_id=wp_comments --relation wp_woocommerce_order_items.order_id=wp_posts
-- purge: --relation wp_woocommerce_order_itemmeta.order_item_id=wp_woocommerce_order_items
CREATE TABLE gone AS WITH RECURSIVE g AS (SELECT id FROM wp_posts WHERE post_type = 'shop_order' AND post_date < 20
  UNION SELECT p.id FROM wp_posts p JOIN g ON post_parent = g.id) SELECT id FROM g;
DELETE FROM wp_woocommerce_order_itemmeta
  WHERE order_item_id IN (SELECT order_item_id FROM wp_woocommerce_order_items WHERE order_id IN gone);
DELETE FROM wp_woocommerce_order_items WHERE order_id IN gone;
DELETE FROM wp_commentmeta WHERE comment_id IN (SELECT comment_id FROM wp_comments WHERE comment_post_id IN gone);
DELETE FROM wp_comments WHERE comment_post_id IN gone;
DELETE FROM wp_postmeta WHERE post_id IN gone;
DELETE FROM wp_posts WHERE id IN gone;
