// SPDX-License-Identifier: Apache-2.0
// How numbers, times, states and progress are shown.
import {session} from './api.js';
import {h} from './dom.js';

export const count = new Intl.NumberFormat('en', {maximumFractionDigits: 0}).format;
export const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const rough = new Intl.NumberFormat('en', {notation: 'compact', maximumSignificantDigits: 3}).format;
const clock = new Intl.DateTimeFormat('en-GB', {dateStyle: 'medium', timeStyle: 'short'});
export const when = time => time && clock.format(new Date(time));
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);
export const title = key => capital(key.replace(/[_-]/g, ' '));
export const wordsOf = ({kind}) =>
  session.kinds.find(({name}) => name === kind)?.words ?? {does: 'changes', done: 'done', items: 'items'};

export function duration(seconds) {
  const minutes = Math.round(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (seconds < 90) return `${Math.ceil(seconds)} s`;
  if (minutes < 60) return `${minutes} min`;
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

const TONES = {
  good: ['done', 'processed', 'healthy', 'ok', 'active', 'ready', 'nothing_due', 'final'],
  busy: ['running', 'queued', 'leased', 'planning'],
  warn: ['planned', 'pausing', 'paused', 'stopping', 'waiting', 'unknown', 'warning', 'conflict', 'given up'],
  bad: ['blocked', 'rollback blocked', 'failed', 'undo_failed', 'unhealthy', 'issue', 'dead', 'misfit', 'damaged', 'suspended'],
  undo: ['rolling back', 'rolled back', 'rolled_back', 'undoing', 'undone'],
};
export const toneOf = state => Object.keys(TONES).find(tone => TONES[tone].includes(state.toLowerCase())) ?? 'plain';
export const badge = (state, text = title(state)) => h(`span.badge.${toneOf(state)}`, text);

export const quarantined = op => op.steps.failed + op.steps.undo_failed;

/** 100 only at the end, so that nobody reads "100%" while rows are left. */
export function percent({status, progress: {total}, progress_percentage: known, steps}) {
  if (status === 'done' || status === 'rolled back') return 100;
  return total || known ? known : Math.min(99, Math.floor(100 * steps.processed / steps.total) || 0);
}

export const progressBar = op => h(`progress.${toneOf(op.status)}`, {max: 100, value: percent(op), 'aria-label': 'Progress'});

export function amount(op) {
  const isUndo = op.wish === 'rollback';
  const {total} = op.progress;
  const done = isUndo && !op.atomic ? op.items.undone : op.progress.done;
  const words = wordsOf(op);
  const part = total && total !== done ? `${count(done)} of ${count(total)}` : count(done);
  if (op.atomic && (isUndo || !op.items.estimated)) return `${part} steps ${isUndo ? 'undone' : 'done'}`;
  return `${part} ${words.items} ${isUndo ? 'put back' : words.done}`;
}

export function waitingReason(op) {
  if (op.ended_at) return '';
  if (quarantined(op)) return `Steps in quarantine: ${count(quarantined(op))}`;
  if (!op.approved) return 'Waiting for approval';
  if (op.wish === 'pause') return `Paused by ${op.wish_by}${op.reason && `: ${op.reason}`}`;
  if (op.waiting) return `Waiting: ${op.waiting}`;
  return op.status === 'queued' ? 'Waiting for a free worker or node' : '';
}
