// SPDX-License-Identifier: Apache-2.0
// The plan of an update shows rows before and after, and changes none.
import assert from 'node:assert/strict';
import {sql, startBrowser, startDaemon, top} from './harness.js';
import {openTab} from './tab.js';

sql('shop.db', 'CREATE TABLE orders (id INTEGER PRIMARY KEY, price INT, cents INT, currency TEXT); INSERT INTO orders (price) VALUES (47), (11)');
const daemon = await startDaemon(0, '--allow-rows');
const {page, problems, see, press, checkLayout, travel} = await openTab(await startBrowser());

await travel({
  async 'the plan has the new values'() {
    await page.goto(`${daemon.url}/#/new/sql.update`);
    const options = {url: `sqlite:${top}/shop.db`, table: 'orders', where: 'cents IS NULL', set: "cents = price * 100\ncurrency = 'EUR'"};
    for (const [name, text] of Object.entries(options)) await page.locator(`[name=${name}]`).fill(text);
    await press('Show the plan');
    await see('4700', 'table');
    await checkLayout('update');
    assert.equal(Number(sql('shop.db', 'SELECT count(cents) FROM orders')), 0);
    assert.deepEqual(problems, []);
  },
});
