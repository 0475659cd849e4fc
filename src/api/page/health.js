// SPDX-License-Identifier: Apache-2.0
// Health findings, each with the action that ends it.
import {askForName, retryButton} from './actions.js';
import {get, may, poll, post} from './api.js';
import {button, card, dialog, facts, field, folded, h, table} from './dom.js';
import {badge, count, duration, title, when} from './format.js';
import {kindName, operationLink, policyLink, storeName} from './names.js';

const REFRESH_MS = 30000; // each check asks all nodes
const DETAILS_SHOWN = 5;
const TIME = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/;
const LEADING_KEYS = ['operation', 'target', 'table', 'node'];
const RETRIED = ['failed_operations', 'rollback_failures', 'quarantine'];

/** Findings and results differ by type, so they are shown by their shape. */
function show(value, key = '') {
  if (value == null) return '';
  if (key === 'operation' && Number.isInteger(value)) return operationLink(value);
  if (key === 'kind') return kindName({kind: value});
  if (key === 'policy') return policyLink(value);
  if (key.endsWith('_ms')) return duration(value / 1000);
  if (Array.isArray(value)) return value.length > 0 ? value.map(item => h('div', show(item))) : 'none';
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (typeof value !== 'object') return TIME.test(value) ? when(value) : ['store', 'node', 'url'].includes(key) ? storeName(String(value)) : String(value);
  return facts(Object.entries(value).map(([name, member]) => [title(name), show(member, name)]));
}

function detailTable({type, details}, refresh) {
  const keys = [...new Set([...LEADING_KEYS, ...details.flatMap(Object.keys)])]
    .filter(key => key !== 'group' && details.some(detail => (detail[key] ?? '') !== ''));
  const action = ({operation: id, kind}) => RETRIED.includes(type) && id && retryButton({id, kind}, refresh);
  return folded(details, DETAILS_SHOWN, some => table([...keys.map(key => title(key.replace(/_(ms|at)$/, ''))), ''],
    some.map(detail => [...keys.map(key => show(detail[key], key)), action(detail)])));
}

function findingCard(finding, level, refresh) {
  const {advice} = finding;
  return card([`${title(finding.type)} (${count(finding.count)}) `, badge(level)],
    advice && h('p.note.plain', h('strong', 'What to do: '), advice),
    finding.details.length > 0 && detailTable(finding, refresh));
}

function recover(report, refresh) {
  const text = 'This frees the steps of dead workers, tries failed steps again and removes leftovers. ' +
    'Paused, stopped and planned operations are not touched.';
  const keep = h('input', {placeholder: 'node names with commas, or all'});
  const choice = report.issues.some(({type}) => type === 'non_primary_clusters') && field('Copies to keep, if a recovery has asked', keep);
  dialog('Recover?', [h('p', text), choice], 'Recover', async () => {
    dialog('Result of the recovery', show(await post(`health/recover${keep.value && `?keep=${encodeURIComponent(keep.value)}`}`)));
    refresh();
  }, {destroys: true});
}

async function cleanUp(refresh) {
  const what = ['clusters'];
  const preview = await post('cleanup', {what, dry_run: true});
  askForName('Clean up', 'leftovers', 'This removes leftovers on the nodes for good.', show(preview), async () => {
    dialog('Result of the cleanup', show(await post('cleanup', {what})));
    refresh();
  });
}

function testAlerts() {
  dialog('Send a test alert?', h('p', 'It goes to the webhook and the command of the alerts, and may page somebody.'), 'Send', async () => {
    const {accepted, messages} = await post('alerts/test');
    dialog(accepted ? 'The test alert was accepted' : 'The test alert was not accepted',
      table(['Receiver', 'State', 'Answer'], messages.map(({receiver, state, answer}) => [receiver, state, answer])));
  });
}

export function healthLink(signal) {
  const link = h('a', {href: '#/health'}, badge('plain', 'Health'));
  poll(link, 2 * REFRESH_MS, signal,
    () => get('health').then(report => badge(report.overall_status), () => badge('unknown', 'Health unknown')));
  return link;
}

export function healthView({signal}) {
  const view = h('div', h('p.empty', 'Asking the nodes…'));
  const refresh = poll(view, REFRESH_MS, signal, async () => {
    const report = await get('health');
    const checks = Object.entries(report.checks).filter(([, check]) => check.status);
    return [
      h('div.heading',
        h('div', h('h1', 'Health ', badge(report.overall_status)), h('small', `Checked ${when(report.timestamp)}`)),
        h('div.buttons',
          button('Check now', refresh),
          may('operate') && button('Recover', () => recover(report, refresh), {class: 'danger'}),
          may('operate') && button('Test alerts', testAlerts),
          may('admin') && button('Clean up', () => cleanUp(refresh), {class: 'danger'}))),
      report.issues.map(finding => findingCard(finding, 'issue', refresh)),
      report.warnings.map(finding => findingCard(finding, 'warning', refresh)),
      h('details.card', h('summary', `All ${checks.length} checks`),
        h('div.checks', checks.map(([name, {status}]) => h('div', title(name), badge(status))))),
    ];
  });
  return view;
}
