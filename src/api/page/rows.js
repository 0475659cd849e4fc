// SPDX-License-Identifier: Apache-2.0
// Shows rows of any table: those of an archive, of a search, and of a sample.
import {button, dialog, h} from './dom.js';
import {capital, when} from './format.js';

function cell(text) {
  if (text === null) return h('span.absent', 'NULL');
  return text === '' ? h('span.absent', 'empty') : h('bdi.value', text);
}

function showRow({table, columns}, row) {
  dialog(`A row of ${table}`, [
    h('dl.row', {tabindex: -1, autofocus: true}, columns.map(({name, type}, i) => [h('dt', name, ' ', h('small', type)), h('dd', cell(row.cells[i]))])),
    h('p.muted', row.deleted_at && `Archived ${when(row.deleted_at)}. `, 'Very long values are shortened here, but not in a download.'),
  ]);
}

/** `lead` gives a row's further cells, which stand under `leadHeads` before its values. `label` must be unique in the view. */
export function rowGrid(table, rows, leadHeads = [], lead = () => [], label = `Rows of ${table.table}`) {
  const head = ({name, type, logical}) =>
    h('th', {scope: 'col'}, h('bdi', name), h('small', type || (logical !== 'other' && logical), table.key.includes(name) && ' · key'));
  const line = (row, i) => h('tr',
    lead(row).map(content => h('td', content)),
    h('td', button('View', () => showRow(table, row), {'aria-label': `View row ${row.key ?? i + 1}`}),
      row.part && [' ', h('small', row.part)],
      row.uncertain && [' ', h('span.badge.warn', 'May be unchanged')]),
    row.cells.map(text => h('td', cell(text))));
  return h('div.rows', {tabindex: 0, role: 'region', 'aria-label': label},
    h('table',
      h('thead', h('tr', leadHeads.map(name => h(name ? 'th' : 'td', name)), h('td'), table.columns.map(head))),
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
