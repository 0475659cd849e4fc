// SPDX-License-Identifier: Apache-2.0
// The requests to erase people, with their due dates. Only a task shows identities.
import {get, may, poll, post} from './api.js';
import {button, dialog, errorNote, facts, field, h, render, table} from './dom.js';
import {badge, count, duration, when, who} from './format.js';
import {erasureNotes, joined, operationLink} from './names.js';
import {saveCertificate} from './operation.js';

const REFRESH_MS = 3000;
const PAGE_ROWS = 50;

function due({state, due_at: at, done_at: done, overdue}) {
  const span = duration(Math.abs(Date.now() - new Date(at)) / 1000);
  if (state === 'open') return h('div', when(at), overdue ? h('small.bad', `overdue by ${span}`) : h('small', `in ${span}`));
  return h('div', when(at), done > at && h('small.warn', 'answered late'));
}

export const needsPerson = ({state, status, overdue, tasks, waiting_tasks: waiting, needs_settling: isUnsettled}) =>
  overdue || isUnsettled || tasks?.length > 0 || waiting?.length > 0 || status === 'rollback blocked' || (state === 'open' && !['queued', 'running'].includes(status));

async function showTask({operation, place, task, error}) {
  const identifiers = await post(`erasures/${operation}/tasks`, {}).then(({tasks}) => facts(
    Object.entries(tasks.find(each => each.place === place)?.identifiers ?? {}).map(([name, values]) => [name, values.join(', ')])), errorNote);
  dialog(place, [h('p', task ?? error ?? 'drover will ask the service to erase the person.'), identifiers], may('operate') && 'Confirm as erased',
    () => post(`erasures/${operation}/confirm`, {place}));
}

const showWaitingTask = ({place, task, waits_because: reason}) =>
  dialog(place, [h('p.warn', `Not yet: ${reason}`), h('p', task ?? 'drover will ask the service to erase the person.')]);

function settle({operation, caveat}) {
  const note = h('input', {required: true, autofocus: true, maxlength: 200});
  const content = [h('p', caveat), h('p', 'This ends the alert. The certificate keeps your name and note, and still says that it is not verified.'),
    field('Note', note, 'What was done, or why nothing is needed. Do not name the person.')];
  dialog('Settle?', content, 'Settle', () => post(`erasures/${operation}/settle`, {note: note.value}));
}

function settlement(erasure) {
  if (erasure.needs_settling) return may('operate') && button('Settle', () => settle(erasure));
  if (erasure.settled_by) return h('small', `Settled by ${who(erasure.settled_by)}: `, h('bdi', erasure.settled_note));
  return erasure.settled_by_operation && h('small', 'Settled by ', operationLink(erasure.settled_by_operation));
}

const row = (erasure, note) => [
  h('div.name', operationLink(erasure.operation, note ? h('bdi', note) : undefined),
    h('small', joined([note && `#${erasure.operation}`, erasure.people === 1 ? '1 person' : `${count(erasure.people)} people`]))),
  h('div', badge(erasure.state === 'open' && erasure.status !== 'done' ? erasure.status ?? 'open' : erasure.state), erasure.status === 'done' && erasure.waits_because && h('small', erasure.waits_because),
    erasure.caveat && h('small.warn', erasure.caveat), settlement(erasure),
    erasure.tasks?.map(task => button(`Task: ${task.place}`, () => showTask(task))),
    erasure.waiting_tasks?.map(task => button(`Waiting: ${task.place}`, () => showWaitingTask(task)))),
  when(erasure.received_at),
  due(erasure),
  erasure.final_at && h('div', when(erasure.final_at), erasure.state === 'done' && new Date(erasure.final_at) > Date.now() && h('small', 'can be rolled back until then')),
  (erasure.status === 'done' || erasure.state === 'final') && button('Certificate', () => saveCertificate(erasure.operation)),
];

export function erasuresView({query, signal}) {
  const view = h('div');
  const before = query.get('before');
  const notes = erasureNotes(() => render(view, content()));
  let answer;
  function content() {
    const {erasures, open, overdue} = answer;
    const rows = erasures.toSorted((a, b) => needsPerson(b) - needsPerson(a)).map(each => row(each, notes(each.operation, each.status)));
    return [
      h('div.heading', h('div', h('h1', 'Erasure requests ', overdue > 0 && badge('failed', `${count(overdue)} overdue`)), h('small', `${count(open)} open`))),
      erasures.length === 0
        ? h('p.card.empty', 'No requests yet. They come from drover subject erase, or from an application.')
        : h('section.card', table(['Request', 'State', 'Received', 'Due', 'Final', ''], rows)),
      erasures.length === PAGE_ROWS && h('div.buttons', h('a.button', {href: `#/erasures?before=${erasures.at(-1).operation}`}, 'Older')),
    ];
  }
  poll(view, REFRESH_MS, signal, async () => {
    answer = await get(`erasures?${new URLSearchParams({limit: PAGE_ROWS, ...before && {before}})}`);
    return content();
  });
  return view;
}
