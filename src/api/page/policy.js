// SPDX-License-Identifier: Apache-2.0
// One retention policy, and the pieces that the list of policies shares with it.
import {ask} from './actions.js';
import {get, may, poll, post} from './api.js';
import {dayChart} from './charts.js';
import {button, card, dialog, emphasis, errorNote, facts, field, h, render, table} from './dom.js';
import {badge, capital, count, countedItems, duration, title, when, who, wordsOf} from './format.js';
import {kindName, operationLink, policyLink, storeName} from './names.js';
import {selectionFacts} from './outcome.js';

export const REFRESH_MS = 5000;
const CHART_MS = 30000;
const RUNS_SHOWN = 30;
const SELECTING_KEYS = ['where', 'filter', 'tenant', 'match', 'except', 'prefixes', 'keys', 'types', 'mask', 'set', 'dest_table'];

const steer = ({name}, verb, body) => post(`policies/${encodeURIComponent(name)}/${verb}`, body);
// Not inWords, which shortens lists: whoever approves a change must see all of it.
const shown = value => (typeof value === 'string' ? value : JSON.stringify(value));

/** What a person should look at, as [tone, text], or nothing. */
export function concernOf(policy) {
  const {state, last_run: last} = policy;
  if (state === 'waiting') return ['warn', 'Waits for approval'];
  if (state === 'suspended') return ['bad', `Suspended${policy.reason ? `: ${policy.reason}` : ''}`];
  if (last?.status === 'failed' || last?.status === 'blocked') return ['bad', last.reason || `The last run is ${last.status}`];
  if (last?.cause === 'run_time' && last.items === 0) return ['bad', 'The last run removed nothing in its run time'];
  if (policy.falling_behind) return ['bad', `Falling behind: ${policy.falling_behind}`];
  if (policy.overdue) return ['bad', `Data is overdue by ${duration(policy.overdue_seconds)}`];
  return policy.silent && ['bad', 'No success for too long'];
}

export function stateBadge(policy) {
  const needsCare = policy.state === 'active' && concernOf(policy);
  return needsCare ? badge('failed', policy.overdue ? 'Overdue' : policy.falling_behind ? 'Behind' : policy.silent ? 'Silent' : 'Failing') : badge(policy.state);
}

export const outcomeOf = (run, policy) => [
  run.items > 0 || run.status === 'done' ? `${countedItems(run.items, policy)} ${wordsOf(policy).done}` : null,
  run.status !== 'done' && title(run.status).toLowerCase(),
  run.held > 0 && `${count(run.held)} held`,
].filter(Boolean).join(', ');

/** The members of two objects that differ, by their dotted names. */
function differences(before, after, path = '') {
  const isNested = [before, after].every(value => value?.constructor === Object);
  if (!isNested) return JSON.stringify(before) === JSON.stringify(after) ? [] : [[path.slice(1), before, after]];
  return Object.keys({...before, ...after}).flatMap(key => differences(before[key], after[key], `${path}.${key}`));
}

function changes(policy) {
  const {reason, planned, accepted, proposed} = policy.approval;
  const value = json => (json === undefined ? h('span.absent', 'not set') : h('code', shown(json)));
  const rows = differences(accepted ?? proposed, proposed).map(([key, before, after]) => [key, value(before), value(after)]);
  return [
    h('p', capital(reason)),
    rows.length > 0 && table(['Changed', 'Before', 'Now'], rows),
    planned !== null && h('p', `The run ${wordsOf(policy).does} `, h('strong', countedItems(planned, policy)), ` of ${policy.target}.`),
  ];
}

export function approvalCard(policy, refresh) {
  const answer = verb => steer(policy, verb, {approval: policy.approval.id}).then(refresh);
  const approve = () => ask('Approve', policy.approval.question, changes(policy), () => answer('approve'), {destroys: true});
  return h('section.card.approval', {'data-key': policy.approval.id},
    h('div.heading',
      h('div', h('h2', policyLink(policy.name), ' waits for approval'), h('small', `since ${when(policy.approval.since, policy.timezone)}`)),
      h('div.buttons',
        may('operate') && button('Reject', () => answer('reject')),
        may('admin') ? button('Approve', approve, {class: emphasis(true)}) : h('small', 'An admin can approve.'))),
    changes(policy));
}

