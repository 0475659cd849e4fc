// SPDX-License-Identifier: Apache-2.0
// The form for a new job, made from GET /kinds. What runs is the stored plan that the person confirms.
import {approve} from './actions.js';
import {postText, session} from './api.js';
import {VERBATIM, button, card, dialog, field, form, h} from './dom.js';
import {capital, title} from './format.js';
import {planView} from './plan.js';
import {sampleView} from './rows.js';
import {STORES} from './stores.js';

const SAMPLE_ROWS = 10;
const NAMES_SHOWN = 5;
// By the first word of a kind's name. All other kinds are under ''.
const GROUPS = new Map([['sql', 'SQL databases'], ['', 'Any store'], ...STORES.map(store => [store.name, store.title]),
  ['table', 'Sharded tables']]);
const EVERYDAY = ['purge', 'update', 'mask', 'erase', 'restore'];

function inputFor({name, type, repeatable, required, placeholder}) {
  const list = placeholder === 'URL' && 'stores';
  if (type === 'flag') return h('input', {type: 'checkbox', name});
  return h(repeatable || type === 'json' || name === 'sql' ? 'textarea' : 'input', {...VERBATIM, name, required, placeholder, list});
}

const storeList = () => h('datalist', {id: 'stores'}, session.stores.map(({name, url}) => h('option', {value: name}, url)));

/** False when the option is left out. A value of only blanks is sent, so that it cannot widen the job. */
function valueOf({type, repeatable, input}) {
  if (type === 'flag') return input.checked;
  return input.value !== '' && (repeatable ? input.value.replace(/\n+$/, '').split('\n') : input.value);
}

function optionField({name, label, help, repeatable, required, input}) {
  const names = input.hasAttribute('list') && session.stores.slice(0, NAMES_SHOWN).map(store => store.name).join(', ');
  const hint = repeatable ? `${help.replace(/; (repeat it|may be repeated).*/, '')}; one per line` : [help, names && `; or a name: ${names}`];
  if (name === 'where') return field('Where *', input, [hint, '; needed unless an age or a list chooses them']);
  return field([title(label), required && ' *'], input, hint);
}

function optionsEditor({name: kind, command}) {
  const options = command.options.filter(option => option.listed && !option.cli_only).map(option => ({...option, input: inputFor(option)}));
  const name = command.name_key ? inputFor({name: command.name_key, required: true}) : undefined;
  const isTuning = option => option.key?.startsWith('tuning.');
  const fields = test => options.filter(test).map(optionField);
  const folded = (label, ...tests) =>
    tests.some(test => options.some(test)) && h('details', h('summary', label), tests.map(test => h('div.fields', fields(test))));
  return {
    content: [
      storeList(),
      h('div.fields', name && field(`${title(command.name_key)} *`, name), fields(option => option.required),
        fields(option => !option.required && option.common)),
      folded('More options', option => !option.common && !isTuning(option) && option.type !== 'flag',
        option => !option.common && !isTuning(option) && option.type === 'flag'),
      folded('Speed and quiet hours', isTuning),
    ],
    body(keep) {
      const given = options.filter(valueOf).map(option => [option.name, valueOf(option)]);
      return JSON.stringify({keep, kind, name: name?.value, options: Object.fromEntries(given)});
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
    preview.replaceChildren(card('Plan', form(planView(plan), next, () => store(body))));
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

export function jobView({name}) {
  const choices = [...session.kinds.filter(kind => kind.command), {name: 'job file', summary: 'paste a job as JSON'}];
  const chosen = choices.find(kind => kind.name === name);
  const label = kind => kind.command?.name ?? kind.name;
  if (chosen) {
    return [
      h('div.heading', h('div', h('h1', `New job: ${label(chosen)}`), h('small', capital(chosen.summary)))),
      jobForm(chosen.command ? optionsEditor(chosen) : fileEditor()),
    ];
  }
  const link = kind => h('a', {href: `#/new/${encodeURIComponent(kind.name)}`},
    h('strong', label(kind)), h('small', capital(kind.summary)));
  const grouped = Map.groupBy(choices.toSorted((a, b) => rankOf(a) - rankOf(b)), groupOf);
  const group = ([key, heading]) => grouped.has(key) && (key === 'table'
    ? h('details.card', h('summary', heading), grouped.get(key).map(link))
    : card(heading, grouped.get(key).map(link)));
  return [h('div.heading', h('h1', 'New job')), h('div.choices', [...GROUPS].map(group))];
}
