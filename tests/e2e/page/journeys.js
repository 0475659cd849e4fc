// SPDX-License-Identifier: Apache-2.0
// An operator's day with the page. Each journey goes on from where the one before ended.
import assert from 'node:assert/strict';
import {once} from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import {bigTenant, build, run, sql, startBrowser, startDaemon, tokenOf, top, until} from './harness.js';
import {MARKUP, openTab, screenshots} from './tab.js';

const PEOPLE = {read: 'wall', operate: 'sam', admin: 'kim'};
const ROWS = 4000;
const store = `sqlite:${top}/cluster.db`;
const drop = (database, more) => ({kind: 'tenant.drop', store, database, ...more});
const checksums = () => [1, 2, 3, 4].map(n => sql(`s${n}.db`, '.sha3sum acme.%')).join();

const webhook = {status: 200, refused: [], received: []};
const receiver = http.createServer(async (request, response) => {
  const payload = JSON.parse(Buffer.concat(await request.toArray()));
  webhook[webhook.status === 200 ? 'received' : 'refused'].push(payload);
  response.writeHead(webhook.status).end();
}).listen(0, '127.0.0.1');
await once(receiver, 'listening');
const notified = (id, event, status) => until(() => webhook.received.find(
  payload => payload.operation.id === id && payload.event === event && payload.operation.status === status));

run(`${build}/drover-sample`, top, String(ROWS), 'acme', 'globex', 'initech', 'umbrella');
fs.mkdirSync(`${top}/data`, {mode: 0o700});
fs.writeFileSync(`${top}/data/drover.json`, JSON.stringify({
  named_stores_only: false,
  notify: {webhook: `http://127.0.0.1:${receiver.address().port}/`, command: `tee -a ${top}/hook`},
  alerts: {command: 'false'},
  threads: 8, // the slow drop keeps four busy
  tend: {recover: false, health_every: '2s', daily_at: 'off', weekly_at: 'off'},
}));
fs.writeFileSync(`${top}/tokens`,
  Object.entries(PEOPLE).map(([role, name]) => `${role}:${name}:${tokenOf(role)}\n`).join(''), {mode: 0o600});
const before = checksums();
let daemon = await startDaemon(0, '--tokens', `${top}/tokens`);

const browser = await startBrowser();
const {page, problems, requested, see, press, enter, checkLayout, travel} = await openTab(browser);
const visit = place => page.goto(`${daemon.url}/#/${place}`);
const stateIs = state => see(new RegExp(`^${state}$`), 'h1');
const statusOf = async id => (await daemon.json(`/operations/${id}`)).status;

async function signInAs(role) {
  await press('Sign out', 'header');
  await enter('Token', tokenOf(role));
  await see(`${PEOPLE[role]} · ${role}`);
}

/** fetch() would not send these headers as given. */
async function statusWith(headers, method = 'GET') {
  const [response] = await once(http.request(`${daemon.url}/session`, {method, headers, agent: false}).end(), 'response');
  return response.resume().statusCode;
}

