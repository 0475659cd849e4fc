// SPDX-License-Identifier: Apache-2.0
// Policies, legal holds, the auditor's report and erasure requests, on the page and over HTTP.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import {build, run, sql, startBrowser, startDaemon, tokenOf, top, until} from './harness.js';
import {MARKUP, openTab, screenshots} from './tab.js';

const ODD = `${MARKUP} é/%2F+`;
const EMAIL = 'person7@example.com';
const store = `sqlite:${top}/shop.db`;
const table = (name, rows) => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, user_id INTEGER, at TEXT); CREATE INDEX ${name}_at ON ${name} (at);
  INSERT INTO ${name} SELECT value, value % 10, datetime('now', -(value % 100) || ' days', '-1 hour') FROM generate_series(1, ${rows});`;
sql('shop.db', `${table('sessions', 1000)} ${table('events', 500)} ${table('orders', 100)}
  CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE); CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INTEGER REFERENCES users);
  CREATE INDEX notes_user ON notes (user_id);
  INSERT INTO users SELECT value, 'person' || value || '@example.com' FROM generate_series(1, 9); INSERT INTO notes SELECT id, id FROM users`);
const rowsOf = name => Number(sql('shop.db', `SELECT count(*) FROM ${name}`));

const policy = (name, age, more) => ({store, table: name, older_than: {column: 'at', age, timezone: 'UTC'}, schedule: '15 3 29 2 *', approve_above: 1000, ...more});
const policies = {
  'old-sessions': policy('sessions', '90d', {description: 'Sessions that have expired', timezone: 'Europe/Berlin'}),
  'old-events': policy('events', '60d', {where: 'user_id <> 1'}),
  [ODD]: policy('missing', '7y', {description: MARKUP}),
};
function writeFile(text = JSON.stringify({policies})) {
  fs.writeFileSync(`${top}/new`, text);
  fs.renameSync(`${top}/new`, `${top}/data/policies.yaml`);
}

fs.mkdirSync(`${top}/data`, {mode: 0o700});
writeFile();
fs.writeFileSync(`${top}/data/subject-map.json`, JSON.stringify({
  version: 3, identities: ['email'], links: {[store]: [{owner: 'notes.user_id'}]},
  not_personal: {[store]: {events: 'for the policies', orders: 'for the policies', sessions: 'for the policies'}},
  places: {users: {store, table: 'users', find: {email: 'email'}}, paper: {outside: 'office', send: {email: 'email'}}},
}));
fs.writeFileSync(`${top}/data/drover.json`, JSON.stringify({outside: {office: {task: 'Shred the file.'}}}));
run(`${build}/drover`, '--data', `${top}/data`, 'subject', 'review');
fs.writeFileSync(`${top}/tokens`, ['read', 'operate', 'admin'].map(role => `${role.replace('admin', 'admin+holds')}:kim-${role}:${tokenOf(role)}\n`).join(''), {mode: 0o600});
const daemon = await startDaemon(0, '--tokens', `${top}/tokens`);
const drover = (...words) => run(`${build}/drover`, '--data', `${top}/data`, ...words);
const browser = await startBrowser();
const {page, problems, see, press, enter, checkLayout, travel} = await openTab(browser);

const route = (name, verb) => `/policies/${encodeURIComponent(name)}/${verb}`;
const find = async name => (await daemon.json('/policies')).policies.find(each => each.name === name);
const ended = (name, status) => until(async () => (await find(name)).last_run?.status === status);
async function visit(place) {
  await page.goto(`${daemon.url}/#/${place}`);
  await page.reload();
}
async function saved(action) {
  const [download] = await Promise.all([page.waitForEvent('download'), action()]);
  await download.saveAs(`${top}/${download.suggestedFilename()}`);
  return `${top}/${download.suggestedFilename()}`;
}
const submit = (people, key, role = 'operate') => fetch(`${daemon.url}/erasures`, {
  method: 'POST',
  body: JSON.stringify(people),
  headers: {Authorization: `Bearer ${tokenOf(role)}`, 'Content-Type': 'application/json', 'Idempotency-Key': key, Connection: 'close'},
});

