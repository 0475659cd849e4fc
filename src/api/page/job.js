// SPDX-License-Identifier: Apache-2.0
// The form for a new job, made from GET /kinds. What runs is the stored plan that the person confirms.
import {approve} from './actions.js';
import {get, postText, session} from './api.js';
import {VERBATIM, button, card, dialog, field, form, h} from './dom.js';
import {capital, title} from './format.js';
import {matchWords, readCondition} from './match.js';
import {offerNames} from './offers.js';
import {planView} from './plan.js';
import {sampleView} from './rows.js';
import {STORES} from './stores.js';

const SAMPLE_ROWS = 10;
const NAMES_SHOWN = 5;
// By the first word of a kind's name. All other kinds are under ''.
const GROUPS = new Map([['sql', 'SQL databases'], ['', 'Any store'], ...STORES.map(store => [store.name, store.title]),
  ['table', 'Sharded tables']]);
const STATEMENTS = 'sql.run';
const EVERYDAY = ['purge', 'update', 'mask', 'erase', 'restore'];
const NAME_HINTS = {
  sql: 'One or more DELETE or UPDATE statements. They run in batches, and can be rolled back',
  people: 'IDENTITY=VALUE, such as email=ann@example.com; spaces separate several',
  operation: 'The number of the operation that deleted the rows',
};

function inputFor({name, type, repeatable, required, placeholder}) {
  const list = placeholder === 'URL' && 'stores';
  if (type === 'flag') return h('input', {type: 'checkbox', name});
  if (name === 'sql') return h('textarea.statement', {...VERBATIM, name, required, rows: 4, placeholder: "DELETE FROM sessions WHERE expires_at < '2026-01-01'"});
  return h(repeatable || type === 'json' ? 'textarea' : 'input', {...VERBATIM, name, required, placeholder, list});
}

const storeList = () => h('datalist', {id: 'stores'}, session.stores.map(({name, url}) => h('option', {value: name}, url)));

/** False when the option is left out. A value of only blanks is sent, so that it cannot widen the job. */
function valueOf({type, repeatable, input}) {
  if (type === 'flag') return input.checked;
  return input.value !== '' && (repeatable ? input.value.replace(/\n+$/, '').split('\n') : input.value);
}

function optionField({name, help, repeatable, required, input, offer}) {
  const names = input.getAttribute('list') === 'stores' && session.stores.slice(0, NAMES_SHOWN).map(store => store.name).join(', ');
  const hint = repeatable ? `${help.replace(/; (repeat it|may be repeated).*/, '')}; one per line` : [help, names && `; or a name: ${names}`];
  return h('div', field([title(name), required && ' *'], input, [hint, name === 'where' && '; needed unless an age or a list chooses them']), offer);
}

function optionsEditor({name: kind, command}, hasShardedTables) {
  const options = command.options.filter(option => !option.cli_only).map(option => {
    const required = option.required || (option.required_unless_sharded && !hasShardedTables);
    const asMatch = command.takes_match && option.name === 'filter' && {placeholder: 'COLUMN=VALUE', help: `${option.help}, or status=closed`, type: 'text'};
    const input = inputFor({...option, ...asMatch, required});
    input.dataset.key = option.key ?? '';
    return {...option, ...asMatch, required, input};
  });
  const name = command.name_key ? inputFor({name: command.name_key, required: true}) : undefined;
  const offers = !command.name_key && offerNames(options);
  const isTuning = option => option.key?.startsWith('tuning.');
  const fields = test => options.filter(test).map(optionField);
  const folded = (label, ...tests) =>
    tests.some(test => options.some(test)) && h('details', h('summary', label), tests.map(test => h('div.fields', fields(test))));
  const nameField = name && field(`${title(command.name_key)} *`, name, NAME_HINTS[command.name_key]);
  return {
    content: [
      storeList(),
      kind === STATEMENTS && nameField,
      h('div.fields', kind !== STATEMENTS && nameField, fields(option => option.required), fields(option => !option.required && option.common)),
      offers,
      folded('More options', option => !option.common && !isTuning(option) && option.type !== 'flag',
        option => !option.common && !isTuning(option) && option.type === 'flag'),
      folded('Speed and quiet hours', isTuning),
    ],
    body(keep) {
      const given = Object.fromEntries(options.filter(valueOf).map(option => [option.name, valueOf(option)]));
      const {match} = readCondition((command.takes_match && given.filter) || '');
      if (match) delete given.filter;
      return JSON.stringify({keep, kind, name: command.takes_list ? matchWords(name.value) : name?.value, match, options: given});
    },
  };
}

