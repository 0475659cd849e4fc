// SPDX-License-Identifier: Apache-2.0
// What an operation selected, and what became of its items in a rollback or a restore.
import {get, may} from './api.js';
import {card, errorNote, facts, figure, h, table} from './dom.js';
import {badge, count, title} from './format.js';

const LINES_SHOWN = 20;

export const isRestore = ({kind}) => kind === 'archive.restore';
export const notRestored = ({items}) => items.conflicts + items.misfits + items.damaged;

const valueText = value => h('code', typeof value === 'string' ? value : JSON.stringify(value));

const selectionFacts = ({selection, note}) =>
  facts([...Object.entries(selection ?? {}).map(([key, value]) => [title(key), valueText(value)]), ['Note', note]]);

export const selectionCard = op => (Object.keys(op.selection ?? {}).length > 0 || op.note) && card('Selection', selectionFacts(op));

export const troubleFigures = ({conflicts, misfits, damaged}) => [
  figure('Conflicts', count(conflicts), 'their key is taken'),
  figure('Misfits', count(misfits), 'the store does not take them'),
  figure('Damaged', count(damaged), 'unreadable in the archive'),
];

export const notRestoredTable = lines => table(['Table', 'Key', 'Fate', 'Reason'], lines.slice(0, LINES_SHOWN).map(line => [
  line.table,
  line.key ? valueText(line.key) : `${count(line.items)} items`,
  badge(line.fate ?? 'conflict'),
  line.reason,
]));

export function rollbackCounts(op) {
  const {done, undone, misfits, damaged} = op.items;
  return (isRestore(op) || (op.wish === 'rollback' && !op.atomic)) && card(isRestore(op) ? 'Restore' : 'Rollback',
    h('div.figures',
      figure('Restored', count(isRestore(op) ? done : undone), 'read back equal'),
      troubleFigures(op.items)),
    op.ended_at && misfits + damaged > 0 && h('p.note.bad', op.archive_expired
      ? 'Not everything is back, and the archive has expired.'
      : `Not everything is back. Remove the cause, then ${isRestore(op) ? 'restore' : 'roll back'} again.`));
}

// The list holds keys, which a reader may not see.
export async function notRestoredCard(op) {
  if (!notRestored(op) || !may('operate')) return null;
  try {
    const {first, path} = await get(`operations/${op.id}/conflicts`);
    return first.length > 0 && card('Not put back', notRestoredTable(first),
      h('p.muted', 'The whole list is in ', h('code', path)));
  } catch (error) {
    return errorNote(error);
  }
}
