// SPDX-License-Identifier: Apache-2.0
// One operation: where it stands, how the store copes, its plan and its steps.
import {allButtons, getQuestion} from './actions.js';
import {get, poll, request, watch} from './api.js';
import {lineChart} from './charts.js';
import {button, card, dialog, facts, figure, h, render, saveBlob, table} from './dom.js';
import {amount, badge, count, countedItems, duration, percent, progressBar, progressTone, rough, stateOf, stayed, waitingReason, when, who, wordsOf} from './format.js';
import {contextOf, erasureNotes, kindName, nameOf, operationLink, storeName, withPlainKind} from './names.js';
import {notRestored, notRestoredCard, rollbackCounts, selectionCard} from './outcome.js';
import {planView} from './plan.js';
import {quarantinePanel, stepPanels} from './steps.js';

const RANGES = ['5 min', '3 h', '3 days'];
const REQUESTS = {hold: 'Planned', run: 'Started', pause: 'Paused', stop: 'Stopped', rollback: 'Rollback requested'};
const CHILDREN_MS = 2000;
const CHILDREN_SHOWN = 100;

function timeFigure({started_at: started, ended_at: ended, progress: {eta_s: eta}}) {
  if (ended) return figure('Took', started && duration((new Date(ended) - new Date(started)) / 1000), `until ${when(ended)}`);
  return figure('Time left', eta && duration(eta), eta && eta < 1e9 && when(Date.now() + eta * 1000));
}

// Only on request: finding the next steps may read most of a large plan.
async function explain(op) {
  const {explanation} = await get(`operations/${op.id}/explain`);
  dialog('What it is doing', explanation.map(line => h('p', withPlainKind(line))));
}

export function operationHeading(op, name, current, buttons) {
  const tab = (label, path) => h('a', {href: `#/operations/${op.id}${path}`, 'aria-current': label === current && 'page'}, label);
  return [
    h('div.heading',
      h('div', h('h1', h('bdi', name), ' ', badge(stateOf(op))), contextOf(op, name)),
      buttons && h('div.buttons', buttons)),
    h('nav.parts', {'aria-label': 'Parts of the operation'}, tab('Overview', ''), tab('Archive', '/archive'),
      h('a', {href: `#/audit?operation=${op.id}`}, 'Audit log')),
  ];
}

function summary(op, name) {
  const reason = (!op.ended_at || stayed(op) > 0 || op.cause === 'superseded') && waitingReason(op);
  const isUndo = op.wish === 'rollback';
  return [
    operationHeading(op, name, 'Overview', [allButtons(op), button('Explain', () => explain(op), {'data-key': 'explain'})]),
    h('section.card',
      h('div.figures',
        figure('Progress', `${percent(op)}%`, amount(op)),
        timeFigure(op),
        !op.ended_at && figure('Rate', op.progress.rate && rough(op.progress.rate), `${wordsOf(op).items} a second`),
        figure(isUndo ? 'Steps undone' : 'Steps done', count(op.steps[isUndo ? 'undone' : 'processed']), `of ${count(op.steps.total)}`)),
      progressBar(op),
      reason && h(`p.note.${progressTone(op)}`, reason),
      op.emptied?.length > 0 && h('p.note.warn', {'data-warning': 'emptied'}, `Left empty: ${op.emptied.join(', ')}`)),
    rollbackCounts(op),
  ];
}

function charts({operation: op, timeline}, range, onRange) {
  if (timeline.length === 0) return null;
  const {points, interval_ms: interval} = timeline[range];
  const line = (name, tone, column) => ({name, tone, values: points.map(point => point[column])});
  const chart = (...lines) => lineChart(lines, points.length * interval / 1000, op.ended_at);
  const tabs = RANGES.map((name, i) => button(name, () => onRange(i), {'aria-pressed': String(i === range)}));
  return h('section.card',
    h('div.heading', h('h2', 'Speed and batch latency'), h('div.tabs', tabs)),
    h('div.columns',
      chart(line(`${wordsOf(op).items} a second`, 'good', 0)),
      chart(line('longest, ms', 'warn', 2), line('mean, ms', 'busy', 1))));
}