await travel({
  async 'the page opens on the overview, and an old link on the operations'() {
    await until(() => find(ODD));
    await page.goto(daemon.url);
    await enter('Token', tokenOf('admin'));
    await see('Overview', 'h1');
    await see('90 days after "at"');
    await visit('?search=x');
    await see('Operations', 'h1');
  },

  async 'a policy is run, paused and resumed'() {
    await visit('policies/old-sessions');
    await press('Run now');
    await press('Run now', 'dialog');
    await ended('old-sessions', 'done');
    assert.equal(rowsOf('sessions'), 900);
    await visit('policies/old-sessions');
    await press('Pause');
    await enter('Note', MARKUP);
    await see(`by kim-admin: ${MARKUP}`);
    await press('Resume');
    await press('Resume', 'dialog');
    await see('Active', 'h1');
  },

  async 'routes check roles and input'() {
    const status = async (...words) => (await daemon.ask(...words)).status;
    assert.deepEqual([
      await status(route('old-events', 'run'), {}, 'read'), await status(route('old-events', 'approve'), {approval: 'x'}, 'operate'),
      await status(route('none', 'pause'), {}), await status('/policies/runs?policy=none'), await status(route('old-events', 'approve'), {}),
      await status('/policies/report?from=soon'), await status('/policies/days?days=0'),
    ], [403, 403, 404, 404, 400, 400, 400]);
  },

  async 'a hold, a failure and an odd name are shown as text'() {
    drover('legal-hold', 'add', 'case-17', '--url', store, '--table', 'events', '--where', 'user_id = 2', '--note', `Litigation ${MARKUP}`);
    await daemon.json(route('old-events', 'run'), {});
    await daemon.json(route(ODD, 'run'), {});
    await ended('old-events', 'done');
    await ended(ODD, 'failed');
    await visit('policies');
    await see(`Litigation ${MARKUP}`);
    await see('20 held');
    await page.getByRole('link', {name: ODD}).click();
    await see('Failed', 'table');
    assert.equal(await page.locator('main img').count(), 0);
  },

  async 'an edit waits, shows what changed, and is approved'() {
    policies['old-sessions'].older_than.age = '30d';
    writeFile();
    await until(async () => (await find('old-sessions')).text.older_than.age === '30d');
    await daemon.ask(route('old-sessions', 'run'), {});
    await ended('old-sessions', 'waiting');
    assert.equal((await daemon.ask(route('old-sessions', 'approve'), {approval: 'stale'})).status, 409);
    const {issues, warnings} = await daemon.json('/health');
    const adviceOn = type => [...issues, ...warnings].find(finding => finding.type === type).advice;
    assert.match(adviceOn('waiting_policies'), /drover policy approve old-sessions /);
    assert.match(adviceOn('failed_policies'), /drover policy run POLICY /); // this name would need quotes in a shell
    writeFile('policies: [');
    await until(async () => (await daemon.json('/policies')).file.error);
    await visit('policies');
    await see('policies.yaml:', '[role=alert]');
    await see('90d', '.approval');
    await see('today: 600');
    await checkLayout('policies');
    writeFile();
    await press('Approve');
    await enter('to go on', `old-sessions@${(await find('old-sessions')).approval.id}`);
    await ended('old-sessions', 'done');
    assert.equal(rowsOf('sessions'), 300);
    const {runs, items, backlog} = (await daemon.json('/policies/days?days=2')).days.reduce((a, b) => ({runs: a.runs + b.runs, items: a.items + b.items, backlog: b.backlog}));
    assert.deepEqual([runs, items, backlog], [4, 860, 0]);
    await visit('policies/old-sessions');
    await see('approved by');
    await checkLayout('policy');
  },

  async 'the report has the period’s runs, approvals, edits and holds'() {
    const report = JSON.parse(drover('policy', 'report', '--json'));
    const {actions, ...totals} = report.totals;
    assert.equal(Object.values(actions).reduce((sum, action) => sum + action.items, 0), 860);
    assert.deepEqual(totals, {runs: 4, missed: 0, succeeded: 3, failed: 1, unfinished: 0, rolled_back: 0, items: 860, held: 20});
    assert.deepEqual([report.exceptions[0].policy, report.approvals[0].approved_by, report.legal_holds[0].name], [ODD, 'api:kim-admin', 'case-17']);
    assert.deepEqual(report.changes[0].changed.older_than.after, {column: 'at', age: '30d', timezone: 'UTC'});
    const earlier = await daemon.json('/policies/report?from=2020-01-01&to=2020-01-31T10%3A00%2B01%3A00');
    assert.deepEqual([earlier.totals.runs, earlier.legal_holds], [0, []]);
    await visit('policies');
    await press('Report');
    await page.goto(`file://${await saved(() => press('Save', 'dialog'))}`);
    await see(ODD, '#exceptions');
    assert.equal(await page.locator('img, script, link').count(), 0);
    await checkLayout('report');
    if (screenshots) await page.pdf({path: `${screenshots}/report.pdf`, preferCSSPageSize: true});
  },

  async 'an application erases a person once, and nothing names the person'() {
    const body = {people: {email: EMAIL}};
    assert.equal((await submit(body, 'a', 'read')).status, 403);
    for (const wrong of [{...body, map: {}}, {people: {email: ''}}, {people: {phone: EMAIL}}, {people: []}]) assert.equal((await submit(wrong, 'a')).status, 400);
    const first = await submit(body, 'a');
    const {operation} = await first.json();
    assert.deepEqual([first.status, first.headers.get('Location')], [202, `/erasures/${operation}`]);
    await until(async () => (await daemon.json(`/erasures/${operation}`)).state === 'done');
    assert.deepEqual([rowsOf('users'), rowsOf('notes')], [8, 8]);
    const again = await (await submit(body, 'a')).json();
    assert.deepEqual([again.operation, again.repeated, (await submit({people: {email: 'x'}}, 'a')).status], [operation, true, 409]);
    assert.deepEqual((await daemon.json('/erasures/find', {person: body.people})).erasures.map(each => each.operation), [operation]);
    assert.equal((await submit({people: {email: 'nobody@example.com'}}, 'b')).status, 202);
    assert.equal((await daemon.ask('/erasures/1')).status, 404);
    await visit('erasures');
    const certificate = await saved(() => page.locator('tr', {hasText: `#${operation}`}).getByRole('button', {name: 'Certificate'}).click());
    await checkLayout('erasures');
    await page.getByRole('link', {name: `#${operation}`, exact: true}).click();
    await see('sql.purge', 'table');
    await checkLayout('parent');
    const answers = await Promise.all(['/erasures', '/operations', ...[operation, operation + 1].flatMap(
      id => ['', '/plan', '/steps', '/explain'].map(part => `/operations/${id}${part}`))].map(path => daemon.json(path)));
    assert.ok(![JSON.stringify(answers), fs.readFileSync(certificate), daemon.log()].join().includes(EMAIL));
    drover('subject', 'finalize', operation, '--yes');
    await visit('erasures');
    await press('Task: paper');
    await see('needs the role rows', 'dialog');
    await press('Confirm as erased', 'dialog');
    await until(async () => (await daemon.json(`/erasures/${operation}`)).state === 'final');
  },

  async 'an erasure that is not verified is settled on the page'() {
    const email = 'reader@example.com';
    sql('shop.db', `CREATE TABLE newsletter (id INTEGER PRIMARY KEY, email TEXT); INSERT INTO newsletter VALUES (1, '${email}');`);
    const {operation} = await (await submit({people: {email}}, 'unverified')).json();
    await until(async () => (await daemon.json(`/erasures/${operation}`)).needs_settling);
    sql('shop.db', 'DROP TABLE newsletter');
    await visit('erasures');
    await page.locator('tr', {hasText: `#${operation}`}).getByRole('button', {name: 'Settle'}).click();
    await enter('Note', 'Ticket 17');
    await see('Ticket 17', 'table');
    assert.equal((await daemon.json(`/erasures/${operation}`)).needs_settling, false);
  },

  async 'a person is held on the page, and erased after the release'() {
    const email = 'person8@example.com';
    await visit('policies');
    await press('Hold a person');
    await page.getByLabel('Name of the hold').fill('case-18');
    await page.getByLabel('Reason').fill('Dispute');
    await enter('Value', email);
    await see('case-18', 'table');
    const {operation} = await (await submit({people: {email}}, 'c')).json();
    await until(async () => (await daemon.json(`/erasures/${operation}`)).status === 'done');
    await visit('erasures');
    await see('1 open');
    await visit('policies');
    await page.locator('tr', {hasText: 'case-18'}).getByRole('button').click();
    await enter('to go on', 'case-18');
    await until(async () => (await daemon.json(`/erasures/${operation}`)).state === 'done');
    assert.equal(rowsOf('users'), 7);
  },

  async 'the dashboard asks only for metrics that exist'() {
    const names = fs.readFileSync(new URL('../../../docs/grafana.json', import.meta.url), 'utf8').match(/drover_policy\w+/g);
    const metrics = await (await daemon.ask('/metrics')).text();
    assert.deepEqual(names.filter(name => !new RegExp(`^${name}[ {]`, 'm').test(metrics)), []);
  },

  async 'a backlog stands until a later plan'() {
    const day = 864e5;
    const copy = (daysAgo, status, planned, items) => `INSERT INTO copy SELECT * FROM policy_runs WHERE id = 1;
      UPDATE copy SET id = ${-daysAgo}, due_at = ${daysAgo}, started_at = ${Date.now() - daysAgo * day}, status = '${status}', planned = ${planned},
        items = ${items}, op_id = 0 WHERE id = 1;`;
    sql('data/queue.db', `CREATE TEMP TABLE copy AS SELECT * FROM policy_runs WHERE 0; ${copy(9, 'done', 500, 500)} ${copy(8, 'stopped', 900, 600)}
      ${copy(7, 'failed', -1, 0)} ${copy(5, 'rolled_back', 700, 700)} ${copy(4, 'done', 800, 800)} INSERT INTO policy_runs SELECT * FROM copy`);
    const {days} = await daemon.json('/policies/days?policy=old-sessions');
    const first = days.findIndex(each => each.runs > 0);
    assert.deepEqual(days.slice(first, first + 7).map(({items, backlog}) => [items, backlog]),
      [[500, 0], [600, 300], [0, 300], [0, 300], [0, 700], [800, 0], [0, 0]]);
  },

  async 'a thousand policies are paged and searched'() {
    for (let n = 0; n < 1000; n++) policies[`tenant-${n}`] = policy('orders', '7y', {where: `user_id = ${n}`});
    writeFile();
    await until(() => find('tenant-999'));
    await visit('policies');
    await see('1 to 25 of 1,003');
    await press('Next');
    await see('26 to 50 of 1,003');
    await checkLayout('many');
    await page.getByLabel('Search').fill('tenant-777');
    await see('tenant-777');
    assert.deepEqual(problems, []);
  },
});
