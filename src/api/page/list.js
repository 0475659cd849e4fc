// SPDX-License-Identifier: Apache-2.0
// The list of operations. The daemon searches and pages, so the browser holds one page of them.
import {mainButton} from './actions.js';
import {may, watch} from './api.js';
import {VERBATIM, h, render} from './dom.js';
import {amount, badge, duration, percent, progressBar, rough, stateOf, toneOf, waitingReason, when, wordsOf} from './format.js';
import {healthLink} from './health.js';
import {contextOf, erasureNotes, nameOf, operationLink} from './names.js';

function pace(op) {
  const {rate, eta_s: eta} = op.progress;
  if (op.ended_at) return h('small', when(op.ended_at));
  return [eta > 0 && h('strong', `${duration(eta)} left`), rate > 0 && h('small', `${rough(rate)} ${wordsOf(op).items}/s`)];
}

const row = (op, name) => h('li.operation', {'data-key': op.id},
  h('div.name', operationLink(op.id, h('bdi', name)), contextOf(op, name)),
  h('div.state', badge(stateOf(op))),
  h('div.bar', progressBar(op), h('small', `${percent(op)}% · ${amount(op)}`),
    h(`small.${toneOf(stateOf(op))}`, waitingReason(op))),
  h('div.pace', pace(op)),
  h('div.action', !op.ended_at && mainButton(op)));

const needsPerson = op => op.needs_person || op.interrupted;

function groups({operations, attention}, notes) {
  const older = attention.filter(op => needsPerson(op) && !operations.some(({id}) => id === op.id));
  const placeOf = op => (needsPerson(op) ? 'attention' : op.ended_at ? 'ended' : 'open');
  const placed = Map.groupBy([...operations, ...older], placeOf);
  return Object.entries({attention: 'Needs attention', open: 'Open', ended: 'Ended'}).map(([place, name]) => placed.has(place) &&
    h('section', {'data-key': place}, h('h2', name), h('ul.card', placed.get(place).map(op => row(op, nameOf(op, notes))))));
}

export function listView({query, signal}) {
  const search = query.get('search') ?? '';
  const offset = Number(query.get('offset'));
  const pageLink = (label, to) => h('a.button', {href: `#/operations?${new URLSearchParams({search, offset: to})}`}, label);
  const list = h('div');
  const notes = erasureNotes(draw);
  let state;
  function draw() {
    const {operations, limit} = state;
    render(list,
      groups(state, notes),
      operations.length === 0 && h('p.card.empty', search || offset ? 'No operation found.' : 'No operations yet.'),
      h('div.buttons',
        offset > 0 && pageLink('Previous', Math.max(0, offset - limit)),
        operations.length === limit && pageLink('Next', offset + limit)));
  }
  watch({search, offset}, signal, fresh => {
    state = fresh;
    draw();
  });

  const input = h('input', {...VERBATIM, type: 'search', value: search, maxlength: 80, 'aria-label': 'Search',
    placeholder: 'Target, kind or #id'});
  function onsubmit(event) {
    event.preventDefault();
    location.hash = `/operations?${new URLSearchParams({search: input.value})}`;
  }
  return [
    h('div.heading', h('h1', 'Operations ', healthLink(signal)),
      h('form.search', {onsubmit}, input, may('operate') && h('a.button.primary', {href: '#/new'}, 'New job'))),
    list,
  ];
}
