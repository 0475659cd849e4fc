// SPDX-License-Identifier: Apache-2.0
// How numbers, times, states and progress are shown.
import {session} from './api.js';
import {h} from './dom.js';
import {joined, operationLink} from './names.js';

export const count = new Intl.NumberFormat('en', {maximumFractionDigits: 0}).format;
export const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const rough = new Intl.NumberFormat('en', {notation: 'compact', maximumSignificantDigits: 3}).format;
export const who = name => name?.replace(/^api:/, '');
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);
// Names in the API that users do not know.
const PLAIN_WORDS = new Map(Object.entries({misfit: 'rejected', misfits: 'rejected', wish: 'request', fate: 'outcome', late: 'stayed',
  lanes: 'concurrency', front: 'router', place: 'entry', places: 'entries', rehearsal: 'trial', walk: 'scan'}));
export const title = key => capital(key.split(/[_ -]/).map(word => PLAIN_WORDS.get(word) ?? word).join(' '))
  .replace(/\b(url|sql|ttl|rf)\b/gi, word => word.toUpperCase());
export const wordsOf = ({kind}) =>
  session.kinds.find(({name}) => name === kind)?.words ?? {verb: 'change', does: 'changes', done: 'done', items: 'items'};
/** Whether the work of an operation or policy deletes or overwrites data. A kind that is not known does. */
export const losesData = ({kind}) => kind?.endsWith('.drop') || !['restores', 'copies', 'promotes'].includes(wordsOf({kind}).does);
const itemsWord = (n, op) => (n === 1 ? wordsOf(op).items.replace(/s$/, '') : wordsOf(op).items);
export const countedItems = (n, op) => `${count(n)} ${itemsWord(n, op)}`;

const CLOCK = {day: 'numeric', month: 'short', year: 'numeric', hour: '2-digit', minute: '2-digit'};
const localClock = new Intl.DateTimeFormat('en-GB', {...CLOCK, timeZoneName: 'short'});
const exactClock = new Intl.DateTimeFormat('en-GB', {...CLOCK, second: '2-digit', timeZoneName: 'short'});
export const whenExactly = time => exactClock.format(new Date(time));

/** A time with its zone: a policy's `zone` if the browser knows that one, or else the browser's. */
export function when(time, zone) {
  if (!time) return undefined;
  try {
    if (zone) return `${new Date(time).toLocaleString('en-GB', {...CLOCK, timeZone: zone})} ${zone}`;
  } catch {
    // The daemon also takes zones such as CET-1CEST.
  }
  return localClock.format(new Date(time));
}

const LISTED_MAX = 20;
const OPERATORS = new Map(Object.entries({eq: '=', ne: '≠', lt: '<', le: '≤', lte: '≤', gt: '>', ge: '≥', gte: '≥'}));
const operatorOf = key => OPERATORS.get(key.replace(/^\$/, ''));
const isNested = value => value !== null && typeof value === 'object';

// Quotes keep "7" apart from 7, and "a, b" from a list.
function innerWords(value) {
  if (isNested(value)) return `(${inWords(value)})`;
  return typeof value === 'string' && /^(?!(null|true|false|[\d.]+)$)[\w.@*]+$/.test(value) ? value : JSON.stringify(value);
}

function memberWords([key, value]) {
  if (!isNested(value)) return `${operatorOf(key) ?? `${key} =`} ${innerWords(value)}`;
  const members = Object.entries(value);
  const isComparison = members.length > 0 && members.every(([name]) => operatorOf(name));
  return isComparison ? members.map(member => `${key} ${memberWords(member)}`).join(', ') : `${key} ${innerWords(value)}`;
}

