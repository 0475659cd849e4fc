// SPDX-License-Identifier: Apache-2.0
// What every view and dialog must pass: axe finds nothing, and no word is one that only drover's authors know.
import fs from 'node:fs';

const AXE = fs.readFileSync(new URL(import.meta.resolve('axe-core/axe.min.js')), 'utf8');
const PRIVATE_WORDS = /\b(misfits?|purge-family|lanes|walk(s|ed)?|rehears\w+|fence|drift|wish|fate|front|in place|scan \(low\)|\d is stored|authentic)\b/gi;

/** axe's rules by default and those of WCAG 2.2, or only that for contrast. Gives a line for each finding. */
export async function axeFindings(page, {isContrastOnly} = {}) {
  if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(AXE);
  const options = isContrastOnly ? {runOnly: ['color-contrast', 'link-in-text-block']} : {rules: {'target-size': {enabled: true}}};
  return page.evaluate(async chosen => {
    const {violations} = await axe.run(document.querySelector('dialog[open]:last-of-type') ?? document, {...chosen, resultTypes: ['violations']});
    return violations.flatMap(({id, nodes}) => nodes.slice(0, 3).map(node => `${id}: ${node.html.slice(0, 120)} ${node.failureSummary}`));
  }, options);
}

/** Folded text counts too. */
export async function privateWords(page) {
  const text = await page.evaluate(() => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    let all = '';
    while (texts.nextNode()) all += ` ${texts.currentNode.data}`;
    return all;
  });
  return [...text.matchAll(PRIVATE_WORDS)].map(({index}) => `private word: ${text.slice(Math.max(0, index - 30), index + 40)}`);
}
