// SPDX-License-Identifier: Apache-2.0
// Offers a store's tables and columns in the form of a job. The form works without them.
import {request} from './api.js';
import {button, h, render} from './dom.js';
import {count} from './format.js';

const NAMES_SHOWN = 40;
const WAIT_MS = 15000;

const isTarget = ({name}) => ['table', 'collection', 'index'].includes(name);
const takesTable = option => isTarget(option) || option.placeholder === 'TABLE';
const takesColumn = ({name, placeholder}) => name === 'column' || /^(COL|FIELD)\b/.test(placeholder ?? '');
const firstLine = option => option?.input.value.split('\n')[0] ?? '';

/** A field of several lines cannot have a datalist, so it gets buttons. */
function lineButtons({input, placeholder}, names) {
  const add = name => {
    input.value = `${input.value.replace(/[^\n]$/, '$&\n')}${name}${/^\w+=/.test(placeholder) ? '=' : ''}`;
    for (const type of ['input', 'change']) input.dispatchEvent(new Event(type, {bubbles: true}));
    input.focus();
  };
  return names.length > 0 && h('details', h('summary', 'Choose'), h('div.tabs', names.map(name => button(name, () => add(name)))));
}

function listed(label, names, hasMore) {
  const rest = names.length - NAMES_SHOWN;
  return names.length > 0 && h('small', `${label}: ${names.slice(0, NAMES_SHOWN).join(', ')}`, rest > 0 ? ` and ${count(rest)} more` : hasMore && ', …');
}

/** Gives each option that takes a name its `offer`, an element to stand after its field. Returns a line for the form. */
export function offerNames(options) {
  const [url, database] = ['url', 'database'].map(name => options.find(option => option.name === name));
  const target = options.find(isTarget);
  if (!url || !target) return null;
  const status = h('div.offers', {role: 'status'});
  url.offer = h('div', {role: 'status'});
  const takers = options.filter(option => takesTable(option) || takesColumn(option));
  let latest = 0;
  for (const option of takers) {
    const isLine = option.input.type === 'text';
    option.offer = isLine ? h('datalist', {id: `names-${option.name}`}) : h('div.offer');
    if (isLine) option.input.setAttribute('list', option.offer.id);
  }

  async function load() {
    const turn = ++latest;
    const asked = {store: firstLine(url), database: firstLine(database), table: firstLine(target)};
    const {tables = [], columns = [], more, error} = asked.store === '' ? {} :
      await request('stores/tables', {method: 'POST', body: JSON.stringify(asked), signal: AbortSignal.timeout(WAIT_MS)})
        .then(response => response.json()).catch(failure => ({error: failure}));
    if (turn !== latest) return;
    for (const option of takers) {
      const names = takesTable(option) ? tables : columns.map(({name}) => name);
      render(option.offer, option.input.type === 'text' ? names.map(value => h('option', {value})) : lineButtons(option, names));
    }
    render(url.offer, error && h('small', `No names to offer: ${error.status ? error.message : 'the store does not answer'}`));
    render(status, listed(`Columns of ${asked.table}`, columns.map(({name}) => name)) || listed('In this store', tables, more));
  }
  // Not while typing: half a URL may name another server.
  for (const option of [url, database, target]) option?.input.addEventListener('change', load);
  return status;
}
