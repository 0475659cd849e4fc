// SPDX-License-Identifier: Apache-2.0
// Somebody gets a customer back with the page. Each journey goes on from where the one before ended.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import {build, run, sql, startBrowser, startDaemon, tokenOf, top, until} from './harness.js';
import {MARKUP, SCREENS, openTab} from './tab.js';

const BIG_ID = '9007199254740993'; // JavaScript's numbers cannot hold it
const store = `sqlite:${top}/app.db`;
const drover = (...words) => run(`${build}/drover`, ...words, '--data', `${top}/data`, '--yes', '--quiet');
const purge = (table, where, ...more) => drover('sql', 'purge', '--url', store, '--table', table, '--where', where, ...more);

sql('app.db', `CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, email TEXT, note TEXT, balance DECIMAL(9,2), joined TIMESTAMP, photo BLOB);
  CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INTEGER NOT NULL REFERENCES users, "${MARKUP}" TEXT);
  CREATE INDEX by_user ON orders (user_id);
  CREATE TABLE events (day TEXT, n INTEGER, body TEXT, PRIMARY KEY (day, n));
  INSERT INTO users SELECT value, 'User ' || value, 'user' || value || '@example.test', 'closed', value * 1.25,
    datetime('2020-01-01', value || ' days'), x'c0ffee' FROM generate_series(1, 200);
  UPDATE users SET note = CASE id WHEN 1 THEN NULL WHEN 2 THEN '' WHEN 3 THEN 'NULL' WHEN 4 THEN '${MARKUP}'
    ELSE printf('%.3000c', 'w') END WHERE id <= 5;
  INSERT INTO users(id, name) VALUES (${BIG_ID}, 'Big');
  INSERT INTO orders SELECT value, value / 2, 'paid' FROM generate_series(2, 401);
  INSERT INTO events SELECT 'day ' || (value / 10), value % 10, hex(sha3(value, 512)) || printf('%.500c', 'x') FROM generate_series(0, 5999)`);
purge('users', 'id <= 60 OR id > 1000', '--with-children');
sql('app.db', "INSERT INTO users(id, name) VALUES (7, 'Second seven')");
purge('users', 'id = 7', '--with-children');
purge('orders', 'id = 400', '--irreversible');
purge('orders', 'id = 401');
drover('archive', 'expire', '4');
purge('events', "day < 'day 4'", '--batch-max', '200');
fs.writeFileSync(`${top}/job.json`, JSON.stringify({kind: 'sql.purge', store, table: 'orders', where: 'id = 399'}));
drover('plan', `${top}/job.json`, '--save');
const ROLES = ['admin', 'rows', 'operate+rows'];
fs.writeFileSync(`${top}/tokens`, ROLES.map(role => `${role}:${role.replace('+', '-')}:${tokenOf(role)}\n`).join(''), {mode: 0o600});
fs.writeFileSync(`${top}/data/drover.json`, JSON.stringify({named_stores_only: false}));
let daemon = await startDaemon(0, '--no-catalog', '--tokens', `${top}/tokens`);

const {page, problems, requested, see, press, enter, checkLayout, travel} = await openTab(await startBrowser());
const visit = place => page.goto(`${daemon.url}/#/${place}`);
const stateShown = state => page.locator(`[data-state=${state}]`).waitFor();
const column = n => page.locator(`.rows tbody td:nth-child(${n})`).allInnerTexts();
const columnIs = (n, texts) => until(async () => String(await column(n)) === String(texts));
const range = (from, to) => Array.from({length: to - from + 1}, (_, i) => from + i);
const hasButton = async name => await page.getByRole('button', {name}).count() > 0;

async function signInAs(role) {
  await press('Sign out', 'header');
  await enter('Token', tokenOf(role));
  await see('Tables', 'main');
}

async function search(key, filter = '', button = 'Search') {
  await page.fill('[name=key]', key);
  await page.fill('[name=filter]', filter);
  await press(button);
}

async function download(format) {
  await page.getByLabel('Format').selectOption(format);
  const [file] = await Promise.all([page.waitForEvent('download'), press('Save', 'dialog')]);
  return {name: file.suggestedFilename(), text: fs.readFileSync(await file.path(), 'utf8')};
}

