-- SPDX-License-Identifier: Apache-2.0
-- Modelled on Zabbix: old events with their problems, tags and alerts.
-- Source: schema.sql of Debian's zabbix-server-pgsql 6.0.14. These are all the foreign keys below events.
CREATE TABLE users (userid bigint PRIMARY KEY, username varchar(100));
CREATE TABLE events (eventid bigint PRIMARY KEY, source int, objectid bigint, clock int, name varchar(200));
CREATE TABLE event_tag (eventtagid bigint PRIMARY KEY, eventid bigint NOT NULL REFERENCES events (eventid) ON DELETE CASCADE,
  tag varchar(255), value varchar(255));
CREATE TABLE problem (eventid bigint PRIMARY KEY REFERENCES events (eventid) ON DELETE CASCADE,
  r_eventid bigint REFERENCES events (eventid) ON DELETE CASCADE, severity int);
CREATE TABLE problem_tag (problemtagid bigint PRIMARY KEY,
  eventid bigint NOT NULL REFERENCES problem (eventid) ON DELETE CASCADE, tag varchar(255));
CREATE TABLE event_recovery (eventid bigint PRIMARY KEY REFERENCES events (eventid) ON DELETE CASCADE,
  r_eventid bigint NOT NULL REFERENCES events (eventid) ON DELETE CASCADE,
  c_eventid bigint REFERENCES events (eventid) ON DELETE CASCADE);
CREATE TABLE acknowledges (acknowledgeid bigint PRIMARY KEY, userid bigint NOT NULL REFERENCES users (userid) ON DELETE CASCADE,
  eventid bigint NOT NULL REFERENCES events (eventid) ON DELETE CASCADE, message text);
CREATE TABLE alerts (alertid bigint PRIMARY KEY, eventid bigint NOT NULL REFERENCES events (eventid) ON DELETE CASCADE,
  p_eventid bigint REFERENCES events (eventid) ON DELETE CASCADE,
  acknowledgeid bigint REFERENCES acknowledges (acknowledgeid) ON DELETE CASCADE, subject varchar(255));
CREATE TABLE event_suppress (event_suppressid bigint PRIMARY KEY,
  eventid bigint NOT NULL REFERENCES events (eventid) ON DELETE CASCADE);
CREATE TABLE service_problem (service_problemid bigint PRIMARY KEY,
  eventid bigint NOT NULL REFERENCES problem (eventid) ON DELETE CASCADE);
-- purge: --table events --where 'clock < 20'
CREATE TABLE gone AS SELECT eventid FROM events WHERE clock < 20;
DELETE FROM alerts WHERE eventid IN gone OR p_eventid IN gone
  OR acknowledgeid IN (SELECT acknowledgeid FROM acknowledges WHERE eventid IN gone);
DELETE FROM acknowledges WHERE eventid IN gone;
DELETE FROM event_recovery WHERE eventid IN gone OR r_eventid IN gone OR c_eventid IN gone;
DELETE FROM event_suppress WHERE eventid IN gone;
DELETE FROM service_problem WHERE eventid IN (SELECT eventid FROM problem WHERE eventid IN gone OR r_eventid IN gone);
DELETE FROM problem_tag WHERE eventid IN (SELECT eventid FROM problem WHERE eventid IN gone OR r_eventid IN gone);
DELETE FROM problem WHERE eventid IN gone OR r_eventid IN gone;
DELETE FROM event_tag WHERE eventid IN gone;
DELETE FROM events WHERE eventid IN gone;