const journeys = {
  async 'browsers get the page, other clients JSON'() {
    assert.ok((await daemon.json('/')).version);
    const policy = (await visit('operations')).headers()['content-security-policy'];
    assert.match(policy, /default-src 'none'/);
    assert.doesNotMatch(policy, /unsafe/);
    await enter('Token', 'wrong');
    await see('not valid');
    await checkLayout('sign-in');
    await enter('Token', tokenOf('operate'));
    await see('No operations yet');
  },

  async 'every kind has a form'() {
    for (const {name, command} of (await daemon.json('/kinds')).kinds.filter(kind => kind.command)) {
      await visit(`new/${name}`);
      await see(`New job: ${command.name}`);
      const shown = await page.locator('main [name]').evaluateAll(inputs => inputs.map(input => input.name));
      assert.deepEqual(command.options.filter(option => option.key && !shown.includes(option.name)), []);
    }
  },

  async 'wrong options are refused, and irreversible plans need an admin'() {
    const plan = async (options, role) => (await daemon.ask('/plans',
      {kind: 'tenant.drop', keep: true, options: {url: store, database: 'acme', ...options}}, role)).status;
    for (const wrong of [{table: []}, {table: ['']}, {collection: 'x'}, {rate: 'fast'}, {'max-overrun': '1x'},
      {'dry-run': true}, {irreversible: 'no'}, {database: undefined}]) {
      assert.equal(await plan(wrong), 400, JSON.stringify(wrong));
    }
    assert.equal(await plan({irreversible: true}, 'operate'), 403);
    assert.equal(await plan({}, 'read'), 403);
  },

  async 'a job shows its plan and starts only after its name is typed'() {
    await visit('new');
    await page.getByRole('link', {name: /^tenant drop/}).click();
    await page.fill('[name=url]', store);
    await page.fill('[name=database]', 'acme');
    await page.getByText('Speed and quiet hours').click();
    await page.fill('[name=rate]', '5');
    await press('Show the plan');
    await see('4,000', '.question');
    assert.deepEqual((await daemon.json('/operations')).operations, []);
    await checkLayout('new-job');
    await press('Continue');
    await enter('to go on', 'yes');
    await see('not the name');
    assert.equal(await statusOf(1), 'planned');
    assert.equal(checksums(), before);
    await enter('to go on', 'acme');
    await stateIs('Running');
    await see('mean, ms');
    await see(/^\d+ (min|h|d)/, '.figures');
  },

  async 'the keyboard pauses and resumes, and focus survives updates'() {
    await page.locator('dialog').waitFor({state: 'detached'});
    await page.locator('main').focus();
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await see('Paused by sam');
    await page.keyboard.press('Enter');
    await stateIs('Running');
  },

  async 'tables and collections show their nodes'() {
    const node = ['a', 'b', 'c'].map(name => `db-${name}=sqlite:${top}/${name}.db`);
    ['a', 'b', 'c'].forEach(name => sql(`${name}.db`, 'VACUUM'));
    const options = {columns: 'id INTEGER PRIMARY KEY', shards: '3', rf: '2', node};
    const {id} = await daemon.json('/plans', {kind: 'table.create', name: 'users', options, keep: true});
    await daemon.json(`/operations/${id}/resume`, {});
    await until(async () => await statusOf(id) === 'done');
    await visit('tables');
    await see('db-c');
    assert.equal(await page.locator('.chips .badge').count(), 6);
    await checkLayout('tables');
    await fetch(`${daemon.url}/collections/products`, {
      method: 'PUT',
      headers: {'api-key': tokenOf('admin'), 'Content-Type': 'application/json'},
      body: JSON.stringify({vectors: {size: 2, distance: 'Dot'}, shard_number: 4}),
    });
    await visit('collections');
    await see('products');
    await see('Tables', 'header');
    assert.equal(await page.locator('.chips .badge').count(), 4);
    await checkLayout('collections');
  },

  async 'health leads to the quarantine, whose steps can be tried again'() {
    const job = drop('globex', {collections: ['settings'], tuning: {per_node: 2}}); // beside the slow drop
    const {id} = await daemon.json('/plans', {job, keep: true});
    sql('s1.db', `CREATE TRIGGER hold BEFORE DELETE ON "globex.settings" BEGIN SELECT raise(ABORT, 'legal hold'); END`);
    await daemon.json(`/operations/${id}/resume`, {});
    assert.match((await notified(id, 'blocked', 'blocked')).text, /has triggers/);
    await visit('operations');
    await see('has triggers');
    await see('Try again', '.action');
    await see('Unhealthy');
    await checkLayout('operations');
    await visit('health');
    await see('What to do');
    await checkLayout('health');
    await page.getByRole('link', {name: `#${id}`}).first().click();
    await see('Remove the cause');
    await see('has triggers', '.note');
    assert.equal(await page.locator('.primary').innerText(), 'Try again');
    await checkLayout('quarantine');
    sql('s1.db', 'DROP TRIGGER hold');
    await press('Try again');
    await stateIs('Done');
    await visit('health');
    await press('Recover');
    await press('Recover', 'dialog');
    await see('Result of the recovery');
  },

  async 'a test alert shows what the receiver has answered'() {
    await press('Close', 'dialog');
    await press('Test alerts');
    await press('Send', 'dialog');
    await see('The test alert was not accepted');
    await see('exit code 1', 'dialog');
    await press('Close', 'dialog');
  },

  async 'tuning lets it finish, and the map fills'() {
    await visit('operations/1');
    if (screenshots) {
      await daemon.json('/operations/1/tune', {rate: 90});
      await see(/^[5-9]\d%$/);
    }
    await see('Verify', '.map');
    await checkLayout('operation');
    await press('Explain');
    await see('Operation 1', 'dialog');
    await press('Close', 'dialog');
    await press('Tune');
    await enter(/^Rate/, 'fast');
    await see('body.rate', 'dialog');
    await checkLayout('tune');
    await page.getByLabel(/^Max delay/).fill('200ms');
    await enter(/^Rate/, '1M');
    await stateIs('Done');
    assert.equal((await daemon.json('/operations/1/plan')).tuning.max_delay_ms, 200);
    await until(() => page.locator('.map svg').evaluateAll(rows => rows.every(row => /^Done: \d+$/.test(row.ariaLabel))));
    assert.equal((await notified(1, 'ended', 'done')).operation.items.done, ROWS);
  },

  async 'a rollback asks for the name and puts every row back'() {
    assert.notEqual(checksums(), before);
    webhook.status = 500;
    await press('Roll back');
    await see('puts back 4,000', 'dialog');
    await checkLayout('rollback');
    await page.getByLabel('Note').fill(MARKUP);
    await enter('to go on', 'acme');
    await stateIs('Rolled back');
    await see(MARKUP);
    assert.equal(checksums(), before);
  },

  async 'page and notifications survive a killed daemon'() {
    await until(() => webhook.refused.some(payload => payload.operation.status === 'rolled back'));
    await daemon.stop('SIGKILL');
    await see('Not live');
    webhook.status = 200;
    daemon = await startDaemon(daemon.port, '--tokens', `${top}/tokens`);
    await page.getByText('Not live').waitFor({state: 'detached'});
    await notified(1, 'ended', 'rolled back');
    assert.equal(webhook.received.filter(({operation}) => operation.id === 1 && operation.status === 'done').length, 1);
  },

  async 'a limit calls for a person; a reader cannot steer, an admin can'() {
    const {id} = await daemon.json('/plans', {job: drop('initech'), keep: true});
    await daemon.json(`/operations/${id}/tune`, {max_items: 10});
    await daemon.json(`/operations/${id}/resume`, {});
    await notified(id, 'needs_person', 'paused');
    await visit(`operations/${id}`);
    await signInAs('read');
    await stateIs('Paused');
    assert.equal(await page.getByRole('button', {name: /Resume|Tune|Stop|Roll back/}).count(), 0);
    await signInAs('admin');
    await press('Tune');
    await page.getByLabel(/^Throttle query/).fill('SELECT 0\nLIMIT 1');
    await press('Apply', 'dialog');
    await until(async () => (await daemon.json(`/operations/${id}/plan`)).tuning.throttle_query === 'SELECT 0\nLIMIT 1');
    await press('Stop');
    await press('Stop', 'dialog');
    await stateIs('Stopped');
    await visit('health');
    await press('Clean up');
    await enter('to go on', 'leftovers');
    await see('Result of the cleanup');
  },

  async 'a rollback into a retyped column asks for its decision'() {
    sql('retyped.db', `CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t VALUES (1, '7'), (2, '8')`);
    const {id} = await daemon.json('/operations', {kind: 'sql.purge', store: `sqlite:${top}/retyped.db`, table: 't', where: 'id = 1'});
    await until(async () => await statusOf(id) === 'done');
    sql('retyped.db', 'DROP TABLE t; CREATE TABLE t(id INTEGER PRIMARY KEY, v INTEGER)');
    await visit(`operations/${id}`);
    await press('Roll back');
    await enter('to go on', 't');
    await page.locator('dialog input[value="retyped-column:main.t.v"]').check();
    assert.equal(await statusOf(id), 'done');
    await enter('to go on', 't');
    await stateIs('Rolled back');
    assert.equal(sql('retyped.db', 'SELECT v FROM t'), '7');
  },

  async 'selection, note and the result of a rollback are shown, and it can be run again'() {
    sql('app.db', `CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t SELECT value, 'x' FROM generate_series(1, 50)`);
    const where = `id <= 40 AND v <> '${MARKUP}'`;
    const {id} = await daemon.json('/operations', {kind: 'sql.purge', store: `sqlite:${top}/app.db`, table: 't', where, note: MARKUP});
    await until(async () => await statusOf(id) === 'done');
    sql('app.db', `DROP TABLE t; CREATE TABLE t(id INTEGER PRIMARY KEY CHECK (id <> 7), v TEXT); INSERT INTO t VALUES (3, 'new')`);
    await daemon.json(`/operations/${id}/rollback`, {});
    await visit(`operations/${id}`);
    await stateIs('Rollback blocked');
    await see('id <= [hidden] AND v <> [hidden]', '.card:has(h2:text-is("Selection"))'); // this token lacks rows
    await see('id = 7', 'tr:has(.badge:text-is("1 rejected"))');
    await see('id = 3', 'tr:has(.badge:text-is("1 conflict"))');
    const counts = () => page.locator('.card:has(h2:text-is("Rollback")) strong').allInnerTexts();
    assert.deepEqual(await counts(), ['38', '1', '1', '0']);
    assert.equal(await page.locator('main img').count(), 0);
    assert.equal((await daemon.ask(`/operations/${id}/conflicts`, undefined, 'read')).status, 403);
    await checkLayout('incomplete');

    sql('app.db', 'DROP TABLE t; CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)');
    await press('Roll back again');
    await enter('to go on', (await daemon.json(`/operations/${id}`)).target);
    await stateIs('Rolled back');
    await page.getByText('Not put back').waitFor({state: 'detached'});
    assert.deepEqual([await counts(), sql('app.db', 'SELECT count(*) FROM t')], [['40', '0', '0', '0'], '40']);
  },

  async 'quarantined steps with one error share a row'() {
    const {id} = await daemon.json('/plans', {job: drop('globex', {collections: ['orders']}), keep: true});
    for (const n of [1, 2, 3, 4]) sql(`s${n}.db`, `CREATE TRIGGER hold BEFORE DELETE ON "globex.orders" BEGIN SELECT raise(ABORT, 'no'); END`);
    await daemon.json(`/operations/${id}/resume`, {});
    await until(async () => await statusOf(id) === 'blocked');
    const {steps} = await daemon.json(`/operations/${id}/steps?status=failed&limit=10`);
    await visit(`operations/${id}`);
    const rows = page.locator('.card:has(h2:has-text("Quarantine")) tbody tr');
    await rows.first().waitFor();
    const errors = new Set(steps.map(step => step.last_error)).size;
    assert.deepEqual([await rows.count(), errors < steps.length], [errors, true]);
    await daemon.json(`/operations/${id}/stop`, {});
  },

  async 'the map of a large plan is small and counts every step'() {
    await visit('new/job file');
    await page.fill('[name=job]', JSON.stringify(bigTenant(1500)));
    await press('Show the plan');
    await press('Continue');
    await press('Cancel', 'dialog');
    const [{id, steps}] = (await daemon.json('/operations')).operations;
    assert.ok(steps.total >= 1500);
    for (const rows of Object.values(await daemon.json(`/operations/${id}/map`))) {
      assert.ok(rows.every(row => row.cells.length <= 128));
      assert.equal(rows.flatMap(row => row.cells).reduce((sum, cell) => sum + cell[1], 0), steps.total);
    }
  },

  async 'reading an operation does not read its steps'() {
    const [{id}] = (await daemon.json('/operations')).operations;
    sql('data/queue.db', `UPDATE steps SET query = query || printf('%3000s', '') WHERE op_id = ${id}`); // 12 MB
    const bytesRead = () => Number(fs.readFileSync(`/proc/${daemon.pid}/io`, 'utf8').match(/rchar: (\d+)/)[1]);
    const first = bytesRead();
    for (let i = 0; i < 40; i++) await daemon.json(`/operations/${id}`);
    assert.ok(bytesRead() - first < 150e6);
  },

  async 'the dashboard asks only for metrics that exist'() {
    const {panels} = JSON.parse(fs.readFileSync(new URL('../../../docs/grafana.json', import.meta.url)));
    const names = panels.flatMap(panel => panel.targets).flatMap(target => target.expr.match(/drover_\w+/g))
      .filter(name => !name.startsWith('drover_policy')); // policies.js asks for these
    const metrics = await until(async () => (await (await daemon.ask('/metrics')).text()).match(/drover_alert_firing/)?.input);
    assert.deepEqual(names.filter(name => !new RegExp(`^${name}[ {]`, 'm').test(metrics)), []);
  },

  async 'an open page does not hold up the end, and a run without a daemon notifies too'() {
    assert.equal(await daemon.stop('SIGTERM'), 0);
    fs.writeFileSync(`${top}/data/drover.json`, JSON.stringify({notify: {command: `tee -a ${top}/hook`}}));
    run(`${build}/drover`, 'tenant', 'drop', '--data', `${top}/data`, '--url', store, '--database', 'umbrella',
      '--table', 'settings', '--yes', '--quiet');
    const payloads = JSON.parse(`[${fs.readFileSync(`${top}/hook`, 'utf8').replaceAll('}{', '},{')}]`);
    const told = payloads.filter(({operation}) => operation.target === 'umbrella');
    assert.deepEqual(told.map(({event, operation}) => [event, operation.status]), [['ended', 'done']]);
  },

  async '10,000 operations are paged and searched, and names stay text'() {
    sql('data/queue.db', `INSERT INTO operations(operation_group, kind, target, store_url, priority, wish, wish_by,
        irreversible, plan_hash, archive_days, created_at, started_at, ended_at)
      SELECT 'old-' || value, 'purge', '${MARKUP} é ' || value, '${store}', 0, 1, 'cron', 1, 0, 0, 1, 1, unixepoch() * 1000 - 864e5
      FROM generate_series(1, 10000)`);
    sql('data/queue.db', `UPDATE operations SET target = '${'ü'.repeat(100)}' WHERE id = 1`); // cut within a character
    fs.writeFileSync(`${top}/data/drover.json`, JSON.stringify({tend: {enabled: false}}));
    daemon = await startDaemon(daemon.port, '--no-catalog');
    await visit('operations');
    await page.reload();
    await see('üüü');
    await page.getByRole('link', {name: 'Next'}).click();
    await see('Previous');
    assert.equal(await page.locator('.operation').count(), 50);
    await enter('Search', '> é 4711');
    await see(`${MARKUP} é 4711`);
    assert.equal(await page.locator('.operation, main img').count(), 1);
  },

  async 'other pages are refused, also under a name that points here'() {
    assert.equal(await statusWith({'Drover-Page': 1, Host: 'localhost:1'}), 200);
    assert.equal(await statusWith({'Drover-Page': 1, Host: '127.0.0.1.example.test'}), 403);
    assert.equal(await statusWith({'Drover-Page': 1, 'Sec-Fetch-Site': 'same-site'}), 403);
    assert.equal(await statusWith({Origin: 'http://example.test', 'Access-Control-Request-Headers': 'drover-page'}, 'OPTIONS'), 403);
  },

  async 'no script error, no policy violation, no other host, no token in a URL'() {
    assert.deepEqual(problems, []);
    assert.deepEqual(requested.filter(url => !url.startsWith(daemon.url) || url.includes(tokenOf(''))), []);
  },
};

await travel(journeys);