/** Confirms the plan that is shown, and waits for the new operation to end. */
async function confirmRestore() {
  await press('Continue');
  await press('Start', 'dialog');
  await see(/^Done$/, 'h1');
  await see('archive.restore');
}

await travel({
  async 'without the role there are tables and counts, but no rows'() {
    await visit('operations/1');
    await enter('Token', tokenOf('admin'));
    await page.getByRole('link', {name: 'Archive', exact: true}).click();
    await stateShown('no-role');
    assert.deepEqual(await page.locator('.tables a').allInnerTexts(), ['users\n61 rows', 'orders\n120 rows']);
    await checkLayout('archive-no-role');
  },

  async 'values are text, and NULL is neither empty nor a word'() {
    await signInAs('rows');
    await columnIs(3, range(1, 25));
    const notes = page.locator('.rows tbody td:nth-child(6) > *');
    assert.deepEqual((await notes.evaluateAll(all => all.map(note => [note.className, note.textContent]))).slice(0, 4),
      [['absent', 'NULL'], ['absent', 'empty'], ['value', 'NULL'], ['value', MARKUP]]);
    assert.equal(await hasButton('Restore these rows'), false);
    await checkLayout('archive');
    await press('View row 5');
    await see('w'.repeat(100), 'dialog');
    await checkLayout('archive-row');
    await page.keyboard.press('Escape');
    await page.getByRole('link', {name: /^orders/}).click();
    await see(MARKUP, 'thead');
    assert.equal(await page.locator('main img').count(), 0);
    await page.goBack();
  },

  async 'pages turn with the keyboard'() {
    await columnIs(3, range(1, 25));
    await page.getByRole('button', {name: 'Next'}).press('Enter');
    await columnIs(3, range(26, 50));
    await page.keyboard.press('Enter');
    await columnIs(3, [...range(51, 60), BIG_ID]);
    await page.keyboard.press('Enter'); // on the last page, Previous has the focus
    await columnIs(3, range(26, 50));
  },

  async 'a key or a filter narrows the rows, and a mistake is named'() {
    await search('42');
    await columnIs(3, [42]);
    await search('', `{"id": ${BIG_ID}}`);
    await columnIs(3, [BIG_ID]);
    await search('', '{"nickname": "x"}');
    await see('nickname', '[role=alert]');
    assert.deepEqual(await column(3), []);
    await search('', `name='User 9' email=user9@example.test`);
    await columnIs(3, [9]);
    await search('', `id=${BIG_ID}`);
    await columnIs(3, [BIG_ID]);
    for (const [text, message] of [['id = 1', 'COLUMN=VALUE'], ['{id: 1}', 'not valid JSON'], ["name=O'Neil", 'not closed']]) {
      await search('', text);
      await see(message, '[role=alert]');
    }
    await search('199');
    await page.locator('.empty[role=status]').waitFor();
  },

  async 'all archives are searched, and a link leads to the row'() {
    await search('7', '', 'Search all archives');
    const found = id => page.locator(`.rows a[href^="#/operations/${id}/archive"]`);
    await found(1).waitFor();
    assert.deepEqual(await page.locator('.rows small a').allInnerTexts(), ['#2', '#1']);
    await checkLayout('archive-found');
    await found(1).click();
    await columnIs(4, ['User 7']);
    await search('7', '', 'Search all archives');
    await found(2).click();
    await columnIs(4, ['Second seven']);
  },

  async 'what the search matches is saved in every format'() {
    await visit('operations/1/archive');
    await columnIs(3, range(1, 25));
    await search('', '{"id": {"gt": 30}}');
    await columnIs(3, range(31, 55));
    await press('Download');
    await checkLayout('archive-download');
    const lines = await download('jsonl');
    assert.deepEqual([lines.name, lines.text.trim().split('\n').length], ['users.jsonl', 31]);
    for (const [format, pattern] of Object.entries({csv: /user60@/, sql: /INSERT[^]*user60@/, parquet: /^PAR1[^]*PAR1$/})) {
      await press('Download');
      const {name, text} = await download(format);
      assert.equal(name, `users.${format}`);
      assert.match(text, pattern);
    }
  },

  async 'ticked rows come back with their children, on a phone'() {
    await signInAs('operate+rows');
    await page.setViewportSize(SCREENS.phone);
    await page.getByLabel('Select row 9', {exact: true}).check();
    await press('Next');
    await page.getByLabel('Select row 42', {exact: true}).check();
    await press('Restore these rows');
    await press('Show the plan');
    await see('Continue');
    await checkLayout('archive-restore');
    await page.setViewportSize(SCREENS.phone);
    assert.equal(sql('app.db', 'SELECT count(*) FROM users WHERE id <= 60'), '0');
    await confirmRestore();
    assert.equal(sql('app.db', 'SELECT group_concat(id) FROM users WHERE id <= 60'), '9,42');
    assert.equal(sql('app.db', 'SELECT group_concat(id) FROM orders WHERE user_id <= 60'), '18,19,84,85');
    await checkLayout('restore');
    await page.getByRole('link', {name: 'Archive', exact: true}).click();
    await page.locator('[data-state=restore] a').click();
    await columnIs(3, range(1, 25));
  },

  async 'a row with a key of two columns goes into another table'() {
    await visit('operations/5/archive');
    await see('day, n');
    await search('day 12,3', '{"n": 3}');
    await columnIs(4, [3]);
    await press('Restore these rows');
    await enter('Into table', 'events_back');
    await confirmRestore();
    assert.equal(sql('app.db', 'SELECT day, n FROM events_back'), 'day 12|3');
  },

  async 'a row whose key is taken is listed before and after its restore'() {
    sql('app.db', "INSERT INTO users(id, name) VALUES (11, 'Somebody else')");
    await visit('operations/1/archive');
    await see('A value of id');
    await search('', 'email=user11@example.test');
    await columnIs(3, [11]);
    await press('Restore these rows');
    await press('Show the plan');
    await see(/^1 conflict$/, 'table.stacked');
    await confirmRestore();
    await see(/^1 conflict$/, 'table.stacked');
    assert.equal(sql('app.db', 'SELECT name FROM users WHERE id = 11'), 'Somebody else');
  },

  async 'a plan shows some of its rows'() {
    await visit('new/sql.purge');
    await page.fill('[name=url]', store);
    await page.fill('[name=table]', 'orders');
    await page.fill('[name=where]', 'id BETWEEN 301 AND 303');
    await press('Show the plan');
    await press('Show some rows');
    await columnIs(2, range(301, 303));
    await checkLayout('sample');
  },

  async 'an archive that is gone, empty or damaged says so, and half a file is not saved'() {
    for (const [id, state] of [[3, 'irreversible'], [4, 'expired'], [6, 'empty']]) {
      await visit(`operations/${id}/archive`);
      await stateShown(state);
    }
    const folder = `${top}/data/archive/op-5`;
    const [segment] = fs.readdirSync(folder).map(name => `${folder}/${name}`).sort((a, b) => fs.statSync(b).size - fs.statSync(a).size);
    const bytes = fs.readFileSync(segment);
    bytes[Math.floor(bytes.length * 0.8)] ^= 0xff;
    fs.writeFileSync(segment, bytes);
    let saved = 0;
    page.on('download', () => saved++);
    await visit('operations/5/archive');
    await press('Download');
    await press('Save', 'dialog');
    await page.locator('dialog [role=alert]').waitFor();
    await checkLayout('archive-damaged');
    await page.getByLabel('Leave out damaged rows').check();
    assert.ok((await download('csv')).text.length > 1e6);
    assert.equal(saved, 1);
    await search('', '{"body": "none"}');
    await page.locator('[data-gap=damaged]').waitFor();
  },

  async 'a daemon without tokens names the option'() {
    await daemon.stop('SIGTERM');
    daemon = await startDaemon(daemon.port, '--no-catalog');
    await visit('operations/1/archive');
    await page.reload();
    await see('--allow-rows', '[data-state=no-role]');
  },

  async 'no script error, and no token, key or filter in a URL'() {
    assert.deepEqual(problems, []);
    assert.deepEqual(requested.filter(url => url.includes(tokenOf('')) || /key|filter/.test(new URL(url).search)), []);
  },
});
