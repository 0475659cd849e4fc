// SPDX-License-Identifier: Apache-2.0
// Somebody who did not start the work sees what it is and what needs them. Each journey goes on from the one before.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import {build, run, sql, startBrowser, startDaemon, tokenOf, top, until} from './harness.js';
import {MARKUP, SCREENS, openTab, screenshots} from './tab.js';

const NOTE = screenshots ? 'Ticket 4711' : `Ticket 4711 ${MARKUP}`;
const table = (name, rows) => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, user_id INTEGER, at TEXT); CREATE INDEX ${name}_at ON ${name} (at);
  INSERT INTO ${name} SELECT value, value % 10, datetime('now', -(value % 100) || ' days', '-1 hour') FROM generate_series(1, ${rows});`;
sql('shop.db', `${table('sessions', 1000)} ${table('events', 9000)} ${table('orders', 200)} ${table('carts', 200)} ${table('visits', 50)}
  CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE);
  INSERT INTO users SELECT value, 'person' || value || '@example.com' FROM generate_series(1, 9)`);
sql('other.db', table('logs', 9));
fs.mkdirSync(`${top}/data`, {mode: 0o700});
const write = (name, value) => fs.writeFileSync(`${top}/${name}`, JSON.stringify(value));
write('data/drover.json', {stores: {shop: `sqlite:${top}/shop.db`}, tend: {enabled: false}});
write('data/subject-map.json', {version: 3, identities: ['email'], places: {users: {store: 'shop', table: 'users', find: {email: 'email'}}}});
write('data/policies.yaml', {policies: {'old-sessions':
  {store: 'shop', table: 'sessions', older_than: {column: 'at', age: '90d'}, schedule: '15 3 29 2 *', approve_above: 1000, timezone: 'Europe/Berlin'}}});
fs.writeFileSync(`${top}/tokens`, ['read', 'admin'].map(role => `${role === 'admin' ? 'admin+rows' : role}:kim-${role}:${tokenOf(role)}\n`).join(''), {mode: 0o600});
const daemon = await startDaemon(0, '--tokens', `${top}/tokens`);
const drover = (...words) => run(`${build}/drover`, '--data', `${top}/data`, ...words);
const {page, problems, see, enter, checkLayout, travel} = await openTab(await startBrowser(), {timezoneId: 'Asia/Tokyo'});

async function visit(place) {
  await page.goto(`${daemon.url}/#/${place}`);
  await page.reload();
}
const reaches = (id, status) => until(async () => (await daemon.json(`/operations/${id}`)).status === status);
const purge = (name, where, more) => ({kind: 'sql.purge', store: 'shop', table: name, where, ...more});
const submit = async job => (await daemon.json('/operations', job)).id;
const rowOf = id => `.operation[data-key="${id}"]`;
const idsUnder = place => page.locator(`[data-key=${place}] .operation`).evaluateAll(rows => rows.map(row => Number(row.dataset.key)));
const adviceOn = async type => {
  const {issues, warnings} = await daemon.json('/health');
  return [...issues, ...warnings].find(finding => finding.type === type).advice;
};

/** Purges 40 rows, of which a new constraint keeps 30 from coming back. */
async function blockRollback(name) {
  const id = await submit(purge(name, 'id <= 40'));
  await reaches(id, 'done');
  sql('shop.db', `DROP TABLE ${name}; CREATE TABLE ${name} (id INTEGER PRIMARY KEY CHECK (id > 30), user_id INTEGER, at TEXT)`);
  await daemon.json(`/operations/${id}/rollback`, {});
  await reaches(id, 'rollback blocked');
  return id;
}
const ops = {};

