// SPDX-License-Identifier: Apache-2.0
// The steps of an operation: map, quarantine, and a table that holds one page at a time.
import {retryButton} from './actions.js';
import {get, poll} from './api.js';
import {mapLegend, stepMap} from './charts.js';
import {button, card, h, table} from './dom.js';
import {badge, count, quarantined} from './format.js';

const PAGE_STEPS = 10;
const REFRESH_MS = 2000;
// Only states that the queue has an index for; asking for others would read the whole plan each time.
const FILTERS = {'': 'All', leased: 'Active', waiting: 'Waiting', failed: 'Quarantined', undo_failed: 'Undo failed'};
const STATE_NAMES = {...FILTERS, created: 'To do', processed: 'Done'};

const readSteps = (id, status, after = 0) =>
  get(`operations/${id}/steps?limit=${PAGE_STEPS}&after=${after}${status && `&status=${status}`}`);

const stepTable = steps => table(['Step', 'What', 'Node', 'Stage', 'Items', 'State'], steps.map(step => [
  step.id,
  h('div', step.title, step.status !== 'processed' && h('small.bad', step.last_error), h('small', step.waits_because)),
  step.node,
  step.stage,
  step.estimated ? `${count(step.done)} / ${count(step.estimated)}` : count(step.done),
  badge(step.status, STATE_NAMES[step.status]),
]));

export function quarantinePanel(currentOp, signal) {
  const panel = h('div');
  poll(panel, REFRESH_MS, signal, async () => {
    const op = currentOp();
    if (!quarantined(op)) return null;
    const pages = await Promise.all(['undo_failed', 'failed'].map(status => readSteps(op.id, status)));
    return card(`Quarantine (${count(quarantined(op))})`,
      h('p.muted', 'These steps failed and wait for a person. Remove the cause, then try again.'),
      stepTable(pages.flatMap(page => page.steps)), h('div.buttons', retryButton(op)));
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

  const pick = stepId => show('', [0, stepId - 1]).then(() => list.scrollIntoView());
  poll(map, REFRESH_MS, signal, async () => {
    const {nodes, stages} = await get(`operations/${id}/map`);
    return [
      h('div.heading', h('h2', 'Steps by node'), mapLegend()),
      stepMap(nodes, name => name || 'Any node', pick),
      h('h2', 'By stage'),
      stepMap(stages, name => `Stage ${name}`, pick),
    ];
  });
  return {map, list};
}
