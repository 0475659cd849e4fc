// SPDX-License-Identifier: Apache-2.0
// The daemons that share the state, and what each of them owns.
import {get, poll} from './api.js';
import {h, table} from './dom.js';
import {badge, counted, duration, when} from './format.js';
import {operationLink} from './names.js';

const REFRESH_MS = 2000;

const owned = ids => (ids.length === 0 ? '–' : h('div', ids.map(id => [operationLink(id), ' '])));

const row = daemon => [
  h('div', h('strong', daemon.host), ' ', h('small', `${daemon.role}, pid ${daemon.pid}`)),
  h('div', daemon.alive ? badge('ok', 'Alive') : badge('dead'), ' ', daemon.leader && badge('running', 'Leader')),
  daemon.version,
  when(daemon.started_at),
  daemon.silent_ms < REFRESH_MS ? 'now' : `${duration(daemon.silent_ms / 1000)} ago`,
  owned(daemon.operations),
];

export function daemonsView({signal}) {
  const view = h('div');
  poll(view, REFRESH_MS, signal, async () => {
    const {shared, daemons} = await get('daemons');
    const alive = daemons.filter(daemon => daemon.alive).length;
    return [
      h('div.heading', h('div', h('h1', 'Daemons'), shared && h('small', `${counted(alive, 'daemon')} alive`))),
      shared
        ? h('section.card', table(['Host', 'State', 'Version', 'Started', 'Last seen', 'Operations'], daemons.map(row)))
        : h('p.card.empty', 'This daemon works alone on a data folder. Several daemons need shared state (--state).'),
    ];
  });
  return view;
}
