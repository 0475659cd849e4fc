// SPDX-License-Identifier: Apache-2.0
// The table of operations, one line for each, that the list and the overview share.
import {mainButton} from './actions.js';
import {h} from './dom.js';
import {amount, badge, counted, duration, inWords, percent, progressBar, rough, stateOf, toneOf, waitingReason, when, wordsOf} from './format.js';
import {isErasure, joined, kindName, operationLink, policyLink, storeName} from './names.js';

// `sort` is the order of GET /events that the first click on the column asks for.
const COLUMNS = [
  {name: 'id', head: 'No.', sort: '-id'},
  {name: 'name', head: 'Operation', sort: 'target'},
  {name: 'what', head: 'Job'},
  {name: 'store', head: 'Store'},
  {name: 'state', head: 'Status', sort: 'status'},
  {name: 'amount', head: 'Items', sort: '-items'},
  {name: 'started', head: 'Started', sort: '-started'},
  {name: 'took', head: 'Duration', sort: '-duration'},
  {name: 'action', head: 'Action'},
];

const needsPerson = op => op.needs_person || op.interrupted;

/** An event's operations by 'attention', 'open' and 'ended'. */
export function placed({operations, attention}) {
  const older = attention.filter(op => needsPerson(op) && !operations.some(({id}) => id === op.id));
  return Map.groupBy([...operations, ...older], op => (needsPerson(op) ? 'attention' : op.ended_at ? 'ended' : 'open'));
}

/** The selection without what the row says anyway, and without the key that is scanned. */
const conditionOf = ({selection, target}) => Object.entries(selection ?? {})
  .filter(([key, value]) => key !== 'key' && !(typeof value === 'string' && target.includes(value)))
  .map(([key, value]) => `${key.replaceAll('_', ' ')}${value === true ? '' : ` ${inWords(value)}`}`).join(', ');

/** One line, whose whole text shows under the pointer if it is cut. */
function line(...content) {
  const element = h('span.line', content);
  element.title = element.textContent;
  return element;
}

const partLine = part => h('li', operationLink(part.id, h('bdi', part.target)), ' ', badge(stateOf(part)), ' ', amount(part));

function jobCell(op, name) {
  const condition = conditionOf(op);
  const reason = waitingReason(op);
  const description = joined([
    kindName(op),
    op.policy && ['policy ', policyLink(op.policy)],
    op.note && op.note !== name && h('bdi', `“${op.note}”`),
    name !== op.target && op.target,
    condition && h('bdi', condition),
  ]);
  return h('div',
    line(description),
    op.parts.length > 0 && h('details.folded', h('summary', counted(op.parts.length, 'part')), h('ul', op.parts.map(partLine))),
    reason && h(`small.${toneOf(stateOf(op))}`, reason));
}

function pace(op) {
  const {rate, eta_s: eta} = op.progress;
  if (!op.started_at) return null;
  if (eta > 0 && !op.ended_at) return h('strong', {title: `${rough(rate)} ${wordsOf(op).items} a second`}, `${duration(eta)} left`);
  return duration(((op.ended_at ? new Date(op.ended_at) : Date.now()) - new Date(op.started_at)) / 1000);
}

function row(op) {
  const name = (isErasure(op) && op.note) || op.target;
  const cells = {
    id: `#${op.id}`,
    name: line(operationLink(op.id, h('bdi', name))),
    what: jobCell(op, name),
    store: storeName(op.store) && line(storeName(op.store)),
    state: badge(stateOf(op)),
    amount: h('div', percent(op) < 100 && progressBar(op), line(amount(op))),
    started: op.started_at && line(when(op.started_at)),
    took: pace(op),
    action: !op.ended_at && mainButton(op),
  };
  return h(needsPerson(op) ? 'tr.operation.waits' : 'tr.operation', {'data-key': op.id},
    COLUMNS.map(column => h(`td.${column.name}`, cells[column.name])));
}

const reversed = sort => (sort.startsWith('-') ? sort.slice(1) : `-${sort}`);

// The third click on a column leads back to the usual order.
function headCell({name, head, sort}, order) {
  if (!sort || !order) return h(`th.${name}`, {scope: 'col'}, h('span', head));
  const isSorted = [sort, reversed(sort)].includes(order.sort);
  const direction = order.sort?.startsWith('-') ? 'descending' : 'ascending';
  let next = sort;
  if (isSorted) next = order.sort === sort ? reversed(sort) : undefined;
  return h(`th.${name}`, {scope: 'col', 'aria-sort': isSorted && direction}, h('a', {href: order.linkTo(next)}, head));
}

/** `groups` are pairs of a key and its operations. With `order`, {sort, linkTo(sort)}, the columns can be sorted. */
export const operationsTable = (groups, order) => h('table.operations',
  h('thead', h('tr', COLUMNS.map(column => headCell(column, order)))),
  groups.map(([key, operations]) => h('tbody', {'data-key': key}, operations.map(row))));
