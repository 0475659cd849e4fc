// SPDX-License-Identifier: Apache-2.0
// The list of operations. The daemon searches and pages, so the browser holds one page of them.
import {mainButton} from './actions.js';
import {may, watch} from './api.js';
import {VERBATIM, h, render} from './dom.js';
import {amount, badge, duration, percent, progressBar, rough, toneOf, waitingReason, when, wordsOf} from './format.js';
import {healthLink} from './health.js';

function pace(op) {
  const {rate, eta_s: eta} = op.progress;
  if (op.ended_at) return h('small', when(op.ended_at));
  return [eta > 0 && h('strong', `${duration(eta)} left`), rate > 0 && h('small', `${rough(rate)} ${wordsOf(op).items}/s`)];
}

const row = op => h('li.operation', {'data-key': op.id},
  h('div.name', h('a', {href: `#/operations/${op.id}`}, op.target), h('small', `#${op.id} · ${op.kind}${op.parent ? ` · part of #${op.parent}` : ''}`)),
  h('div.state', badge(op.status)),
  h('div.bar', progressBar(op), h('small', `${percent(op)}% · ${amount(op)}`),
    h(`small.${toneOf(op.status)}`, waitingReason(op))),
  h('div.pace', pace(op)),
  h('div.action', !op.ended_at && mainButton(op)));

const group = (name, operations) => operations.length > 0 && [h('h2', name), h('ul.card', operations.map(row))];

export function listView({query, signal}) {
  const search = query.get('search') ?? '';
  const offset = Number(query.get('offset'));
  const pageLink = (label, to) => h('a.button', {href: `#/operations?${new URLSearchParams({search, offset: to})}`}, label);
  const list = h('div');
  watch({search, offset}, signal, ({operations, limit}) => render(list,
    group('Open', operations.filter(op => !op.ended_at)),
    group('Ended', operations.filter(op => op.ended_at)),
    operations.length === 0 && h('p.card.empty', search || offset ? 'No operation found.' : 'No operations yet.'),
    h('div.buttons',
      offset > 0 && pageLink('Previous', Math.max(0, offset - limit)),
      operations.length === limit && pageLink('Next', offset + limit))));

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
