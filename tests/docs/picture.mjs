// SPDX-License-Identifier: Apache-2.0
// Takes README's picture, a purge on PostgreSQL in the real web page: node picture.mjs BUILD
import fs from 'node:fs';
import {fileURLToPath} from 'node:url';
import {run, startBrowser, startDaemon, top} from '../e2e/page/harness.js';
import {openTab} from '../e2e/page/tab.js';

const ROWS = 1500000;
const RATE = 17000; // a limit, at the speed that bench/README.md gives beside an application
const inProject = name => fileURLToPath(new URL(`../../${name}`, import.meta.url));

fs.chmodSync(top, 0o755); // the server runs as another user
const server = run(inProject('tests/support/sql_server.sh'), 'start', 'postgres', `${top}/db`, '--owner', `${process.pid}`);
const url = server.match(/^URL=(.*)/m)[1];
run('psql', url, '-c', `CREATE TABLE events (id bigint, created_at timestamptz NOT NULL, account_id int, kind text);
  INSERT INTO events SELECT n, now() - (${ROWS} - n) * interval '17 seconds', n % 5000, 'page_view'
    FROM generate_series(1, ${ROWS}) n;
  ALTER TABLE events ADD PRIMARY KEY (id); CREATE INDEX ON events (created_at); ANALYZE events`);
fs.writeFileSync(`${top}/config.json`, JSON.stringify({stores: {shop: {url}}}), {mode: 0o600});

const daemon = await startDaemon(0, '--config', `${top}/config.json`);
const browser = await startBrowser();
const {page, see} = await openTab(browser, {viewport: {width: 1000, height: 712}});
await daemon.json('/operations', {
  kind: 'sql.purge', store: 'shop', table: 'events', older_than: {column: 'created_at', age: '90d'}, tuning: {rate: RATE},
});
await page.goto(`${daemon.url}/#/operations/1`);
await see(/^[6-9]\d%$/);
await page.screenshot({path: inProject('docs/page/purge.png')});
await browser.close();
process.exit(0);
