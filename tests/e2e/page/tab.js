// SPDX-License-Identifier: Apache-2.0
// A browser tab, and what a person does in it.
import assert from 'node:assert/strict';
import {PATIENCE_MS} from './harness.js';
import {axeFindings, privateWords} from './inspect.js';

export const screenshots = process.argv[3] === '--screenshots' && process.argv[4];
export const SCREENS = {phone: {width: 375, height: 812}, desk: {width: 1366, height: 768}};
export const MARKUP = '<img src=x onerror=alert(1)>';

export async function openTab(browser, options) {
  const page = await browser.newPage({viewport: SCREENS.desk, ...options});
  const problems = [];
  const requested = [];
  const findings = [];
  const inspected = new Set();
  page.setDefaultTimeout(PATIENCE_MS);
  page.on('pageerror', error => problems.push(error.stack));
  page.on('console', message => /Content.Security.Policy|Trusted|attribute/i.test(message.text()) && problems.push(message.text()));
  page.on('request', request => requested.push(request.url()));

  const see = (text, within = 'body') => page.locator(within).getByText(text).first().waitFor();

  async function inspect(name, colorScheme, options) {
    await page.emulateMedia({colorScheme});
    findings.push(...(await axeFindings(page, options)).map(text => `${name}, ${colorScheme}: ${text}`));
  }

  /** A dialog is inspected the first time that somebody answers it. */
  async function inspectDialog() {
    const title = await page.evaluate(() => document.querySelector('dialog[open]:last-of-type')?.ariaLabel);
    if (!title || inspected.has(title)) return;
    inspected.add(title);
    await inspect(title, 'dark', {isContrastOnly: true});
    await inspect(title, 'light');
    findings.push(...(await privateWords(page)).map(text => `${title}: ${text}`));
  }

  async function press(name, within = 'main') {
    const button = page.locator(within).getByRole('button', {name, exact: true}).first();
    if (within === 'dialog') await button.waitFor().then(inspectDialog);
    await button.click();
  }

  async function enter(label, text) {
    await page.getByLabel(label).fill(text);
    await inspectDialog();
    await page.keyboard.press('Enter');
  }

  /** The view fits both screens. axe sees it on a phone in the dark, and on a desk in the light. */
  async function checkLayout(view) {
    for (const [screen, size] of Object.entries(SCREENS)) {
      await page.setViewportSize(size);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= size.width, `${view} fits a ${screen}`);
      for (const colorScheme of screenshots ? ['dark', 'light'] : []) {
        await page.emulateMedia({colorScheme});
        await page.screenshot({path: `${screenshots}/${view}-${screen}-${colorScheme}.png`, fullPage: Boolean(process.env.FULL_PAGE)});
      }
      await inspect(`${view} on a ${screen}`, screen === 'phone' ? 'dark' : 'light');
    }
    findings.push(...(await privateWords(page)).map(text => `${view}: ${text}`));
  }

  /** Runs the journeys in order until one fails, prints the counts, and ends the process. */
  async function travel(own) {
    const journeys = {...own, 'axe has found nothing, and no word was private': () => assert.equal(findings.length, 0)};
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
    findings.forEach(finding => console.log(finding));
    const failed = Object.keys(journeys).length - passed;
    console.log(`${passed} passed, ${failed} failed`);
    await browser.close();
    process.exit(failed === 0 ? 0 : 1);
  }
  return {page, problems, requested, see, press, enter, checkLayout, travel};
}
