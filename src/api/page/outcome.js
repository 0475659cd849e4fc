// SPDX-License-Identifier: Apache-2.0
// What an operation selected, and what became of its items in a rollback or a restore.
import {get, may, session} from './api.js';
import {card, errorNote, facts, figure, folded, h, table} from './dom.js';
import {badge, count, counted, inWords, title} from './format.js';
import {storeName} from './names.js';

const REASONS_SHOWN = 5;
const KEYS_SHOWN = 3;
const LEADING_KEYS = ['database', 'table', 'collection', 'collections', 'where', 'filter', 'older_than'];
const STORE_KEYS = ['store', 'url', 'dest'];

export const isRestore = ({kind}) => kind === 'archive.restore';
export const notRestored = ({items}) => items.conflicts + items.misfits + items.damaged;

const valueText = value => h('code', inWords(value));

/** What is selected comes first. A key whose option has another name takes that name. */
export function selectionFacts(selection, kind) {
  const options = session.kinds.find(({name}) => name === kind)?.command?.options ?? [];
  const labelOf = key => title(options.find(option => option.key === key && !key.startsWith(option.name))?.name ?? key);
  const shown = (key, value) => (value === true ? 'yes' : valueText(STORE_KEYS.includes(key) && typeof value === 'string' ? storeName(value) : value));
  const rank = ([key]) => [...LEADING_KEYS, key].indexOf(key);
  return Object.entries(selection ?? {}).sort((a, b) => rank(a) - rank(b)).map(([key, value]) => [labelOf(key), shown(key, value)]);
}

export const selectionCard = ({selection, kind, note}) =>
  (Object.keys(selection ?? {}).length > 0 || note) && card('Selection', facts([...selectionFacts(selection, kind), ['Note', note]]));

export const troubleFigures = ({conflicts, misfits, damaged}) => [
  figure('Conflicts', count(conflicts), 'changed, taken or held'),
  figure('Rejected', count(misfits), 'the store does not take them'),
  figure('Damaged', count(damaged), 'unreadable in the archive'),
];

const itemsOf = lines => lines.reduce((sum, line) => sum + (line.items ?? 1), 0);

function reasonRow(lines) {
  const [{table: name, fate = 'conflict', reason}] = lines;
  const keys = lines.map(line => line.key).filter(Boolean);
  return [name, badge(fate, fate === 'conflict' ? counted(itemsOf(lines), fate) : `${count(itemsOf(lines))} ${title(fate).toLowerCase()}`), reason,
    keys.length > 0 && h('div', folded(keys, KEYS_SHOWN, some => h('div.chips', some.map(valueText))))];
}

/** One row for the items of a table that have the same reason. */
export function notRestoredTable(lines) {
  const reasons = Map.groupBy(lines, line => JSON.stringify([line.table, line.fate, line.reason]));
  return folded([...reasons.values()], REASONS_SHOWN, some => table(['Table', 'Items', 'Reason', 'Keys'], some.map(reasonRow)));
}

export function rollbackCounts(op) {
  const {done, undone, misfits, damaged} = op.items;
  return (isRestore(op) || (op.wish === 'rollback' && !op.atomic)) && card(isRestore(op) ? 'Restore' : 'Rollback',
    h('div.figures',
      figure('Restored', count(isRestore(op) ? done : undone), 'read back equal'),
      troubleFigures(op.items)),
    op.ended_at && misfits + damaged > 0 && h('p.note.bad', op.archive_expired
      ? 'Not everything is back, and the archive has expired.'
      : `Not everything is back. Remove the cause, then ${isRestore(op) ? 'restore' : 'roll back'} again.`),
    op.cause === 'incomplete' && misfits + damaged === 0 && h('p.note.bad', 'Not everything is back. Newer changes, a trigger or a legal hold were in the way.'));
}

// The list holds keys, which a reader may not see.
export async function notRestoredCard(op) {
  if (!notRestored(op) || !may('operate')) return null;
  try {
    const {first} = await get(`operations/${op.id}/conflicts`);
    return first.length > 0 && card('Not put back', notRestoredTable(first),
      h('p.muted', itemsOf(first) < notRestored(op) && `These are the first ${count(itemsOf(first))} of ${count(notRestored(op))}. `,
        h('code', `drover archive conflicts ${op.id}`), ' lists them all.'));
  } catch (error) {
    return errorNote(error);
  }
}
