// SPDX-License-Identifier: Apache-2.0
// The audit log: who did what, and when. The daemon filters and pages.
import {get} from './api.js';
import {h, table} from './dom.js';
import {filterForm, filterMistake, linkTo, readFilter} from './filters.js';
import {capital, countedItems, whenExactly, who, wordsOf} from './format.js';
import {joined, kindName, operationLink, wrappingStoreName} from './names.js';

const FIELDS = ['by', 'operation', 'store', 'table', 'policy', 'since', 'until'];
// An operation's first line is one of these words, whatever its kind.
const OPENING_WORDS = ['submitted', 'planned'];

function whatText({what, kind}) {
  if (kind === null || !OPENING_WORDS.includes(what)) return capital(what);
  // The kinds for sharded tables share the verb "copy", which is wrong for one that drops.
  if (kind.startsWith('table.')) return `${capital(what)} a ${kind} job`;
  const {verb, items} = wordsOf({kind});
  return `${capital(what)} a job to ${verb} ${items}`;
}

function operationCell({operation: id, kind, target, items}) {
  if (id === 0) return null;
  if (kind === null) return `#${id} (cleaned up)`;
  const outcome = items > 0 && `${countedItems(items, {kind})} ${wordsOf({kind}).done}`;
  return h('div', operationLink(id, [`#${id} `, h('bdi', target)]), ' ', h('span.muted', joined([kindName({kind}), outcome])));
}

async function lines(filter, before) {
  const {audit, next} = await get(`audit?${new URLSearchParams({...filter, ...before && {before}})}`);
  const row = line => [
    h('time', {datetime: line.at}, whenExactly(line.at)),
    line.by && h('a', {href: linkTo('audit', {...filter, by: who(line.by)})}, h('bdi', who(line.by))),
    h('bdi', whatText(line)),
    operationCell(line),
    wrappingStoreName(line.store) || null,
  ];
  return [
    audit.length === 0
      ? h('p.card.empty', Object.keys(filter).length > 0 ? 'Nothing matches.' : 'Nothing has been done yet.')
      : h('section.card.list.audit', table(['When', 'Who', 'What', 'Operation', 'Store'], audit.map(row))),
    h('div.buttons',
      before && h('a.button', {href: linkTo('audit', filter)}, 'Newest'),
      next && h('a.button', {href: linkTo('audit', {...filter, before: next})}, 'Older')),
  ];
}

export async function auditView({query}) {
  const filter = readFilter(query, ['search', ...FIELDS]);
  const content = await lines(filter, query.get('before')).catch(filterMistake);
  return [
    h('div.heading', h('h1', 'Audit log')),
    h('div.card.toolbar', filterForm({view: 'audit', filter, names: FIELDS, hint: 'What was done, such as rollback'})),
    content,
  ];
}