/** A selection or a key for reading: {"status": "closed", "id": {"lt": 9}} is status = closed, id < 9. */
export function inWords(value) {
  if (!isNested(value)) return String(value);
  const parts = Array.isArray(value) ? value.map(innerWords) : Object.entries(value).map(memberWords);
  return parts.slice(0, LISTED_MAX).join(', ') + (parts.length > LISTED_MAX ? ` and ${count(parts.length - LISTED_MAX)} more` : '');
}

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
  warn: ['planned', 'pausing', 'paused', 'stopping', 'interrupted', 'waiting', 'unknown', 'warning', 'conflict', 'given up'],
  bad: ['blocked', 'rollback blocked', 'failed', 'undo_failed', 'unhealthy', 'issue', 'dead', 'misfit', 'damaged', 'suspended'],
  undo: ['rolling back', 'rolled back', 'rolled_back', 'undoing', 'undone'],
};
export const toneOf = state => Object.keys(TONES).find(tone => TONES[tone].includes(state.toLowerCase())) ?? 'plain';
export const badge = (state, text = title(state)) => h(`span.badge.${toneOf(state)}`, text);

export const stateOf = op => (op.interrupted ? 'interrupted' : op.status);
export const quarantined = op => op.steps.failed + op.steps.undo_failed;

export const isBlocked = op => op.cause === 'quarantine' && !op.ended_at;

/** The selected items that a finished operation has left in the store. */
export const stayed = ({status, items}) => (status === 'done' ? (items.late ?? 0) + (items.held ?? 0) : 0);

/** 100 only if nothing is left. An estimate that was too high is no reason for less. */
export function percent(op) {
  const {status, ended_at: ended, items, progress: {total}, progress_percentage: known, steps} = op;
  if (stayed(op) > 0) return Math.floor(100 * items.done / (items.done + stayed(op)));
  if (status === 'done' && !op.atomic && !op.irreversible && total > 0 && items.done === 0) return 0;
  if (status === 'done' || status === 'rolled back') return 100;
  if (status === 'rollback blocked' && ended && total) return Math.min(99, Math.floor(100 * items.undone / total));
  return total || known ? known : Math.min(99, Math.floor(100 * steps.processed / steps.total) || 0);
}

export const progressTone = op => (stayed(op) > 0 ? 'warn' : toneOf(stateOf(op)));
export const progressBar = op => h(`progress.${progressTone(op)}`, {max: 100, value: percent(op), 'aria-label': 'Progress'});

export function amount(op) {
  const isUndo = op.wish === 'rollback';
  const {total} = op.progress;
  const done = isUndo && !op.atomic ? op.items.undone : op.progress.done;
  const part = total && total !== done ? `${count(done)} of ${count(total)}` : count(done);
  if (op.irreversible && !op.atomic && !op.items.estimated && !op.items.done) return `${count(op.steps.processed)} of ${count(op.steps.total)} steps done`;
  if (op.atomic && (isUndo || !op.items.estimated)) return `${part} steps ${isUndo ? 'undone' : 'done'}`;
  return `${part} ${itemsWord(total || done, op)} ${isUndo ? 'put back' : wordsOf(op).done}`;
}

const stayedReason = op => [
  op.items.late > 0 && `${countedItems(op.items.late, op)} stayed: changed during the run, or referred to by other data`,
  op.items.held > 0 && `${countedItems(op.items.held, op)} stayed under a legal hold`,
].filter(Boolean).join('. ');

export function waitingReason(op) {
  if (stayed(op) > 0) return h('span.warn', stayedReason(op));
  if (op.cause === 'superseded') return capital(op.reason);
  if (op.ended_at) return op.needs_person ? 'Not everything is back' : '';
  if (op.last_error) return op.last_error;
  if (quarantined(op)) return `Steps in quarantine: ${count(quarantined(op))}`;
  if (!op.approved) return 'Waiting for approval';
  if (op.wish === 'pause') return `Paused by ${who(op.wish_by)}${op.reason && `: ${op.reason}`}`;
  if (op.waiting) return `Waiting: ${op.waiting}`;
  if (op.yielding) return `Yielding to the application; to go faster: drover tune ${op.id} ${op.yielding}`;
  if (op.interrupted) return 'No process is working on it';
  if (op.waits_for.length > 0) return ['Waiting for ', joined(op.waits_for.map(({id, target}) => operationLink(id, `#${id} ${target}`)), ', ')];
  return op.status === 'queued' ? 'Waiting for its turn' : '';
}
