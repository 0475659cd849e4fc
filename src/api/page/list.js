// SPDX-License-Identifier: Apache-2.0
// The list of operations. The daemon filters and pages, so the browser holds one page of them.
import {mainButton} from './actions.js';
import {get, may, poll, session, watch} from './api.js';
import {VERBATIM, button, errorNote, field, h, render, table} from './dom.js';
import {askForPeriod} from './download.js';
import {amount, badge, capital, count, duration, inWords, percent, progressBar, rough, stateOf, title, toneOf, waitingReason, when, wordsOf} from './format.js';
import {healthLink} from './health.js';
import {contextOf, isErasure, operationLink} from './names.js';

const TOTALS_MS = 15000;
const FILTERS = ['search', 'status', 'store', 'table', 'policy', 'since', 'until'];
const STATUSES = ['open', 'planned', 'queued', 'running', 'interrupted', 'paused', 'blocked', 'stopped', 'done', 'rolled back'];

function pace(op) {
  const {rate, eta_s: eta} = op.progress;
  if (op.ended_at) return h('small', when(op.ended_at));
  return [eta > 0 && h('strong', `${duration(eta)} left`), rate > 0 && h('small', `${rough(rate)} ${wordsOf(op).items}/s`)];
}

const partLine = part => h('li', operationLink(part.id, h('bdi', part.target)), ' ', badge(stateOf(part)), ' ', amount(part));

/** The selection without what the row says anyway, and without the key that is walked. */
const conditionOf = ({selection, target}) => Object.entries(selection ?? {})
  .filter(([key, value]) => key !== 'key' && !(typeof value === 'string' && target.includes(value)))
  .map(([key, value]) => `${key.replaceAll('_', ' ')}${value === true ? '' : ` ${inWords(value)}`}`).join(', ');

export function operationRow(op) {
  const name = (isErasure(op) && op.note) || op.target;
  const condition = conditionOf(op);
  return h('li.operation', {'data-key': op.id},
    h('div.name', operationLink(op.id, h('bdi', name)), contextOf(op, name),
      condition && h('small.condition', h('bdi', condition)),
      op.note && op.note !== name && h('small.condition', h('bdi', `“${op.note}”`))),
    h('div.state', badge(stateOf(op))),
    h('div.bar', progressBar(op), h('small', `${percent(op)}% · ${amount(op)}`),
      h(`small.${toneOf(stateOf(op))}`, waitingReason(op))),
    h('div.pace', pace(op)),
    h('div.action', !op.ended_at && mainButton(op)),
    op.parts.length > 0 && h('details.folded', h('summary', op.parts.length === 1 ? '1 part' : `${count(op.parts.length)} parts`),
      h('ul', op.parts.map(partLine))));
}

const needsPerson = op => op.needs_person || op.interrupted;

/** An event's operations by 'attention', 'open' and 'ended'. */
export function placed({operations, attention}) {
  const older = attention.filter(op => needsPerson(op) && !operations.some(({id}) => id === op.id));
  return Map.groupBy([...operations, ...older], op => (needsPerson(op) ? 'attention' : op.ended_at ? 'ended' : 'open'));
}

const groups = places => Object.entries({attention: 'Needs attention', open: 'Open', ended: 'Ended'}).map(([place, name]) =>
  places.has(place) && h('section', {'data-key': place}, h('h2', name), h('ul.card', places.get(place).map(operationRow))));

/** The "tables" of GET /history. Each name leads to its operations, with the rest of the filter. */
export function totalsTable(sums, filter) {
  const narrowed = sum => ({...filter, store: sum.store_name ?? sum.store, table: sum.table});
  const link = sum => h('a', {href: `#/operations?${new URLSearchParams(narrowed(sum))}`}, h('bdi', sum.table));
  return table(['Table', 'Items', 'Put back', 'Operations', 'Latest', ''], sums.map(sum => [
    h('div.name', link(sum), h('small', sum.store_name ?? sum.store)),
    `${sum.estimated ? 'about ' : ''}${count(sum.items)} ${sum.items === 1 ? sum.noun.replace(/s$/, '') : sum.noun} ${sum.action}`,
    sum.put_back > 0 && count(sum.put_back),
    count(sum.operations),
    when(sum.last_at),
    session.rows && button('Download', () => askForPeriod(narrowed(sum)), {'aria-label': `Download ${sum.table}`})]));
}

