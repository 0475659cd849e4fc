// SPDX-License-Identifier: Apache-2.0
// Somebody starts jobs with the page. Each journey goes on from where the one before ended.
import assert from 'node:assert/strict';
import {sql, startBrowser, startDaemon, top, until} from './harness.js';
import {MARKUP, SCREENS, openTab} from './tab.js';

const store = `sqlite:${top}/shop.db`;
sql('shop.db', `CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT, "${MARKUP}" TEXT);
  CREATE TABLE orders (id INTEGER PRIMARY KEY, customer_id INTEGER REFERENCES customers, price INT, cents INT, currency TEXT);
  CREATE INDEX by_customer ON orders (customer_id);
  INSERT INTO customers (id, name) SELECT value, 'Ann O''Neil ' || value FROM generate_series(1, 20);
  INSERT INTO orders (customer_id, price) SELECT value / 40 + 1, 47 FROM generate_series(0, 799)`);
const daemon = await startDaemon(0, '--allow-rows');
const {page, problems, see, press, enter, checkLayout, travel} = await openTab(await startBrowser());
const visit = place => page.goto(`${daemon.url}/#/${place}`);
const stateIs = state => see(new RegExp(`^${state}$`), 'h1');
const rowsOf = table => Number(sql('shop.db', `SELECT count(*) FROM ${table}`));
const offered = name => page.locator(`[name=${name}]`).evaluate(input => [...input.list.options].map(option => option.value));

async function fill(options) {
  for (const [name, text] of Object.entries(options)) {
    await page.locator(`[name=${name}]`).fill(text);
    await page.keyboard.press('Tab');
  }
}

await travel({
  async 'the plan of an update has the new values'() {
    await visit('new/sql.update');
    await fill({url: store, table: 'orders', where: 'id < 3'});
    await page.locator('[name=set]').locator('xpath=../..').getByText('Choose').click();
    await press('cents');
    await page.keyboard.type("price * 100\ncurrency = 'EUR'");
    await press('Show the plan');
    await see('4700', 'table');
    await checkLayout('update');
    assert.equal(rowsOf('orders WHERE cents > 0'), 0);
  },

  async 'stars mark what is required, and names are offered if the store answers'() {
    await visit('new/sql.purge');
    await see('New job: sql purge');
    assert.deepEqual(await page.locator('.field > span', {hasText: '*'}).allInnerTexts(), ['URL *', 'Table *']);
    await fill({url: `sqlite:${top}/none.db`});
    await see('No names to offer', '[role=status]');
    assert.equal(await page.locator('[role=alert]').count(), 0);
    await checkLayout('job-no-store');
    await fill({url: store});
    await until(async () => String(await offered('table')) === 'customers,orders');
    await fill({table: 'main.customers'});
    await see(MARKUP, '[role=status]');
    assert.deepEqual(await offered('column'), ['id', 'name', MARKUP]);
    await checkLayout('job-offers');
  },

  async 'a purge whose rows stay has no full bar'() {
    await fill({where: 'id <= 2'});
    await press('Show the plan');
    await press('Continue');
    await see('deletes 0 rows', 'dialog');
    await enter('to go on', 'main.customers');
    await stateIs('Done');
    await see('2 rows stayed');
    assert.equal(await page.locator('progress.warn').getAttribute('value'), '0');
    await checkLayout('stayed');
  },

  async 'a pasted statement runs by keyboard alone, after the question of the terminal'() {
    await visit('new');
    await see('Paste a DELETE or UPDATE');
    await checkLayout('statement');
    await page.locator('main').focus();
    for (const text of ['DELETE FROM customers WHERE id = 1', store, ' ']) {
      await page.keyboard.press('Tab');
      await page.keyboard.type(text); // the space ticks "With children"
    }
    await page.keyboard.press('Enter');
    await page.getByLabel('Go on with deleted-children:orders.customer_id').focus();
    await page.keyboard.press('Space');
    await page.keyboard.press('Enter');
    await see(/^Continue$/);
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await see('1 row of main.customers and 40 rows of 1 other table', 'dialog');
    await checkLayout('question');
    await page.keyboard.type('customers\n');
    await stateIs('Done');
    assert.deepEqual([rowsOf('customers'), rowsOf('orders')], [19, 760]);
    assert.equal(await page.locator('progress.good').getAttribute('value'), '100');
  },

  async 'one row is restored by COLUMN=VALUE without a typed name, on a phone'() {
    await page.setViewportSize(SCREENS.phone);
    await visit('new/archive.restore');
    await fill({operation: '2', table: 'customers', filter: 'name="Ann O\'Neil 1" id=1'});
    await press('Show the plan');
    await press('Continue');
    await see('This restores', 'dialog');
    assert.equal(await page.locator('dialog input').count(), 0);
    await checkLayout('question-restore');
    await press('Start', 'dialog');
    await stateIs('Done');
    assert.deepEqual([rowsOf('customers'), rowsOf('orders')], [20, 800]);
  },

  async 'the words of an erasure are sent one by one'() {
    await visit('new/subject.erase');
    await fill({people: 'email=ann@example.com name="Ann Lee"'});
    const [request] = await Promise.all([page.waitForRequest('**/plans'), press('Show the plan')]);
    assert.deepEqual(request.postDataJSON().name, ['email=ann@example.com', 'name=Ann Lee']);
    await see('there is no map', '[role=alert]');
  },

  async 'a refusal shows more triggers than its message has room for'() {
    const names = Array.from({length: 80}, (_, n) => `watch_the_orders_${n}_times`);
    sql('shop.db', names.map(name => `CREATE TRIGGER ${name} AFTER DELETE ON orders BEGIN SELECT 1; END;`).join(''));
    await visit('new/sql.purge');
    await see('New job: sql purge');
    await fill({url: store, table: 'orders', where: 'id < 3'});
    await press('Show the plan');
    await see(names[0], '[role=alert]');
    const shown = await page.locator('[role=alert]').innerText();
    assert.deepEqual(names.filter(name => !shown.includes(name)), []);
    await checkLayout('refusal');
  },

  async 'no script error'() {
    assert.deepEqual(problems, []);
  },
});
