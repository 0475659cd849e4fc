// SPDX-License-Identifier: Apache-2.0
// All retention policies: what needs a person first, then the list, the nights and the legal holds.
import {askForName} from './actions.js';
import {get, poll, post, request, session} from './api.js';
import {VERBATIM, button, card, dialog, field, figure, h, render, saveBlob, table} from './dom.js';
import {count, when, who} from './format.js';
import {healthLink} from './health.js';
import {joined, policyLink, storeName} from './names.js';
import {REFRESH_MS, approvalCard, concernOf, nightCharts, outcomeOf, stateBadge} from './policy.js';

const PAGE_ROWS = 25;
const APPROVALS_SHOWN = 3;

function askForReport() {
  const day = daysAgo => h('input', {type: 'date', required: true, value: new Date(Date.now() - daysAgo * 864e5).toISOString().slice(0, 10)});
  const [from, to] = [day(29), day(0)];
  const content = [h('p', 'This saves one printable page for an auditor.'), h('div.fields', field('From', from), field('To', to))];
  dialog('Report', content, 'Save', async () => {
    const response = await request(`policies/report?${new URLSearchParams({format: 'html', from: from.value, to: to.value})}`);
    saveBlob(await response.blob(), `retention-${from.value}-${to.value}.html`);
  });
}

function row(policy) {
  const [tone, concern] = (!policy.approval && concernOf(policy)) || [];
  const last = policy.last_run;
  return [
    h('div.name', policyLink(policy.name), h('small', joined([policy.target, storeName(policy.store)]))),
    h('div', stateBadge(policy), concern && h(`small.${tone}`, concern)),
    h('div.keeps', policy.keeps),
    last ? h('div', when(last.started_at ?? last.due_at, policy.timezone), h('small', outcomeOf(last, policy))) : 'Never',
    when(policy.next_run_at, policy.timezone) ?? '–',
  ];
}

function figures(policies, holds) {
  const next = policies.filter(policy => policy.next_run_at).sort((a, b) => a.next_run_at.localeCompare(b.next_run_at))[0];
  return h('section.card', h('div.figures.alone',
    figure('Policies', count(policies.length), next && `next run ${when(next.next_run_at, next.timezone)}`),
    figure('Need attention', count(policies.filter(concernOf).length)),
    figure('Wait for approval', count(policies.filter(policy => policy.approval).length)),
    figure('Legal holds', holds && count(holds.length))));
}

const showWarnings = (title, {warnings}) => warnings.length > 0 && dialog(title, warnings.map(text => h('p.note', text)));

function holdPerson() {
  const [name, identity, value, reason] = ['', 'email', '', ''].map(text => h('input', {...VERBATIM, required: true, value: text}));
  const content = h('div.fields', field('Name of the hold', name, 'Such as case-17'), field('Reason', reason, 'Do not name the person here'),
    field('Identity', identity, 'As in the daemon’s map'), field('Value', value));
  dialog('Hold a person', content, 'Add hold', async () => showWarnings('The hold is in force',
    await post('legal-holds', {name: name.value, reason: reason.value, person: {[identity.value]: value.value}})));
}

const release = ({name}) => askForName('Release', name, 'Policies and open erasures can then delete its items.', [],
  async () => showWarnings('The hold is released', await post(`legal-holds/${encodeURIComponent(name)}/release`, {})));

const holdRow = hold => [
  h('strong', h('bdi', hold.name)),
  h('div', h('span.written', hold.selection_text), h('small', storeName(hold.store))),
  hold.reason,
  h('div', when(hold.added_at), h('small', `by ${who(hold.added_by)}`)),
  session.holds && button('Release', () => release(hold), {'data-key': `release ${hold.name}`, class: 'danger'}),
];

function holdsCard(holds) {
  if (!holds) return h('p.note.bad', 'The legal holds cannot be read.');
  return card('Legal holds', holds.length === 0 ? h('p.muted', 'None in force.') : table(['Hold', 'Data', 'Reason', 'Added', ''], holds.map(holdRow)),
    session.holds && h('div.buttons', button('Hold a person', holdPerson)));
}

export function policiesView({signal}) {
  const [top, list, bottom] = [h('div'), h('div'), h('div')];
  const search = h('input', {...VERBATIM, type: 'search', 'aria-label': 'Search', placeholder: 'Name, data or state', oninput: () => showList(0)});
  let all = [];
  let offset = 0;

  function showList(from) {
    const word = search.value.trim().toLowerCase();
    const found = all.filter(policy => ['name', 'target', 'store', 'state'].some(key => policy[key]?.toLowerCase().includes(word)));
    offset = from < found.length ? from : 0;
    const upto = Math.min(found.length, offset + PAGE_ROWS);
    render(list,
      found.length === 0
        ? h('p.empty', all.length === 0 ? 'No policies yet. Write them into policies.yaml; drover policy suggest makes a start.' : 'No policy found.')
        : table(['Policy', 'State', 'Kept for', 'Last run', 'Next run'], found.slice(offset, upto).map(row)),
      found.length > PAGE_ROWS && h('div.buttons.pager',
        button('Previous', () => showList(offset - PAGE_ROWS), {disabled: offset === 0}),
        button('Next', () => showList(upto), {disabled: upto === found.length}),
        h('small', `${count(offset + 1)} to ${count(upto)} of ${count(found.length)}`)));
  }

  const refresh = poll(top, REFRESH_MS, signal, async () => {
    const [{file, policies}, {legal_holds: holds}] = await Promise.all([get('policies'), get('legal-holds').catch(() => ({}))]);
    const waiting = policies.filter(policy => policy.approval);
    all = [...policies.filter(concernOf), ...policies.filter(policy => !concernOf(policy))];
    showList(offset);
    render(bottom, holdsCard(holds));
    return [
      file.error && h('section.card', {role: 'alert'},
        h('h2.bad', 'The policy file has a mistake'), h('p.note.bad', file.error), h('small', 'No run starts until it is corrected.')),
      figures(policies, holds),
      waiting.slice(0, APPROVALS_SHOWN).map(policy => approvalCard(policy, refresh)),
      waiting.length > APPROVALS_SHOWN && h('p.muted', `${count(waiting.length - APPROVALS_SHOWN)} more wait in the list below.`),
    ];
  });
  return [
    h('div.heading', h('h1', 'Policies ', healthLink(signal)), h('div.buttons', button('Report', askForReport))),
    top,
    h('section.card', h('div.heading', h('h2', 'All policies'), h('div.search', search)), list),
    nightCharts(undefined, signal),
    bottom,
  ];
}