/** `policy` is a name, or undefined for all of them. */
export function nightCharts(policy, signal) {
  const element = h('div');
  const query = new URLSearchParams({utc_offset: -new Date().getTimezoneOffset(), ...policy && {policy}});
  poll(element, CHART_MS, signal, async () => {
    const {days} = await get(`policies/days?${query}`);
    return h('section.card', h('div.columns',
      h('div', h('h2', 'Items removed or changed each night'), dayChart(days, 'items', 'good')),
      h('div', h('h2', 'Backlog: due, and left after the runs'), dayChart(days, 'backlog', 'warn'))));
  });
  return element;
}

function buttons(policy, refresh) {
  const isHalted = policy.state === 'paused' || policy.state === 'suspended' || policy.cause !== null;
  const destroys = verb => verb !== 'pause';
  function ask(verb, label, text) {
    const reason = h('input', {maxlength: 200});
    dialog(`${label}?`, [h('p', text), verb !== 'run' && field('Note (optional)', reason)], label,
      () => steer(policy, verb, {reason: reason.value}).then(refresh), {destroys: destroys(verb)});
  }
  const asking = (verb, label, text) => button(label, () => ask(verb, label, text), {'data-key': verb, class: destroys(verb) && 'danger'});
  return may('operate') && h('div.buttons',
    policy.state === 'active' && asking('run', 'Run now', `This ${wordsOf(policy).does} what is due in ${policy.target}.`),
    isHalted
      ? asking('resume', 'Resume', 'The policy runs again, at once if it has missed a time. What a rollback put back may be due again.')
      : asking('pause', 'Pause', 'No new run starts until somebody resumes the policy.'));
}

const runRow = (run, zone) => [
  when(run.started_at ?? run.due_at, zone),
  h('div', badge(run.status), run.reason && h('small', run.reason), run.approved_by && h('small', `approved by ${who(run.approved_by)}`)),
  when(run.cutoff, zone),
  run.planned !== null && count(run.planned),
  count(run.items),
  run.held > 0 && count(run.held),
  run.operation && operationLink(run.operation),
];

const summary = policy => facts([
  ['Description', policy.description],
  ['Data', `${policy.target} in ${storeName(policy.store)}`],
  ...selectionFacts(Object.fromEntries(Object.entries(policy.text ?? {}).filter(([key]) => SELECTING_KEYS.includes(key))), policy.kind),
  ['Kept for', policy.keeps],
  ['Schedule', [h('code', policy.schedule), ` ${policy.timezone ?? ''}`]],
  ['Next run', when(policy.next_run_at, policy.timezone)],
  ['Last success', when(policy.last_success_at, policy.timezone) ?? 'None yet'],
  ['Oldest overdue', when(policy.oldest_overdue, policy.timezone)],
  ['Paused', policy.cause === 'paused' && `by ${who(policy.by)}${policy.reason ? `: ${policy.reason}` : ''}`],
]);

function runsCard(name, runs, zone) {
  return card('Runs',
    runs.length === 0
      ? h('p.muted', 'None yet.')
      : table(['Started', 'Outcome', 'Cutoff', 'Due', 'Removed', 'Held', 'Operation'], runs.map(run => runRow(run, zone))),
    runs.length === RUNS_SHOWN && h('div.buttons', h('a.button', {href: `#/policies/${encodeURIComponent(name)}?before=${runs.at(-1).id}`}, 'Older')));
}

export function policyView({name, query, signal}) {
  const [top, bottom] = [h('div'), h('div')];
  const before = query.get('before');
  const refresh = poll(top, REFRESH_MS, signal, async () => {
    const [{policies}, {runs, error}] = await Promise.all([get('policies'),
      get(`policies/runs?${new URLSearchParams({policy: name, limit: RUNS_SHOWN, ...before && {before}})}`).catch(failure => ({error: failure}))]);
    const policy = policies.find(each => each.name === name);
    render(bottom, error ? errorNote(error) : runsCard(name, runs, policy?.timezone));
    if (!policy) return h('div.heading', h('div', h('h1', h('bdi', name)), h('small', 'This policy is not in the file.')));
    const [tone, concern] = (!policy.approval && concernOf(policy)) || [];
    return [
      h('div.heading', h('div', h('h1', h('bdi', name), ' ', stateBadge(policy)), h('small', kindName(policy))), buttons(policy, refresh)),
      policy.approval && approvalCard(policy, refresh),
      h('section.card', concern && h(`p.note.${tone}`, concern), summary(policy)),
    ];
  });
  return [top, nightCharts(name, signal), bottom];
}
