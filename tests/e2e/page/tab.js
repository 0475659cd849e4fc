// SPDX-License-Identifier: Apache-2.0
// A browser tab, and what a person does in it.
import assert from 'node:assert/strict';
import {PATIENCE_MS} from './harness.js';

export const screenshots = process.argv[3] === '--screenshots' && process.argv[4];
export const SCREENS = {phone: {width: 375, height: 812}, desk: {width: 1200, height: 900}};
export const MARKUP = '<img src=x onerror=alert(1)>';

export async function openTab(browser, options) {
  const page = await browser.newPage({viewport: SCREENS.desk, ...options});
  const problems = [];
  const requested = [];
  page.setDefaultTimeout(PATIENCE_MS);
  page.on('pageerror', error => problems.push(error.stack));
  page.on('console', message => /Content.Security.Policy|Trusted|attribute/i.test(message.text()) && problems.push(message.text()));
  page.on('request', request => requested.push(request.url()));

  const see = (text, within = 'body') => page.locator(within).getByText(text).first().waitFor();
  const press = (name, within = 'main') => page.locator(within).getByRole('button', {name, exact: true}).first().click();

  async function enter(label, text) {
    await page.getByLabel(label).fill(text);
    await page.keyboard.press('Enter');
  }

  async function checkLayout(view) {
    for (const [screen, size] of Object.entries(SCREENS)) {
      await page.setViewportSize(size);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= size.width, `${view} fits a ${screen}`);
      for (const colorScheme of screenshots ? ['dark', 'light'] : []) {
        await page.emulateMedia({colorScheme});
        await page.screenshot({path: `${screenshots}/${view}-${screen}-${colorScheme}.png`, fullPage: Boolean(process.env.FULL_PAGE)});
      }
    }
  }

  /** Runs the journeys in order until one fails, prints the counts, and ends the process. */
  async function travel(journeys) {
    let passed = 0;
    for (const [name, journey] of Object.entries(journeys)) {
      try {
        await journey();
        passed++;
      } catch (error) {
        console.log(`FAIL ${name}\n`, error, problems, await page.innerText('body'));
        break;
      }
    }
    const failed = Object.keys(journeys).length - passed;
    console.log(`${passed} passed, ${failed} failed`);
    await browser.close();
    process.exit(failed === 0 ? 0 : 1);
  }
  return {page, problems, requested, see, press, enter, checkLayout, travel};
}
