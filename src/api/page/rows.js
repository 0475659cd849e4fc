// SPDX-License-Identifier: Apache-2.0
// Shows rows of any table: those of an archive, of a search, and of a sample.
import {button, dialog, facts, folded, h} from './dom.js';
import {capital, when} from './format.js';

const COLUMNS_LISTED = 6;
const CHARACTERS_BEFORE_HIT = 12;

function cell(text) {
  if (text === null) return h('span.absent', 'NULL');
  return text === '' ? h('span.absent', 'empty') : h('bdi.value', text);
}

/** A value that a search has matched at `place`. A long one is shown from just before there. */
function hitCell(text, place) {
  if (!text) return cell(text);
  const from = place - CHARACTERS_BEFORE_HIT;
  return h('bdi.value', from > 0 && '…', h('mark', text.slice(Math.max(0, from))));
}

const cellOf = (row, {name, index}) => (row.hits?.has(name) ? hitCell(row.cells[index], row.hits.get(name)) : cell(row.cells[index]));

/** The columns, each with the `index` of its cell. In the result of a search, the key and then those with hits lead. */
function shownColumns({columns, key}, rows) {
  const all = columns.map((column, index) => ({...column, index}));
  if (!rows.some(row => row.hits)) return all;
  const keyColumns = all.filter(({name}) => key.includes(name));
  const hitColumns = all.filter(({name}) => rows.some(row => row.hits.has(name)));
  const leading = new Set([...keyColumns, ...hitColumns]);
  return [...[...leading].map(column => ({...column, isLeading: true})), ...all.filter(column => !leading.has(column))];
}

/** One row as lines of a name and a value. It takes a dialog's focus, so that the dialog opens at its top. */
export function rowFacts(table, row) {
  const columns = shownColumns(table, [row]);
  const shown = Math.max(COLUMNS_LISTED, columns.filter(column => column.isLeading).length);
  const lines = some => facts(some.map(column => [h('bdi', column.name), cellOf(row, column)]));
  return h('div.row-facts', {tabindex: -1, autofocus: true}, folded(columns, shown, lines));
}

function showRow({table, columns}, row) {
  dialog(`A row of ${table}`, [
    h('dl.row', {tabindex: -1, autofocus: true}, columns.map(({name, type}, i) => [h('dt', name, ' ', h('small', type)), h('dd', cell(row.cells[i]))])),
    h('p.muted', row.deleted_at && `Archived ${when(row.deleted_at)}. `, 'Very long values are shortened here, but not in a download.'),
  ]);
}

/** `lead` gives a row's further cells, which stand under `leadHeads` before its values. `label` must be unique in the view. */
export function rowGrid(table, rows, leadHeads = [], lead = () => [], label = `Rows of ${table.table}`) {
  const columns = shownColumns(table, rows);
  const head = ({name, type, logical}) =>
    h('th', {scope: 'col'}, h('bdi', name), h('small', type || (logical !== 'other' && logical), table.key.includes(name) && ' · key'));
  const line = (row, i) => h('tr',
    lead(row).map(content => h('td', content)),
    h('td', button('View', () => showRow(table, row), {'aria-label': `View row ${row.key ?? i + 1}`}),
      row.part && [' ', h('small', row.part)],
      row.uncertain && [' ', h('span.badge.warn', 'May be unchanged')]),
    columns.map(column => h('td', {class: row.hits && !column.isLeading && column.logical === 'text' && 'brief'}, cellOf(row, column))));
  return h('div.rows', {tabindex: 0, role: 'region', 'aria-label': label},
    h('table',
      h('thead', h('tr', leadHeads.map(name => h(name ? 'th' : 'td', name)), h('td'), columns.map(head))),
      h('tbody', rows.map(line))));
}

export const gapNotes = gaps => gaps.map(({operation, code, message}) =>
  h(`p.note.${code === 'damaged' ? 'bad' : 'warn'}`, {'data-gap': code}, operation && `Operation ${operation}: `, capital(message)));

export function sampleView({tables, rows, timed_out: isCut}) {
  const part = table => {
    const own = rows.filter(row => row.table === table.table);
    return own.length > 0 && [h('h3', table.table), rowGrid(table, own)];
  };
  return [tables.map(part), isCut && h('p.note.warn', 'The search for more rows took too long.'),
    rows.length === 0 && !isCut && h('p.empty', 'Nothing is selected.')];
}
