// SPDX-License-Identifier: Apache-2.0
// One box that searches all archives. What is typed stays out of the address and the browser's history.
import {post, session} from './api.js';
import {roleNotice} from './archive.js';
import {VERBATIM, button, form, h} from './dom.js';
import {foundView} from './found.js';
import {matchWords, namedColumns} from './match.js';

const NAMES_COLUMN = /^(['"]?)[^\s=@'"]+\1=[^=]|^"[^"]+"=/;
const IN_QUOTES = /^"([^"]+)"$/;
const NUMBER = /^\d+$/;

const find = selection => post('archives/find', {...selection, cells: true});

/** The searches that a text may mean, best first. A number is first taken as a key, since many other columns may hold it too. */
function selectionsOf(text) {
  if (NAMES_COLUMN.test(text)) return [{match: matchWords(text)}];
  const value = text.replace(IN_QUOTES, '$1');
  return NUMBER.test(value) ? [{keys: [value]}, {value}] : [{value}];
}

/** The box, and below it what it has found. */
export function findBox() {
  const input = h('input', {...VERBATIM, type: 'search', name: 'match', required: true, 'aria-label': 'Search all archives',
    placeholder: '4711 or ann@example.com'});
  const result = h('div', {tabindex: -1});
  async function show([selection, wider]) {
    // A number is refused as a key if no table has a key of that type.
    const answer = await find(selection).catch(error => (wider && error.status === 400 ? {found: []} : Promise.reject(error)));
    if (wider && answer.found.length === 0) return show([wider]);
    const again = selections => () => show(selections).then(() => result.focus());
    const sought = {columns: namedColumns(selection), value: selection.value};
    return result.replaceChildren(h('div.result', await foundView(answer, sought, again([selection, wider])),
      wider && h('div.buttons', button('Look in the other columns too', again([wider])))));
  }
  function search() {
    result.replaceChildren(); // rows of an earlier search must not stand under a failed one
    return show(selectionsOf(input.value.trim()));
  }
  const help = h('small', 'An id, an e-mail address or any other whole value. To name the column, write column=value.');
  return [form([h('div.search', input, h('button', 'Search')), help], [], search), result];
}

export function findView() {
  const box = session.rows && findBox();
  setTimeout(() => box && box[0].elements.match.focus());
  return [h('div.heading', h('div', h('h1', 'Archives'), h('small', 'Who deleted a row, when, and is it back?'))),
    box ? h('section.card', box) : roleNotice()];
}
