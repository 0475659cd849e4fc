// SPDX-License-Identifier: Apache-2.0
// The rows that a search of all archives has found: who deleted each and when, and its restore.
import {ask} from './actions.js';
import {get, may, post} from './api.js';
import {button, emphasis, h} from './dom.js';
import {badge, capital, count, counted, when, who} from './format.js';
import {hitsOf} from './match.js';
import {operationLink} from './names.js';
import {planView} from './plan.js';
import {gapNotes, rowFacts, rowGrid} from './rows.js';

const RETURNS = {back: ['done', 'Put back'], failed: ['failed', 'Not put back'], copied: ['plain', 'Copied elsewhere'], unknown: ['unknown', 'Perhaps put back']};
const COMPARED_TYPES = ['integer', 'decimal', 'boolean', 'text', 'uuid', 'date', 'time', 'timestamp', 'timestamptz', 'other'];
const RESTORE_CHECK_MS = 250;
const RESTORE_WAIT_MS = 10000;

/** The found row whose link was followed. Its key is a user's data, so it stays out of the address. */
export const followed = {};

const isSame = (row, other) => JSON.stringify(row.cells) === JSON.stringify(other.cells);
// The restore of an updated or masked row replaces today's values.
const overwrites = row => row.action !== 'deleted';
// A big Redis key has several rows, but is one item.
const isRedisKey = ({columns}) => columns.map(({name}) => name).join() === 'key,type,value,expires_at,part';

/** The [column, comparison] that `row` meets and `other` does not. Text is the last choice, since it may name a person. */
function difference(row, other, filter) {
  const isComparable = ({logical, text}) => text === null || (COMPARED_TYPES.includes(logical) && !/\.\.\.$|^\\x/.test(text));
  const candidates = row.columns.map((column, i) => ({...column, text: row.cells[i]}))
    .filter((column, i) => column.text !== other.cells[i] && !Object.hasOwn(filter, column.name) && isComparable(column));
  const chosen = candidates.find(({logical}) => logical !== 'text') ?? candidates[0];
  return chosen && [chosen.name, chosen.text ?? {is_null: true}];
}

/**
 * What selects this row and no other. A table may have no key, and an archive may hold a key twice. The filter that is
 * then needed becomes part of the operation, which everybody may read, so it has no more values than it takes.
 */
async function selectionOf(row) {
  const firstTwo = selection => post(`operations/${row.operation}/archive/rows`, {table: row.table, ...selection, cells: true, limit: 2});
  // A page may also end after one large row.
  const isAlone = ({rows, next}) => rows.length === 1 && next === null && isSame(row, rows[0]);
  const byKey = {keys: [row.key]};
  if (row.key !== null && (isRedisKey(row) || isAlone(await firstTwo(byKey)))) return byKey;
  for (let filter = {}, selection = {}; ; selection = {filter}) {
    const selected = await firstTwo(selection);
    if (isAlone(selected)) return selection;
    const term = selected.rows.map(other => difference(row, other, filter)).find(Boolean);
    if (!term) throw new Error('No key or value tells this row from the others in its archive. Open the archive to restore them together.');
    filter = {...filter, [term[0]]: term[1]};
  }
}

/** The operation once it has ended, or as it stands when that takes too long. */
async function awaitEnd(op) {
  for (const limit = Date.now() + RESTORE_WAIT_MS; !op.ended_at && op.status !== 'blocked' && Date.now() < limit;) {
    await new Promise(resolve => setTimeout(resolve, RESTORE_CHECK_MS));
    op = await get(`operations/${op.id}`);
  }
  return op;
}

/** Nobody has typed that filter, so the dialog must say who will see it. */
const filterNote = ({filter}) => filter && h('p.note.warn', {'data-note': 'filter'},
  'No key selects this row alone. So the restore selects it by ', h('code', JSON.stringify(filter)),
  ', which everybody who can see operations will be able to read.');

async function restore(table, row, searchAgain) {
  const job = {kind: 'archive.restore', operation: row.operation, table: row.table, ...await selectionOf(row)};
  const plan = await post('plans', {job});
  const content = [rowFacts(table, row), filterNote(job), planView(plan)];
  ask('Restore', plan.question, content, async () => {
    const op = await awaitEnd(await post('operations', job));
    if (op.status === 'done') await searchAgain();
    else location.hash = `/operations/${op.id}`;
  }, {destroys: overwrites(row)});
}

function returnOf({returned}) {
  if (!returned) return badge('plain', 'Not put back');
  const {state, by, operation, reason} = returned;
  return [badge(...RETURNS[state]), h('small', `${by} `, operationLink(operation), reason && `: ${reason}`)];
}

function archiveLink(row) {
  function onclick() {
    followed.row = row;
    if (this.hash === location.hash) dispatchEvent(new Event('hashchange'));
  }
  const href = `#/operations/${row.operation}/archive?${new URLSearchParams({table: row.table})}`;
  return h('a', {href, onclick}, h('bdi', `${row.table} ${row.key ?? ''}`));
}

/** A found row does not name the columns of its key. If its archive cannot be asked for them, the row is shown without. */
async function tableOf({operation, table, columns}) {
  const {tables} = await get(`operations/${operation}/archive`).catch(() => ({tables: []}));
  return {table, columns, key: tables.find(each => each.table === table)?.key ?? []};
}

/** `sought` is what hitsOf takes. `searchAgain` shows the result anew after a restore. */
export async function foundView({found, more, searched, gaps, without_archive: unsearched}, sought, searchAgain) {
  const restoreButton = (table, row) => may('operate') && row.returned?.state !== 'back' &&
    button('Restore', () => restore(table, row, searchAgain), {class: emphasis(overwrites(row)), 'aria-label': `Restore ${row.table} ${row.key ?? 'row'} from operation ${row.operation}`});
  const lead = (table, row) => [
    [archiveLink(row), h('small',
      `${capital(row.action)} `, row.started_by && ['by ', h('bdi.who', who(row.started_by)), ' '], 'in ', operationLink(row.operation), h('br'),
      when(row.deleted_at ?? row.ended_at), row.note && [h('br'), h('bdi', `“${row.note}”`)])],
    h('div.return', restoreButton(table, row), returnOf(row)),
  ];
  // A table's columns may differ from one operation to the next.
  const groups = Map.groupBy(found.map(row => ({...row, hits: hitsOf(row, sought)})), row => JSON.stringify([row.table, row.columns]));
  const grids = [];
  for (const rows of groups.values()) { // in turn, because the daemon limits its readers of archives
    const table = await tableOf(rows[0]);
    grids.push(rowGrid(table, rows, ['Archived row', 'State'], row => lead(table, row), `Result ${grids.length + 1}: ${table.table}`));
  }
  return [gapNotes(gaps), grids,
    h(found.length > 0 ? 'p.muted' : 'p.empty', {role: 'status'},
      `${more ? 'The first ' : ''}${count(found.length)} found. Archives searched: ${count(searched)}.`,
      found.length === 0 && unsearched > 0 && ` Without an archive to search: ${counted(unsearched, 'operation')}.`)];
}
