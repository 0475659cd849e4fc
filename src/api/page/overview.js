// SPDX-License-Identifier: Apache-2.0
// The first view: what needs a person, what is running, what has gone, and what runs next.
import {get, may, poll, session, watch} from './api.js';
import {historyChart} from './charts.js';
import {card, figure, folded, h, render, table} from './dom.js';
import {needsPerson as isErasureWaiting} from './erasures.js';
import {findBox} from './find.js';
import {badge, count, counted, title, when} from './format.js';
import {LAST_MONTH, totalsTable} from './list.js';
import {joined, policyLink, storeName} from './names.js';
import {operationsTable, placed} from './operations.js';
import {concernOf} from './policy.js';

const REFRESH_MS = 10000;
const HEALTH_MS = 60000; // each check asks all nodes
const SHOWN = 8;
const TABLES_SHOWN = 10;

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log10(bytes || 1) / 3));
  return `${(bytes / 1000 ** power).toFixed(power > 0 ? 1 : 0)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

const concern = (link, tone, text) => h('li.concern', h('div.name', link), h(`div.${tone}`, text));
const viewLink = (view, text) => h('a', {href: `#/${view}`}, text);

function erasureConcern({overdue, tasks, needs_settling: isUnsettled, waits_because: reason, status}) {
  if (overdue) return 'Overdue';
  if (tasks?.length > 0) return `${counted(tasks.length, 'task')} to confirm`;
  if (isUnsettled) return 'Not verified';
  return reason ?? title(status ?? 'open');
}

/** What no operation in the list stands for. An unanswered question is a concern too. */
function concerns({policies, erasures, health}, shownIds) {
  const unread = (name, view, answer) => answer?.failure && concern(viewLink(view, name), 'warn', `Cannot be read: ${answer.failure}`);
  const isShown = ({details}) => details.length > 0 && details.every(({operation, policy}) =>
    shownIds.has(operation) || policies?.policies?.some(each => each.name === policy && concernOf(each)));
  return [
    policies?.file?.error && concern(viewLink('policies', 'The policy file'), 'bad', policies.file.error),
    (policies?.policies ?? []).filter(concernOf).map(policy => concern(['Policy ', policyLink(policy.name)], ...concernOf(policy))),
    (erasures?.erasures ?? []).filter(each => isErasureWaiting(each) && !shownIds.has(each.operation)).map(each =>
      concern(viewLink('erasures', `Erasure #${each.operation}`), each.overdue ? 'bad' : 'warn', erasureConcern(each))),
    (health?.issues ?? []).filter(issue => !isShown(issue)).map(issue =>
      concern(viewLink('health', `${title(issue.type)} (${count(issue.count)})`), 'bad', issue.advice)),
    unread('Policies', 'policies', policies), unread('Erasures', 'erasures', erasures), unread('Health', 'health', health),
  ].flat().filter(Boolean);
}

const section = (key, heading, operations, others, empty) => h('section.card', {'data-key': key}, h('h2', heading),
  operations.length > 0 && folded(operations, SHOWN, some => operationsTable([['rows', some]])),
  others.length > 0 && folded(others, SHOWN, some => h('ul.concerns', some)),
  operations.length + others.length === 0 && h('p.muted', empty));

function nextRuns(policies) {
  if (policies.length === 0) return h('p.muted', 'Nothing is scheduled. A ', viewLink('policies', 'policy'), ' runs a job every night.');
  return folded(policies, SHOWN, some => table(['Policy', 'Next run', 'Kept for'], some.map(policy => [
    h('div.name', policyLink(policy.name), h('small', joined([policy.target, storeName(policy.store)]))),
    when(policy.next_run_at, policy.timezone), policy.keeps])));
}

/** What the count of deleted items leaves out. */
function otherChanges({deleted, ...others}) {
  const putBack = ({put_back: items}) => items > 0 && `${count(items)} put back`;
  const changed = Object.entries(others).filter(([, {items}]) => items > 0)
    .map(([action, sum]) => [`${count(sum.items)} ${action}`, putBack(sum)].filter(Boolean).join(', '));
  return joined([putBack(deleted), ...changed]);
}

function gone(history) {
  if (history?.failure) return h('p.note.bad', history.failure);
  if (!history?.tables.length) return h('p.muted', history ? 'Nothing was deleted or changed.' : 'Counting…');
  return folded(history.tables, TABLES_SHOWN, some => totalsTable(some, LAST_MONTH));
}

function content(known) {
  const {events, policies, erasures, health, history} = known;
  const places = events ? placed(events) : new Map();
  const [waiting, open] = ['attention', 'open'].map(place => places.get(place) ?? []);
  const others = concerns(known, new Set(waiting.flatMap(op => [op.id, ...op.children])));
  const isComplete = events && policies && erasures && health;
  const next = (policies?.policies ?? []).filter(policy => policy.next_run_at).sort((a, b) => a.next_run_at.localeCompare(b.next_run_at));
  const {archives, actions} = history ?? {};
  return [[
    h('section.card.charted', h('div.figures.alone',
      figure('Need a person', isComplete && count(waiting.length + others.length), health?.overall_status && viewLink('health', badge(health.overall_status))),
      figure('Running or waiting', events && count(open.length)),
      figure('Deleted in 30 days', actions && count(actions.deleted.items), actions && otherChanges(actions)),
      figure('Archives', archives && size(archives.bytes), archives && `of ${counted(archives.count, 'operation')}`)),
    history?.days && historyChart(history)),
    section('attention', 'Needs a person', waiting, others, isComplete ? 'Nothing needs a person.' : 'Looking…'),
    section('open', 'Running', open, [], events ? 'Nothing is running.' : 'Looking…'),
  ], [
    h('section.card', {'data-key': 'gone'}, h('h2', 'The last 30 days'), gone(history)),
    h('section.card', {'data-key': 'next'}, h('h2', 'Next runs'), policies?.policies && nextRuns(next)),
  ]];
}

export function overviewView({signal}) {
  const [now, other] = [h('div'), h('div')];
  const known = {};
  function learn(name, answer) {
    known[name] = answer;
    content(known).forEach((parts, i) => render([now, other][i], parts));
  }
  const ask = (name, path, ms) => poll(h('div'), ms, signal,
    async () => learn(name, await get(path).catch(error => ({failure: error.message}))));
  learn('events', undefined);
  watch({folded: 1}, signal, state => learn('events', state));
  ask('history', `history?${new URLSearchParams({...LAST_MONTH, by_day: 1})}`, REFRESH_MS);
  ask('policies', 'policies', REFRESH_MS);
  ask('erasures', 'erasures', REFRESH_MS);
  ask('health', 'health', HEALTH_MS);
  return [
    h('div.heading', h('h1', 'Overview'), may('operate') && h('a.button.primary', {href: '#/new'}, 'New job')),
    now, session.rows && card('Find a deleted row', findBox()), other,
  ];
}