function fileEditor() {
  const input = h('textarea', {...VERBATIM, name: 'job', rows: 12, required: true});
  return {
    content: field('Job', input, 'The JSON that drover run takes'),
    body(keep) {
      JSON.parse(input.value); // only a check: the text is sent as typed, since JavaScript would round large ids
      return `{"keep": ${keep}, "job": ${input.value}}`;
    },
  };
}

async function store(body) {
  const op = await postText('plans', body);
  if (!op.id) throw new Error('Nothing is due any more.');
  await new Promise(resolve => {
    addEventListener('hashchange', resolve, {once: true});
    location.hash = `/operations/${op.id}`;
  });
  await approve(op);
}

async function showSample(body) {
  const {sample} = await postText('plans', `{"sample": ${SAMPLE_ROWS}, "cells": true, ${body.slice(1)}`);
  dialog('Some of the selected rows', sampleView(sample));
}

/** `editor` has the form's `content`, and `body(keep)`, the text for POST /plans. */
export function jobForm(editor) {
  const preview = h('div', {tabindex: -1});
  const element = form(editor.content, h('button.primary', 'Show the plan'), async () => {
    const body = editor.body(true);
    const plan = await postText('plans', editor.body(false));
    if (body !== editor.body(true)) return; // edited while the plan was made
    const hasSample = session.rows && session.kinds.find(({name}) => name === plan.kind)?.has_sample;
    const next = !plan.nothing_due && [h('button.primary', 'Continue'), hasSample && button('Show some rows', () => showSample(editor.body(false)))];
    preview.replaceChildren(card('Plan', form(planView(plan, plan.question), next, () => store(body))));
    preview.focus();
  });
  element.oninput = () => preview.replaceChildren();
  return [h('section.card', element), preview];
}

function groupOf({name}) {
  const [store] = name.split('.');
  return GROUPS.has(store) ? store : '';
}

const rankOf = ({name}) => [...EVERYDAY, name.split('.')[1]].indexOf(name.split('.')[1]);

// A catalog that does not answer may well have tables.
const hasShardedTables = async ({options}) => session.catalog && options.some(option => option.required_unless_sharded) &&
  get('tables').then(({result}) => result.tables.length > 0, () => true);

export async function jobView({name}) {
  const choices = [...session.kinds.filter(kind => kind.command), {name: 'job file', summary: 'paste a job as JSON'}];
  const chosen = choices.find(kind => kind.name === name);
  const label = kind => kind.command?.name ?? kind.name;
  if (chosen) {
    return [
      h('div.heading', h('div', h('h1', `New job: ${label(chosen)}`), h('small', capital(chosen.summary)))),
      jobForm(chosen.command ? optionsEditor(chosen, await hasShardedTables(chosen.command)) : fileEditor()),
    ];
  }
  const link = kind => h('a', {href: `#/new/${encodeURIComponent(kind.name)}`},
    h('strong', label(kind)), h('small', capital(kind.summary)));
  const grouped = Map.groupBy(choices.toSorted((a, b) => rankOf(a) - rankOf(b)), groupOf);
  const group = ([key, heading]) => grouped.has(key) && (key === 'table'
    ? h('details.card', h('summary', heading), grouped.get(key).map(link))
    : card(heading, grouped.get(key).map(link)));
  const statements = choices.find(kind => kind.name === STATEMENTS);
  const editor = statements && optionsEditor(statements);
  return [
    h('div.heading', h('h1', 'New job')),
    editor && [jobForm({...editor, content: [h('h2', 'Paste a DELETE or UPDATE'), editor.content]}), h('h2', 'Or fill in a form')],
    h('div.choices', [...GROUPS].map(group)),
  ];
}
