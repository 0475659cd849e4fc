// SPDX-License-Identifier: Apache-2.0
// An operator reads a long list, a support engineer gets one row back, and an auditor reads who did what.
// Each journey goes on from where the one before ended.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import {build, run, sql, startBrowser, startDaemon, tokenOf, top, until} from './harness.js';
import {privateWords} from './inspect.js';
import {MARKUP, SCREENS, openTab} from './tab.js';

const TABLES = ['sessions', 'events', 'carts', 'visits'];
const NIGHTS = 56; // more than a page holds
const DAY_MS = 864e5;
const TOKENS = {admin: 'admin+rows+holds:kim', operate: 'operate+rows:sam', rows: 'rows:lee', read: 'read:auditor'};

sql('shop.db', `${TABLES.map(name => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY); INSERT INTO ${name} SELECT value FROM generate_series(100001, 107000);`).join('')}
  CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, invited_by INTEGER, profile TEXT);
  INSERT INTO users SELECT value, 'user' || value || '@example.com', 7, json_object('phone', '555-' || value) FROM generate_series(1, 20);
  UPDATE users SET email = 'Ann.O''Neil+shop@example.com' WHERE id IN (3, 4);
  CREATE TABLE orders (id INTEGER PRIMARY KEY, total INTEGER); INSERT INTO orders SELECT value, value * 1000 FROM generate_series(1, 20);
  CREATE TABLE notes (email TEXT, body TEXT);
  INSERT INTO notes VALUES ('bo@example.com', 'first'), ('bo@example.com', NULL), ('twin@example.com', 'x'), ('twin@example.com', 'x'), ('kept', 'x')`);
fs.mkdirSync(`${top}/data`, {mode: 0o700});
const write = (name, value) => fs.writeFileSync(`${top}/data/${name}`, JSON.stringify(value));
write('drover.json', {stores: {shop: `sqlite:${top}/shop.db`}, tend: {enabled: false}});
write('subject-map.json', {version: 3, identities: ['email'], places: {users: {store: 'shop', table: 'users', find: {email: 'email'}}}});
write('policies.yaml', {policies: {nightly: {store: 'shop', table: 'visits', where: 'id < 0', schedule: '15 3 29 2 *'}}});
fs.writeFileSync(`${top}/tokens`, Object.entries(TOKENS).map(([role, line]) => `${line}:${tokenOf(role)}\n`).join(''), {mode: 0o600});
const drover = (...words) => run(`${build}/drover`, '--data', `${top}/data`, ...words);
drover('key', 'create', `${top}/archive.key`); // all archives are encrypted
const daemon = await startDaemon(0, '--no-catalog', '--tokens', `${top}/tokens`);

const reaches = (id, status) => until(async () => (await daemon.json(`/operations/${id}`)).status === status);
const purgeJob = (table, where, more) => ({kind: 'sql.purge', store: 'shop', table, where, ...more});
async function purge(table, where, role, more) {
  const answer = await (await daemon.ask('/operations', purgeJob(table, where, more), role)).json();
  assert.ok(answer.id, JSON.stringify(answer));
  await reaches(answer.id, 'done');
  return answer.id;
}

// Two operations a day, each of another size.
const nights = Array.from({length: NIGHTS}, (_, i) => ({id: i + 1, table: TABLES[i % 4], rows: 10 + i * 37 % 59, daysAgo: (NIGHTS - 1 - i) >> 1}));
for (const {id, table, rows} of nights) await purge(table, `id BETWEEN ${100000 + id * 100} AND ${99999 + id * 100 + rows}`, id % 2 ? 'admin' : 'operate');
await daemon.json('/operations/50/rollback', {reason: MARKUP});
await reaches(50, 'rolled back');
const noon = Math.floor(Date.now() / DAY_MS) * DAY_MS - DAY_MS / 2; // of yesterday
const startOf = `${noon} - (${NIGHTS} - id) / 2 * ${DAY_MS} + id * 60000`;
sql('data/queue.db', `UPDATE operations SET created_at = ${startOf}, started_at = ${startOf}, ended_at = ${startOf} + id * 13 % 57 * 1000`);
const dateOf = ({daysAgo}) => new Date(noon - daysAgo * DAY_MS).toISOString().slice(0, 10);

const {page, problems, requested, see, press, enter, checkLayout, travel} = await openTab(await startBrowser());
const visit = place => page.goto(`${daemon.url}/#/${place}`);
const follow = name => page.locator('main').getByRole('link', {name, exact: true}).first().click();
const listed = () => page.locator('.operation').evaluateAll(rows => rows.map(row => Number(row.dataset.key)));
const lists = operations => until(async () => String(await listed()) === String(operations.map(({id}) => id)));
const found = () => page.locator('main .rows a[href*="/archive?"]').allInnerTexts();
const finds = (...rows) => until(async () => String(await found()) === String(rows));
const search = text => enter('Search all archives', text);
const auditColumn = n => page.locator(`.audit tbody td:nth-child(${n})`).allInnerTexts();
const ops = {};
const LAPTOP = {width: 1280, height: 800};
const POSTGRES_URL = 'postgres://app@127.0.0.1:35209/site';

