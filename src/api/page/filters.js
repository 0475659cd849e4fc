// SPDX-License-Identifier: Apache-2.0
// The filter above a list. It lives in the address, so that a filtered list can be linked.
import {session} from './api.js';
import {VERBATIM, errorNote, h} from './dom.js';
import {capital, title} from './format.js';

const STATUSES = ['open', 'planned', 'queued', 'running', 'interrupted', 'paused', 'blocked', 'stopped', 'done', 'rolled back'];
const TIMES = ['today', 'yesterday', '24h', '7d', '30d'];
const INPUTS = {
  store: {list: 'filter-stores', placeholder: 'name'},
  since: {list: 'filter-times', placeholder: 'e.g. 7d'},
  until: {list: 'filter-times', placeholder: 'now'},
  by: {placeholder: 'person or token'},
  operation: {inputmode: 'numeric', placeholder: 'number'},
};

/** The members of the query that have one of these names and a value. */
export const readFilter = (query, names) => Object.fromEntries(names.map(name => [name, query.get(name)]).filter(([, value]) => value));
export const linkTo = (view, query) => `#/${view}?${new URLSearchParams(query)}`;
export const filterMistake = error => errorNote(new Error(capital(error.message.replaceAll('query.', ''))));

function inputFor(name, value) {
  if (name !== 'status') return h('input', {...VERBATIM, name, value, maxlength: 200, ...INPUTS[name]});
  return h('select', {name}, h('option', {value: ''}, 'Any'), STATUSES.map(each => h('option', {value: each, selected: each === value}, title(each))));
}

/** `names` are the fields beside "search", which shows `hint`. `kept` stays in the address. */
export function filterForm({view, filter, names, hint, kept}) {
  const choices = (id, values) => h('datalist', {id}, values.map(value => h('option', {value})));
  function onsubmit(event) {
    event.preventDefault();
    const given = [...new FormData(this)].map(([name, value]) => [name, value.trim()]).filter(([, value]) => value);
    sessionStorage.focused = document.activeElement.name ?? '';
    location.hash = linkTo(view, {...Object.fromEntries(given), ...kept});
  }
  const search = h('input', {...VERBATIM, type: 'search', name: 'search', value: filter.search, maxlength: 200, 'aria-label': 'Search', placeholder: hint});
  const form = h('form.filters', {onsubmit, role: 'search'},
    h('div.search', search, h('button', 'Show'), Object.keys(filter).length > 0 && h('a.button', {href: `#/${view}`}, 'Clear')),
    h('details', {open: names.some(name => filter[name]) || matchMedia('(min-width: 801px)').matches}, h('summary', 'Filters'),
      h('div.terms', names.map(name => h('label', h('span', title(name)), inputFor(name, filter[name]))))),
    choices('filter-stores', session.stores.map(({name}) => name)), choices('filter-times', TIMES));

  const {focused} = sessionStorage;
  sessionStorage.removeItem('focused');
  setTimeout(() => focused && form.elements[focused]?.focus());
  return form;
}
