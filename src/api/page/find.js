// SPDX-License-Identifier: Apache-2.0
// One box that searches all archives. What is typed stays out of the address and the browser's history.
import {post, session} from './api.js';
import {foundView, roleNotice} from './archive.js';
import {VERBATIM, form, h} from './dom.js';
import {matchWords} from './match.js';

/** The box, and below it what it has found. */
export function findBox() {
  const input = h('input', {...VERBATIM, type: 'search', name: 'match', required: true, 'aria-label': 'Search all archives',
    placeholder: 'email=ann@example.com'});
  const result = h('div');
  async function search() {
    result.replaceChildren(); // rows of an earlier search must not stand under a failed one
    result.append(h('div.result', foundView(await post('archives/find', {match: matchWords(input.value), cells: true}))));
  }
  const help = h('small', 'Write column=value. With several, a row must match them all.');
  return [form([h('div.search', input, h('button', 'Search')), help], [], search), result];
}

export function findView() {
  const box = session.rows && findBox();
  setTimeout(() => box && box[0].elements.match.focus());
  return [h('div.heading', h('div', h('h1', 'Archives'), h('small', 'Which operation deleted a row, and is it back?'))),
    box ? h('section.card', box) : roleNotice()];
}