async function signInAs(role) {
  await press('Sign out', 'header');
  await enter('Token', tokenOf(role));
  await see(TOKENS[role].split(':')[1], 'header');
}

/** Whether all of the element is on the screen, and not cut off by what it scrolls in. */
const isInSight = locator => locator.evaluate(element => new Promise(resolve =>
  new IntersectionObserver(([{intersectionRatio}]) => resolve(intersectionRatio > 0.99)).observe(element)));

/** Shows a view as if the store were PostgreSQL, by changing its URL in the answers of one route. */
async function visitAsPostgres(place, route) {
  await page.route(url => url.pathname === route, async call => {
    const response = await call.fetch();
    await call.fulfill({response, json: JSON.parse(await response.text(), (key, value) => (key === 'store' && value ? POSTGRES_URL : value))});
  }, {times: 1});
  await visit(place);
}

async function isRed(name, within = 'main') {
  const colours = await page.locator(within).getByRole('button', {name, exact: true}).first().evaluate(button =>
    [getComputedStyle(button).borderTopColor, getComputedStyle(button, '::before').content]);
  const [red, green] = colours[0].match(/[\d.]+/g).map(Number);
  return red > 2 * green && colours[1] !== 'none';
}

await travel({
  async 'twenty operations and the chart fit a laptop’s screen'() {
    await visit('operations');
    await enter('Token', tokenOf('admin'));
    await lists(nights.toReversed().slice(0, 50));
    await page.locator('[data-day]').first().waitFor();
    await checkLayout('list');
    await page.setViewportSize(SCREENS.desk);
    const bottoms = await page.locator('.operation').evaluateAll(rows => rows.map(row => row.getBoundingClientRect().bottom));
    assert.ok(bottoms[19] <= SCREENS.desk.height, `the twentieth ends at ${bottoms[19]}`);
  },

  async 'a column sorts all pages, in both directions and with a filter'() {
    const largest = nights.toSorted((a, b) => b.rows - a.rows);
    await follow('Items');
    await lists(largest.slice(0, 50));
    await follow('Next');
    await lists(largest.slice(50));
    await follow('Items');
    await lists(largest.toReversed().slice(0, 50));
    assert.equal(await page.locator('[aria-sort=ascending]').innerText(), 'Items');
    await enter('Table', 'carts');
    await lists(largest.toReversed().filter(({table}) => table === 'carts'));
    const orders = {id: a => a.id, '-started': a => -a.id, duration: a => a.id * 13 % 57, target: a => TABLES.toSorted().indexOf(a.table), '-status': a => -(a.id === 50)};
    for (const [sort, rank] of Object.entries(orders)) {
      await visit(`operations?sort=${sort}`);
      await lists(nights.toSorted((a, b) => rank(a) - rank(b) || b.id - a.id).slice(0, 50));
    }
    assert.equal((await daemon.ask('/events?sort=size')).status, 400);
  },

  async 'the chart has what went each day, with or without summaries, and a day leads to its operations'() {
    const expected = [...Map.groupBy(nights, dateOf)].map(([day, [a, b]]) => [day, a.rows + b.rows, b.id === 50 ? b.rows : 0]);
    const days = async query => (await daemon.json(`/history?by_day=1${query}`)).days.map(({day, actions: {deleted}}) => [day, deleted.items, deleted.put_back]);
    assert.deepEqual(await days(''), expected);
    drover('status', '--since', '90d'); // stores the summaries
    for (const query of ['', '&since=2020-01-01', '&search=purge']) assert.deepEqual(await days(query), expected);
    assert.deepEqual(await days(`&since=${expected[3][0]}&until=${expected[5][0]}`), expected.slice(3, 6));
    await visit('operations');
    const [day, items] = expected[5];
    await until(async () => await page.locator('[data-day]').count() === expected.length);
    assert.match(await page.locator(`[data-day="${day}"] title`).textContent(), new RegExp(`: ${items} deleted$`));
    await page.locator(`[data-day="${day}"]`).click();
    await lists([nights[11], nights[10]]);
  },

  async 'a bare id shows who deleted the row and when, and only that row comes back'() {
    ops.users = await purge('users', 'id <= 10', 'admin', {note: 'Closed accounts'});
    ops.orders = await purge('orders', 'id <= 10', 'operate');
    await signInAs('operate');
    await visit('archives');
    await search('7');
    await finds('orders 7', 'users 7');
    assert.deepEqual(await page.locator('.who').allInnerTexts(), ['sam', 'kim']);
    await see(new RegExp(`${new Date().getFullYear()}, \\d\\d:\\d\\d`), '.rows');
    await checkLayout('bare-id');
    await press(`Restore users 7 from operation ${ops.users}`);
    await see('user7@example.com', 'dialog');
    assert.equal(await isRed('Restore', 'dialog'), false);
    await checkLayout('bare-restore');
    await press('Restore', 'dialog');
    await see(/^Put back$/, 'main');
    assert.equal(sql('shop.db', 'SELECT id FROM users WHERE id <= 10 UNION ALL SELECT id FROM orders WHERE id <= 10'), '7');
    await press('Look in the other columns too');
    await until(async () => (await found()).length === 11);
  },

  async 'an address is found in any column and any case, and its twin stays deleted'() {
    await search("ann.o'neil+shop@EXAMPLE.com");
    await finds('users 3', 'users 4');
    await press(`Restore users 4 from operation ${ops.users}`);
    await press('Restore', 'dialog');
    await see(/^Put back$/, 'main');
    assert.equal(sql('shop.db', 'SELECT group_concat(id) FROM users WHERE id <= 10'), '4,7');
    for (const [text, ...rows] of [['9000', 'orders 9'], ['555-2', 'users 2'], ['total=2000', 'orders 2']]) {
      await search(text);
      await finds(...rows);
    }
    for (const text of ['phone', 'example.com']) {
      await search(text);
      await page.locator('.empty[role=status]').waitFor();
    }
    assert.equal((await daemon.ask('/archives/find', {value: ''})).status, 400);
  },

  async 'a row without a key is chosen by its values, and refused if those are not its own'() {
    await purge('notes', "email <> 'kept'", 'admin', {allow_scan: true});
    await search('bo@example.com');
    await page.locator('tr:has(.absent) button.primary:not(.danger)').click();
    await see('{"body":{"is_null":true}}', 'dialog [data-note=filter]');
    await press('Restore', 'dialog');
    await see(/^Put back$/, 'main');
    await search('twin@example.com');
    await page.locator('tr:has-text("twin@") button.primary').first().click();
    await page.locator('dialog [role=alert]').waitFor();
    await press('Close', 'dialog');
    assert.equal(sql('shop.db', "SELECT email, body IS NULL FROM notes WHERE email <> 'kept'"), 'bo@example.com|1');
    const [restore] = (await daemon.json('/operations?limit=1')).operations;
    assert.deepEqual(restore.selection.filter, {body: {is_null: true}});
  },

  async 'the restore of an updated row looks like an overwrite'() {
    sql('shop.db', "CREATE TABLE plans (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO plans VALUES (1, 'old-plan'), (2, 'other')");
    const {id} = await daemon.json('/operations', {kind: 'sql.update', store: 'shop', table: 'plans', where: 'id = 1', set: ["name = 'new-plan'"]});
    await reaches(id, 'done');
    await search('old-plan');
    await page.locator('.rows button.danger').click();
    await page.locator('dialog button.danger').click();
    await see(/^Put back$/, 'main');
    assert.equal(sql('shop.db', 'SELECT name FROM plans WHERE id = 1'), 'old-plan');
  },

  async 'a row that a pasted statement deleted comes back with its own children, and no others'() {
    sql('shop.db', `CREATE TABLE teams (id INTEGER PRIMARY KEY, contact TEXT); CREATE TABLE seats (id INTEGER PRIMARY KEY, team INTEGER NOT NULL REFERENCES teams);
      CREATE INDEX by_team ON seats (team); INSERT INTO teams SELECT value, 'team' || value || '@example.com' FROM generate_series(1, 9);
      INSERT INTO seats SELECT value, value / 2 FROM generate_series(2, 19)`);
    const {id} = await daemon.json('/plans', {kind: 'sql.run', name: 'DELETE FROM teams WHERE id <= 3', options: {url: 'shop', 'with-children': true}, keep: true});
    await daemon.json(`/operations/${id}/resume`, {});
    await reaches(id, 'done');
    await search('team2@example.com');
    await finds('teams 2');
    await see(/^kim$/, '.rows');
    await page.locator('.rows .primary').click();
    await see('seats', 'dialog');
    await checkLayout('bare-children');
    await press('Restore', 'dialog');
    await see(/^Put back$/, 'main');
    assert.equal(sql('shop.db', 'SELECT group_concat(id) FROM teams WHERE id <= 3 UNION ALL SELECT group_concat(id) FROM seats WHERE team <= 3'), '2\n4,5');
  },

  async 'in a wide table, the key and what was searched for come first'() {
    sql('shop.db', `CREATE TABLE accounts (password TEXT, last_login TIMESTAMP, is_superuser BOOLEAN, username TEXT, first_name TEXT,
        last_name TEXT, email TEXT, settings TEXT, id INTEGER PRIMARY KEY);
      INSERT INTO accounts SELECT 'pbkdf2_sha256$' || hex(sha3(value)), '2025-11-24 14:55:10.060808', 0, 'member' || value, 'Zoë', 'Miller',
        'member' || value || '@example.com', json_object('theme', printf('%.150c', 'x'), 'phone', '556-' || value), value
      FROM generate_series(1230, 1239)`);
    await purge('accounts', 'id <= 1233', 'operate');
    const searches = [['556-1231', 1231, 'settings'], ['username=member1232', 1232, 'username'], ['MEMBER1230@example.com', 1230, 'email']];
    await page.setViewportSize(LAPTOP);
    for (const [text, id, column] of searches) {
      await search(text);
      await finds(`accounts ${id}`);
      assert.deepEqual((await page.locator('.rows th bdi').allInnerTexts()).slice(0, 3), ['id', column, 'password']);
      assert.match(await page.locator('.rows mark').innerText(), new RegExp(`^.{0,20}${id}`));
      assert.ok(await isInSight(page.locator('.rows mark')), text);
    }
    await checkLayout('wide-found');
    await page.setViewportSize(LAPTOP);
    await page.locator('.rows .primary').click();
    await see('member1230@example.com', 'dialog');
    assert.deepEqual((await page.locator('.row-facts :is(dt, dd)').allInnerTexts()).slice(0, 4), ['id', '1230', 'email', 'member1230@example.com']);
    assert.ok(await isInSight(page.locator('dialog mark')));
    await checkLayout('wide-restore');
    await press('Cancel', 'dialog');
  },

  async 'an erased person is not found, and each role gets only its own'() {
    const {operation: id} = await daemon.json('/erasures', {people: {email: 'user5@example.com'}});
    await reaches(id, 'done');
    for (const text of ['user5@example.com', '555-5']) {
      await search(text);
      await page.locator('[data-gap=erased]').waitFor();
      assert.deepEqual(await found(), []);
    }
    await signInAs('rows');
    await search('user6@example.com');
    await finds('users 6');
    assert.equal(await page.locator('.rows .primary').count(), 0);
    assert.equal((await daemon.ask('/archives/find', {value: 'user6@example.com'}, 'read')).status, 403);
  },

  async 'an auditor reads who did what, in pages and with filters'() {
    await signInAs('read');
    await page.getByRole('link', {name: 'Audit', exact: true}).click();
    await see(/^Found archived rows, by a value/, '.audit');
    await checkLayout('audit');
    const all = JSON.parse(drover('audit', '--json')).toReversed();
    assert.deepEqual((await daemon.json('/audit?limit=500')).audit, all);
    assert.doesNotMatch(JSON.stringify(all), /example\.com/);
    const shows = lines => until(async () =>
      String(await page.locator('.audit time').evaluateAll(times => times.map(time => time.dateTime))) === String(lines.map(({at}) => at)));
    await follow('Older');
    await shows(all.slice(50, 100));
    await enter('By', 'sam');
    const bySam = all.filter(({by}) => by === 'api:sam');
    await shows(bySam.slice(0, 50));
    await enter('Table', 'events');
    await shows(bySam.filter(({target}) => target === 'main.events'));
    await visit('audit?search=rollback&since=1h&operation=50');
    await see(MARKUP, '.audit');
    assert.deepEqual([await auditColumn(2), await page.locator('main img').count()], [['kim'], 0]);
    await enter('Until', 'soon');
    await see(/^Until must be/, '[role=alert]');
    assert.deepEqual(await daemon.json('/audit?until=2020-01-01'), {audit: [], next: null});
    assert.equal((await daemon.json(`/audit?limit=${all.length}`)).next, null);
  },

  async 'the audit log says what was submitted, and keeps an address and its port on one line'() {
    await visitAsPostgres('audit?search=submitted', '/audit');
    await see('35209', '.audit');
    const whatOf = kind => page.locator(`.audit tr:has-text("${kind}") td:nth-child(3)`).first().innerText();
    assert.match(await whatOf('sql.purge'), /delete/);
    assert.match(await whatOf('archive.restore'), /restore/);
    await visitAsPostgres('audit', '/audit');
    await see(/^Found archived rows/, '.audit');
    for (const width of [375, 820, 1024, 1280]) {
      await page.setViewportSize({...LAPTOP, width});
      const lineCount = await page.locator('.audit').getByText('127.0.0.1:35209').first().evaluate(element => {
        const range = new Range();
        range.selectNodeContents(element);
        return range.getClientRects().length;
      });
      assert.equal(lineCount, 1, `at ${width} px`);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= width, `fits ${width} px`);
    }
    await checkLayout('audit-address');
  },

  async 'buttons that destroy are red and have a bin, and no others'() {
    const {id} = await daemon.json('/plans', {job: purgeJob('orders', 'id = 20'), keep: true});
    await daemon.json('/legal-holds', {name: 'case-17', reason: 'Litigation', person: {email: 'user19@example.com'}});
    await signInAs('admin');
    // A view, a button, the button of its question, and whether they destroy.
    for (const [place, name, verb, destroys] of [
      ['overview', 'Approve', 'Start', true], [`operations/${id}`, 'Approve', 'Start', true], [`operations/${id}`, 'Stop', 'Stop', false],
      ['operations/1', 'Roll back', 'Roll back', false], ['policies', 'Release', 'Release', true], ['policies', 'Hold a person', 'Add hold', false],
      ['policies/nightly', 'Run now', 'Run now', true], ['policies/nightly', 'Pause', 'Pause', false],
      ['health', 'Clean up', 'Clean up', true], ['health', 'Recover', 'Recover', true], ['health', 'Test alerts', 'Send', false],
    ]) {
      await visit(place);
      await page.reload();
      await page.mouse.move(0, 0);
      assert.equal(await isRed(name), destroys, name);
      await press(name);
      assert.deepEqual([await isRed(verb, 'dialog'), await isRed('Cancel', 'dialog')], [destroys, false], verb);
      if (place === 'overview') await checkLayout('danger');
      await press('Cancel', 'dialog');
    }
  },

  async 'a daemon that works alone says so'() {
    await visit('daemons');
    await page.locator('.empty').waitFor();
    await checkLayout('daemons');
  },

  async 'no form has a private word'() {
    const words = [];
    for (const {name, command} of (await daemon.json('/kinds')).kinds.filter(kind => kind.command)) {
      await visit(`new/${name}`);
      await see(`New job: ${command.name}`);
      words.push(...await privateWords(page));
    }
    assert.deepEqual([...new Set(words)], []);
  },

  async 'no script error, and no searched value in a URL'() {
    assert.deepEqual(problems, []);
    assert.deepEqual(requested.filter(url => /example\.com|555-/.test(url)), []);
  },
});
