// SPDX-License-Identifier: Apache-2.0
// The list of operations. The daemon filters, sorts and pages, so the browser holds one page of them.
import {get, may, poll, session, watch} from './api.js';
import {historyChart} from './charts.js';
import {button, folded, h, render, table} from './dom.js';
import {askForPeriod} from './download.js';
import {filterForm, filterMistake, linkTo, readFilter} from './filters.js';
import {capital, count, when} from './format.js';
import {healthLink} from './health.js';
import {operationsTable, placed} from './operations.js';

const TOTALS_MS = 15000;
const TABLES_SHOWN = 5;
const FIELDS = ['status', 'store', 'table', 'policy', 'since', 'until'];
export const LAST_MONTH = {since: '30d'};

/** The "tables" of GET /history. Each name leads to its operations, with the rest of the filter. */
export function totalsTable(sums, filter) {
  const narrowed = sum => ({...filter, store: sum.store_name ?? sum.store, table: sum.table});
  const link = sum => h('a', {href: linkTo('operations', narrowed(sum))}, h('bdi', sum.table));
  return table(['Table', 'Store', 'Items', 'Put back', 'Operations', 'Latest', ''], sums.map(sum => [
    h('div.name', link(sum)),
    sum.store_name ?? sum.store,
    `${sum.estimated ? 'about ' : ''}${count(sum.items)} ${sum.items === 1 ? sum.noun.replace(/s$/, '') : sum.noun} ${sum.action}`,
    sum.put_back > 0 && count(sum.put_back),
    count(sum.operations),
    when(sum.last_at),
    session.rows && button('Download', () => askForPeriod(narrowed(sum)), {'aria-label': `Download ${sum.table}`})]));
}

function totalsView({tables, warnings, complete_from: completeFrom}, filter) {
  const hasPruned = tables.some(sum => sum.pruned_operations > 0);
  return [
    tables.length > 0 && h('section.card.list', {'data-key': 'totals', 'aria-label': 'In all'},
      folded(tables, TABLES_SHOWN, some => totalsTable(some, filter)),
      hasPruned && h('p.muted', 'These sums include older operations that the cleanup has removed from the list.')),
    warnings.length > 0 && h('p.note', `${capital(warnings.join('; '))}.`),
    completeFrom && h('p.note', `The sums may be incomplete until ${completeFrom.slice(0, 10)}: an older drover removed operations without keeping them.`),
  ];
}

/** Without a sort, those that need a person come first. */
function groupsOf(state, sort) {
  const places = sort ? new Map([['sorted', state.operations]]) : placed(state);
  return ['sorted', 'attention', 'open', 'ended'].filter(place => places.has(place)).map(place => [place, places.get(place)]);
}

export function listView({query, signal}) {
  const filter = readFilter(query, ['search', ...FIELDS]);
  const sorting = readFilter(query, ['sort']);
  const isFiltered = Object.keys(filter).length > 0;
  const offset = Number(query.get('offset'));
  const order = {...sorting, linkTo: sort => linkTo('operations', {...filter, ...sort && {sort}})};
  const pageLink = (label, to) => h('a.button', {href: linkTo('operations', {...filter, ...sorting, offset: to})}, label);
  const [chart, totals, list] = [h('div'), h('div'), h('div')];
  function draw(state) {
    const {operations, limit} = state;
    render(list,
      operations.length > 0
        ? h('section.card.list', operationsTable(groupsOf(state, sorting.sort), order))
        : h('p.card.empty', isFiltered || offset ? 'No operation found.' : 'No operations yet.'),
      h('div.buttons',
        offset > 0 && pageLink('Previous', Math.max(0, offset - limit)),
        operations.length === limit && pageLink('Next', offset + limit)));
  }
  async function loadHistory() {
    const history = await get(`history?${new URLSearchParams({...isFiltered ? filter : LAST_MONTH, by_day: 1})}`);
    render(totals, isFiltered && totalsView(history, filter));
    return historyChart(history, filter);
  }

  // A mistake in the filter is shown as that, and not as a lost connection.
  const checked = isFiltered ? get(`operations?${new URLSearchParams({...filter, before: 1})}`) : Promise.resolve();
  checked.catch(error => error.status === 400 && Promise.reject(error)).then(() => {
    watch({...filter, ...sorting, offset, folded: 1}, signal, draw);
    poll(chart, TOTALS_MS, signal, loadHistory);
  }, error => render(list, filterMistake(error)));

  const form = filterForm({view: 'operations', filter, names: FIELDS, hint: 'Note, table, condition, policy or #id', kept: sorting});
  return [
    h('div.heading', h('h1', 'Operations ', healthLink(signal)), may('operate') && h('a.button.primary', {href: '#/new'}, 'New job')),
    h('div.card.toolbar.charted', form, chart), totals, list,
  ];
}