function undoText(op) {
  if (op.irreversible) return 'None: the operation is irreversible';
  if (op.past_no_return) return 'None: the point of no return has passed';
  if (op.archive_expired) return 'None: the archive has expired';
  if (op.kept_as_incomplete) return 'Archive kept until you remove it, because not everything is back';
  if (op.kept_for_tier) return 'Archive kept while the cold tier has the rows';
  return op.archive_until && `Archive kept until ${when(op.archive_until)}`;
}

const history = op => facts([
  ['Created', when(op.created_at)],
  ['Started', when(op.started_at)],
  ['Last request', `${REQUESTS[op.wish]} by ${who(op.wish_by)}${op.reason && `: ${op.reason}`}`],
  ['Undo', undoText(op)],
]);

export async function saveCertificate(id) {
  const response = await request(`operations/${id}/certificate?format=html`);
  saveBlob(await response.blob(), `certificate-${id}.html`);
}

async function certificateButton({id, status}) {
  const exists = status === 'done' && await get(`operations/${id}/certificate`).catch(() => false);
  return exists && h('p', button('Save the certificate', () => saveCertificate(id)));
}

const childRow = op => [
  h('div.name', operationLink(op.id, op.target), h('small', `#${op.id} · ${kindName(op)}${op.part ? ` · ${op.part}` : ''}`)),
  storeName(op.store),
  h('div', badge(stateOf(op)), op.waiting && h('small', op.waiting)),
  `${countedItems(op.items.done, op)} ${wordsOf(op).done}`,
];

/** Asks again only for the children that may have changed. */
function childrenPanel(current, signal) {
  const element = h('div');
  const known = new Map();
  poll(element, CHILDREN_MS, signal, async () => {
    const parent = current();
    const ids = parent.children.slice(-CHILDREN_SHOWN);
    const isSettled = ({ended_at: ended, status}) => ended && (parent.wish !== 'rollback' || status === 'rolled back');
    await Promise.all(ids.filter(id => !known.has(id) || !isSettled(known.get(id))).map(async id => known.set(id, await get(`operations/${id}`))));
    return ids.length > 0 && card('Parts', table(['Part', 'Store', 'State', 'Items'], ids.map(id => childRow(known.get(id)))),
      ids.length < parent.children.length && h('small', `The last ${ids.length} of ${count(parent.children.length)}`));
  });
  return element;
}

export async function operationView({name, signal}) {
  const id = Number(name);
  const [{plan}, operation, question] = await Promise.all([get(`operations/${id}/plan`), get(`operations/${id}`),
    getQuestion({id}, 'start').catch(() => null)]);
  const [top, leftOut, certificate, middle, bottom] = Array.from({length: 5}, () => h('div'));
  let state;
  let range = 0;
  let outcome;

  const notes = erasureNotes(showSummary);
  function showSummary() {
    if (signal.aborted) return;
    const op = state.operation;
    document.title = `${percent(op)}% ${op.target} (${stateOf(op)}) · drover`;
    render(top, summary(op, nameOf(op, notes)));
  }
  function showCharts(newRange) {
    range = newRange;
    render(middle, charts(state, range, showCharts));
  }
  async function showLeftOut(op) {
    const asked = [op.status, op.ended_at, notRestored(op)].join();
    if (asked === outcome) return;
    outcome = asked;
    const content = await notRestoredCard(op);
    if (asked === outcome) render(leftOut, content);
  }
  watch({operation: id}, signal, fresh => {
    const op = fresh.operation;
    if (op.status !== state?.operation.status) certificateButton(op).then(content => render(certificate, content));
    state = fresh;
    showLeftOut(op);
    showSummary();
    showCharts(range);
    render(bottom, history(op));
  });

  const {map, list} = stepPanels(operation, signal);
  const current = () => state?.operation ?? operation;
  return [top, leftOut, certificate, quarantinePanel(current, signal), childrenPanel(current, signal), selectionCard(operation), middle, map, list,
    card('Plan', planView(plan, question && {text: question.text})), card('History', bottom)];
}