await travel({
  async 'an operation names its store and its policy'() {
    await until(async () => (await daemon.ask('/policies/old-sessions/run', {})).ok);
    await until(async () => (await daemon.json('/policies')).policies[0].last_run?.status === 'done');
    await page.goto(`${daemon.url}/#/operations`);
    await enter('Token', tokenOf('admin'));
    await see(/^shop$/, rowOf(1));
    await page.locator(rowOf(1)).getByRole('link', {name: 'old-sessions'}).click();
    await see('old-sessions', 'h1');
    await visit('operations/1');
    await see('old-sessions', '.heading');
  },

  async 'a policy’s times are in its own zone, and all others in the browser’s'() {
    await see(/\d\d:\d\d GMT\+9/, '.facts');
    for (const place of ['policies', 'policies/old-sessions']) {
      await visit(place);
      await see('03:15 Europe/Berlin');
    }
  },

  async 'an erasure is known by its note before it runs, when it is done and when it is final'() {
    const job = {kind: 'subject.erase', people: {email: 'person7@example.com'}, note: NOTE};
    const id = ops.erasure = (await daemon.json('/plans', {job, keep: true})).id;
    async function isKnown(state) {
      await until(async () => (await daemon.json(`/erasures/${id}`)).state === state);
      for (const [place, within] of [['erasures', 'table'], ['operations', rowOf(id)], [`operations/${id}`, 'h1'], [`operations/${id}/archive`, 'h1']]) {
        await visit(place);
        await see(NOTE, within);
        assert.equal(await page.locator('main img').count(), 0);
      }
    }
    await isKnown('open');
    await daemon.json(`/operations/${id}/resume`, {});
    await reaches(id, 'done');
    await isKnown('done');
    drover('subject', 'finalize', String(id), '--yes');
    await isKnown('final');
  },

  async 'only the certificate keeps the note of a final erasure'() {
    const holders = run('grep', '-rlF', NOTE.slice(0, 11), `${top}/data`).split('\n').sort();
    assert.deepEqual(holders, ['html', 'json'].map(end => `${top}/data/certificates/op-${ops.erasure}.${end}`));
    assert.equal((await (await daemon.ask(`/erasures/${ops.erasure}/certificate`, undefined, 'read')).json()).note, NOTE);
    const {operation: id} = await daemon.json('/erasures', {people: {email: 'person8@example.com'}, note: 'Ticket 4712'});
    await reaches(id, 'done');
    drover('subject', 'finalize', String(id), '--yes');
    fs.rmSync(`${top}/data/certificates/op-${id}.json`);
    assert.equal((await daemon.json(`/erasures/${id}`)).note, null);
  },

  async 'rejected rows with one reason share a row'() {
    ops.blocked = await blockRollback('orders');
    await visit(`operations/${ops.blocked}`);
    const rows = '.card:has(h2:text-is("Not put back")) tbody tr';
    await see('30 rejected', rows);
    await see(/^25%$/, '.figures');
    assert.match(drover('status', String(ops.blocked)), /\(25%\)/);
    assert.equal(await page.locator(rows).count(), 1);
    assert.equal(await page.locator(`${rows} code:visible`).count(), 3);
    await checkLayout('rejected');
    await page.locator(`${rows} summary`).click();
    await see(/^id = 30$/, rows);
  },

  async 'the advice of health has the numbers of the operations'() {
    assert.match(await adviceOn('incomplete_rollbacks'), new RegExp(`drover rollback ${ops.blocked} `));
    ops.second = await blockRollback('carts');
    const advice = await adviceOn('incomplete_rollbacks');
    assert.match(advice, new RegExp(`drover rollback ${ops.second} .* ${ops.blocked}$`));
    await visit('health');
    await see(advice);
    await checkLayout('advice');
  },

  async 'a queued operation names the one in its way'() {
    ops.slow = await submit(purge('events', 'id <= 8000', {tuning: {rate: 20}}));
    await reaches(ops.slow, 'running');
    ops.queued = await submit(purge('visits', 'id <= 10'));
    for (const [place, within] of [['operations', rowOf(ops.queued)], [`operations/${ops.queued}`, '.note']]) {
      await visit(place);
      await page.locator(`${within} a[href="#/operations/${ops.slow}"]`).waitFor();
    }
  },

  async 'the overview says what needs a person, what runs, what went and what comes next'() {
    await page.goto(daemon.url);
    await see('Overview', 'h1');
    await Promise.all([page.locator(rowOf(ops.queued)).waitFor(), see(/\d+(\.\d)? k?B/, '.figures'), see('Health', 'nav')]);
    assert.deepEqual([await idsUnder('attention'), await idsUnder('open')], [[ops.second, ops.blocked], [ops.slow, ops.queued]]);
    await see('03:15 Europe/Berlin', '[data-key=next]');
    const gone = 1000 - Number(sql('shop.db', 'SELECT count(*) FROM sessions'));
    await see(`${gone} rows deleted`, '[data-key=gone] tr:has-text("main.sessions")');
    await see(/^10$/, '[data-key=gone] tr:has-text("main.orders")');
    await until(async () => /^\d+$/.test(await page.locator('.figures strong').first().innerText()));
    await checkLayout('overview');
    await page.getByRole('link', {name: 'main.users'}).click();
    await see('2 rows deleted', '[data-key=totals]');
    await page.locator(rowOf(ops.erasure)).waitFor();
    assert.equal(await page.locator('.operation').count(), 2);
  },

  async 'the list is filtered by keyboard, finds notes, and folds the parts of an erasure'() {
    async function shows(...ids) {
      await until(async () => String(await page.locator('.operation').evaluateAll(rows => rows.map(row => row.dataset.key))) === String(ids));
    }
    await visit('operations');
    await page.getByLabel('Search').focus();
    await page.keyboard.type('ticket 4711\n');
    await shows(ops.erasure);
    assert.equal(await page.evaluate(() => document.activeElement.name), 'search');
    await page.locator(`${rowOf(ops.erasure)} summary`).press('Enter');
    await see('1 row deleted', `${rowOf(ops.erasure)} .folded`);
    await checkLayout('filtered');
    await page.getByRole('link', {name: 'Clear'}).press('Enter');
    await see('where id <= 40', rowOf(ops.blocked));
    await page.getByLabel('Status').selectOption('blocked');
    await page.getByLabel('Store').fill('shop');
    await enter('Since', 'yesterday');
    await shows(ops.second, ops.blocked);
    await enter('Table', 'carts');
    await shows(ops.second);
    await enter('Until', 'soon');
    await see(/^Until must be an age/, '[role=alert]');
  },

  async 'the rows of a table in a period are one spreadsheet'() {
    const id = await submit({kind: 'sql.purge', store: `sqlite:${top}/other.db`, table: 'logs', where: 'id <= 2'});
    await reaches(id, 'done');
    await reaches(await submit({kind: 'sql.purge', store: `sqlite:${top}/other.db`, table: 'logs', where: 'id <= 3'}), 'done');
    await visit('operations?since=7d');
    await page.locator('[data-key=totals] summary').click();
    await page.getByLabel('Download main.logs').click();
    const [download] = await Promise.all([page.waitForEvent('download'), page.keyboard.press('Tab').then(() => page.keyboard.press('Enter'))]);
    const expected = drover('archive', 'export', '--since', '7d', '--table', 'logs', '--format', 'csv');
    assert.equal(fs.readFileSync(await download.path(), 'utf8').trim(), expected);
    assert.equal(expected.split('\n').length, 4);
  },

  async 'one box searches all archives, and says which rows are back'() {
    await visit('archives');
    await until(() => page.evaluate(() => document.activeElement.name === 'match'));
    await page.keyboard.type('id=35\n');
    await see('Put back', `tr:has(a[href*="/${ops.blocked}/archive"])`);
    await enter('Search all archives', 'id=7 user_id=7');
    await see(/rollback #\d+: ./, `tr:has(a[href*="/${ops.second}/archive"]):has-text("Not put back")`);
    await see('user_id', '.rows th');
    assert.doesNotMatch(page.url(), /user_id/);
    await checkLayout('find');
    await enter('Search all archives', 'id=7 name');
    await see('is not COLUMN=VALUE', '[role=alert]');
    assert.equal(await page.locator('.rows').count(), 0);
  },

  async 'no view shows internals, or a time without its zone'() {
    drover('legal-hold', 'add', 'case-17', '--url', 'shop', '--table', 'visits', '--where', 'id = 50', '--note', 'Litigation');
    const views = {overview: 'main.orders', policies: 'case-17', 'policies/old-sessions': 'Cutoff', erasures: NOTE, operations: NOTE, health: 'What to do',
      ...Object.fromEntries([1, ...Object.values(ops)].map(id => [`operations/${id}`, 'Last request']))};
    for (const [place, mark] of Object.entries(views)) {
      await visit(place);
      await see(mark);
      if (place.startsWith('operations/')) await Promise.all([see('Steps by node'), see('Previous')]);
      assert.doesNotMatch(await page.innerText('main'), /drover\.store|[{[]"|\b[Ss]tage\b|OPERATION|api:|\d{4}, \d\d:\d\d(?! (GMT|Europe))/, place);
      await checkLayout(`overview-${place.replace('/', '-')}`);
    }
  },

  async 'selections read as words, and keep what tells values apart'() {
    const inWords = value => page.evaluate(async json => (await import('./page/format.js')).inWords(json), value);
    assert.equal(await inWords({status: 'closed', id: {gte: 1, $lt: 9}}), 'status = closed, id ≥ 1, id < 9');
    assert.equal(await inWords([7, '7', '', 'a, b', null, 'null']), '7, "7", "", "a, b", null, "null"');
    assert.equal(await inWords({or: [{a: 1}, {b: 2, c: 3}]}), 'or ((a = 1), (b = 2, c = 3))');
  },

  async 'what needs a person comes first, however old it is'() {
    ops.planned = (await daemon.json('/plans', {job: purge('visits', 'id = 11'), keep: true})).id;
    async function isFirst() {
      await visit('operations');
      await page.locator(rowOf(ops.blocked)).waitFor();
      assert.equal(await page.locator('tbody[data-key]').first().getAttribute('data-key'), 'attention');
      assert.deepEqual([await idsUnder('attention'), await idsUnder('open')], [[ops.planned, ops.second, ops.blocked], [ops.slow, ops.queued]]);
    }
    await isFirst();
    await checkLayout('attention');
    sql('data/queue.db', `INSERT INTO operations(operation_group, kind, target, store_url, priority, wish, wish_by,
        irreversible, plan_hash, archive_days, created_at, started_at, ended_at)
      SELECT 'later-' || value, 'purge', 'later', 'sqlite:x', 0, 1, 'cron', 1, 0, 0, 1, 1, unixepoch() * 1000 + 1000 FROM generate_series(1, 60)`);
    await isFirst();
  },

  // A daemon on a data folder takes up such an operation at once, so the event is changed on its way.
  async 'an interrupted operation is called that, and needs a person'() {
    const reader = (await daemon.ask(`/events?folded=1&search=%23${ops.queued}`)).body.pipeThrough(new TextDecoderStream()).getReader();
    let event = '';
    while (!event.includes('\n\n')) event += (await reader.read()).value;
    await reader.cancel();
    const state = JSON.parse(event.split('\n')[0].slice('data:'.length));
    state.operations[0].interrupted = true;
    await page.route('**/events?*', route => route.fulfill({body: `data: ${JSON.stringify(state)}\n\n`}));
    await visit('operations');
    await see(/^Interrupted$/, `[data-key=attention] ${rowOf(ops.queued)}`);
    await page.unrouteAll();
  },

  async 'new jobs are grouped by store, and each kind is there once'() {
    await visit('new');
    const links = page.locator('.choices a strong');
    await links.first().waitFor();
    const commands = (await daemon.json('/kinds')).kinds.filter(kind => kind.command).map(kind => kind.command.name);
    assert.deepEqual((await links.allTextContents()).sort(), [...commands, 'job file'].sort());
    assert.deepEqual(await page.locator('.choices .card').first().locator('strong').allTextContents(),
      ['sql purge', 'sql update', 'sql mask', 'sql run']);
    assert.equal(await page.getByText('table create').isVisible(), false);
    await checkLayout('choices');
    await links.first().click();
    assert.equal(await page.getByLabel('Allow all').getAttribute('name'), 'allow-all');
  },

  async 'the menu has no unused views, and at most two lines on a phone'() {
    await page.setViewportSize(SCREENS.phone);
    const menu = page.locator('header nav a');
    assert.deepEqual(await menu.allInnerTexts(), ['Overview', 'Operations', 'Archives', 'Policies', 'Erasures', 'Audit', 'Health']);
    assert.ok(new Set(await menu.evaluateAll(links => links.map(link => link.offsetTop))).size <= 2);
    assert.deepEqual(problems, []);
  },
});
