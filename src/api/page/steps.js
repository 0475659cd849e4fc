// SPDX-License-Identifier: Apache-2.0
// The steps of an operation: map, quarantine, and a table that holds one page at a time.
import {retryButton} from './actions.js';
import {get, poll} from './api.js';
import {mapLegend, stepMap} from './charts.js';
import {button, card, h, table} from './dom.js';
import {badge, capital, count, counted, isBlocked, quarantined} from './format.js';
import {storeName} from './names.js';

const PAGE_STEPS = 10;
const REFRESH_MS = 2000;
// Only states that the queue has an index for; asking for others would read the whole plan each time.
const FILTERS = {'': 'All', leased: 'Active', waiting: 'Waiting', failed: 'Quarantined', undo_failed: 'Undo failed'};
const STATE_NAMES = {...FILTERS, created: 'To do', processed: 'Done'};

const readSteps = (id, status, after = 0) =>
  get(`operations/${id}/steps?limit=${PAGE_STEPS}&after=${after}${status && `&status=${status}`}`);

const waitOf = step => step.waits_for_stage !== null ? 'waits for another phase' : step.waits_because;

const stepTable = steps => table(['Step', 'What', 'Node', 'Items', 'State'], steps.map(step => [
  step.id,
  h('div', step.title, step.status !== 'processed' && h('small.bad', step.last_error), h('small', waitOf(step)),
    step.alike > 0 && h('small', `and at least ${counted(step.alike, 'more step')} with this error`)),
  storeName(step.node),
  step.estimated ? `${count(step.done)} / ${count(step.estimated)}` : step.done > 0 && count(step.done),
  badge(step.status, STATE_NAMES[step.status]),
]));

export function quarantinePanel(currentOp, signal) {
  const panel = h('div');
  poll(panel, REFRESH_MS, signal, async () => {
    const op = currentOp();
    if (!quarantined(op)) return null;
    const pages = await Promise.all(['undo_failed', 'failed'].map(status => readSteps(op.id, status)));
    const errors = Map.groupBy(pages.flatMap(page => page.steps), step => step.last_error);
    return card(`Quarantine (${count(quarantined(op))})`,
      h('p.muted', 'These steps failed and wait for a person. Remove the cause, then try again.'),
      stepTable([...errors.values()].map(([first, ...others]) => ({...first, alike: others.length}))), !isBlocked(op) && h('div.buttons', retryButton(op)));
  });
  return panel;
}

export function stepPanels({id, status: opStatus}, signal) {
  const map = h('section.card');
  const list = h('section.card');
  let status = opStatus === 'running' ? 'leased' : '';
  let trail = [0]; // the `after` of each page on the way here

  function show(newStatus, newTrail) {
    [status, trail] = [newStatus, newTrail];
    return refresh();
  }
  const refresh = poll(list, REFRESH_MS, signal, async () => {
    const {steps, next} = await readSteps(id, status, trail.at(-1));
    const filters = Object.entries(FILTERS).map(
      ([value, name]) => button(name, () => show(value, [0]), {'aria-pressed': String(value === status)}));
    return [
      h('div.heading', h('h2', 'Steps'), h('div.tabs', filters)),
      steps.length > 0 ? stepTable(steps) : h('p.empty', 'None at the moment.'),
      h('div.buttons',
        button('Previous', () => show(status, trail.slice(0, -1)), {disabled: trail.length === 1}),
        button('Next', () => show(status, [...trail, next]), {disabled: !next})),
    ];
  });

  // Stages have only numbers, so each is called by the verb of its first step.
  const phases = new Map();
  async function namePhase({name, cells}) {
    if (phases.has(name)) return;
    const {steps: [first]} = await get(`operations/${id}/steps?limit=1&after=${cells[0][0] - 1}`);
    phases.set(name, capital(first?.title.split(' ')[0] ?? ''));
  }
  const pick = stepId => show('', [0, stepId - 1]).then(() => list.scrollIntoView());
  poll(map, REFRESH_MS, signal, async () => {
    const {nodes, stages} = await get(`operations/${id}/map`);
    const hasPhases = stages.length > 1 && stages.some(({cells}) => cells.length > 1);
    if (hasPhases) await Promise.all(stages.map(namePhase));
    return [
      h('div.heading', h('h2', 'Steps by node'), mapLegend()),
      stepMap(nodes, name => storeName(name) || 'Any node', pick),
      hasPhases && [h('h2', 'By phase'), stepMap(stages, name => phases.get(name), pick)],
    ];
  });
  return {map, list};
}