function filterForm(filter) {
  const text = (name, more) => h('input', {...VERBATIM, name, value: filter[name], maxlength: 200, ...more});
  const choices = (id, values) => h('datalist', {id}, values.map(value => h('option', {value})));
  const status = h('select', {name: 'status'}, h('option', {value: ''}, 'Any'),
    STATUSES.map(value => h('option', {value, selected: value === filter.status}, title(value))));
  function onsubmit(event) {
    event.preventDefault();
    const given = [...new FormData(this)].map(([name, value]) => [name, value.trim()]).filter(([, value]) => value);
    sessionStorage.focused = document.activeElement.name ?? '';
    location.hash = `/operations?${new URLSearchParams(given)}`;
  }
  const isNarrowed = FILTERS.some(name => name !== 'search' && filter[name]);
  return h('form.card.filters', {onsubmit, role: 'search'},
    h('div.search', text('search', {type: 'search', 'aria-label': 'Search', placeholder: 'Note, table, condition, policy or #id'}), h('button', 'Show'),
      Object.keys(filter).length > 0 && h('a.button', {href: '#/operations'}, 'Clear')),
    h('details', {open: isNarrowed || matchMedia('(min-width: 801px)').matches}, h('summary', 'Filters'),
      h('div.fields',
        field('Status', status),
        field('Store', text('store', {list: 'filter-stores', placeholder: 'Name or URL'})),
        field('Table', text('table')),
        field('Policy', text('policy')),
        field('Since', text('since', {list: 'filter-times', placeholder: '7d or 2026-03-01'})),
        field('Until', text('until', {list: 'filter-times', placeholder: 'now'})))),
    choices('filter-stores', session.stores.map(({name}) => name)), choices('filter-times', ['today', 'yesterday', '24h', '7d', '30d']));
}

export function listView({query, signal}) {
  const filter = Object.fromEntries(FILTERS.map(name => [name, query.get(name)]).filter(([, value]) => value));
  const isFiltered = Object.keys(filter).length > 0;
  const offset = Number(query.get('offset'));
  const pageLink = (label, to) => h('a.button', {href: `#/operations?${new URLSearchParams({...filter, offset: to})}`}, label);
  const [totals, list] = [h('div'), h('div')];
  function draw(state) {
    const {operations, limit} = state;
    render(list,
      groups(placed(state)),
      operations.length === 0 && h('p.card.empty', isFiltered || offset ? 'No operation found.' : 'No operations yet.'),
      h('div.buttons',
        offset > 0 && pageLink('Previous', Math.max(0, offset - limit)),
        operations.length === limit && pageLink('Next', offset + limit)));
  }
  async function loadTotals() {
    const {tables, warnings, complete_from: completeFrom} = await get(`history?${new URLSearchParams(filter)}`);
    const hasPruned = tables.some(sum => sum.pruned_operations > 0);
    return [
      tables.length > 0 && h('section.card', {'data-key': 'totals'}, h('h2', 'In all'), totalsTable(tables, filter),
        hasPruned && h('p.muted', 'These sums include older operations that the cleanup has removed from the list.')),
      warnings.length > 0 && h('p.note', `${capital(warnings.join('; '))}.`),
      completeFrom && h('p.note', `The sums may be incomplete until ${completeFrom.slice(0, 10)}: an older drover removed operations without keeping them.`),
    ];
  }

  // A mistake in the filter is shown as that, and not as a lost connection.
  const checked = isFiltered ? get(`operations?${new URLSearchParams({...filter, before: 1})}`) : Promise.resolve();
  checked.catch(error => error.status === 400 && Promise.reject(error)).then(() => {
    watch({...filter, offset, folded: 1}, signal, draw);
    if (isFiltered) poll(totals, TOTALS_MS, signal, loadTotals);
  }, error => render(list, errorNote(new Error(capital(error.message.replaceAll('query.', ''))))));

  const form = filterForm(filter);
  const {focused} = sessionStorage;
  sessionStorage.removeItem('focused');
  setTimeout(() => focused && form.elements[focused]?.focus());
  return [
    h('div.heading', h('h1', 'Operations ', healthLink(signal)), may('operate') && h('a.button.primary', {href: '#/new'}, 'New job')),
    form, totals, list,
  ];
}
