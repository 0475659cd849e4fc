// SPDX-License-Identifier: Apache-2.0
// Shows the summary of a plan.
import {facts, h, table} from './dom.js';
import {capital, count, wordsOf} from './format.js';

export const scopeFacts = plan => facts((plan?.scope ?? []).map(
  ({label, text}) => [capital(label), label === 'warning' ? h('strong.warn', text) : text]));

export function planSentence(plan) {
  const {does, items} = wordsOf(plan);
  const what = plan.estimated ? `${does} about ${count(plan.estimated)} ${items} of` : `is ${plan.kind} of`;
  return [
    h('p', `This ${what} `, h('strong', plan.target), ` in ${count(plan.steps)} steps.`),
    plan.irreversible && h('p.note.bad', 'Nothing is archived. This cannot be rolled back.'),
    !plan.irreversible && plan.no_return > 0 && h('p.note.warn', `Step ${plan.no_return} of the plan cannot be undone.`),
  ];
}

export function planView(plan) {
  if (!plan) return h('p.muted', 'This operation was stored without a summary of its plan.');
  const rows = plan.parts.map(part => [
    part.collection,
    h('div', part.strategy, h('small', part.why), part.warning && h('small.warn', part.warning)),
    count(part.steps),
    count(part.estimated),
  ]);
  return [
    plan.nothing_due ? h('p', 'Nothing is due.') : planSentence(plan),
    scopeFacts(plan),
    rows.length > 0 && table(['Part', 'Strategy', 'Steps', 'Estimate'], rows),
  ];
}
