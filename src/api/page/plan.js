// SPDX-License-Identifier: Apache-2.0
// Shows the summary of a plan.
import {facts, figure, h, table} from './dom.js';
import {capital, count, title} from './format.js';
import {withPlainKind} from './names.js';
import {isRestore, notRestoredTable, troubleFigures} from './outcome.js';

const EXAMPLES_SHOWN = 3;

const warningsOf = plan => plan?.warnings ?? plan?.plan_warnings ?? [];

function warningFact({code, collection, message, risk, hint}) {
  const label = hint && {service: 'Hint', none: 'Note'}[risk];
  return [label || 'Warning',
    h(label ? 'span' : 'strong.warn', {'data-warning': code}, collection ? `${collection}: ${message}` : message)];
}

export const scopeFacts = plan => facts([
  ...(plan?.scope ?? []).map(({label, text}) => [label === 'hold' ? 'Grace period' : title(label), text && h('span.written', withPlainKind(text))]),
  ...warningsOf(plan).map(warningFact),
]);

export const questionText = ({text, warning, warnings = []}) => [
  h('p.question', text),
  warning && h('p.note.warn', capital(warning)),
  ...warnings.map(({code, message, hint}) => h(hint ? 'p.note' : 'p.note.warn', {'data-warning': code}, capital(message))),
];

export function undoNote(plan) {
  if (plan.irreversible) return h('p.note.bad', 'Nothing is archived. This cannot be rolled back.');
  if (plan.undo_untested) return h('p.note', {'data-undo': 'untested'}, `The undo is untested: ${plan.undo_untested}.`);
  return plan.no_return > 0 && h('p.note.warn', isRestore(plan) ? 'A restore cannot be rolled back.' : `Step ${plan.no_return} of the plan cannot be undone.`);
}

function previewView({items, not_restored: lines}) {
  return [
    h('div.figures',
      figure('To restore', count(items.missing), items.undone > items.missing && `${count(items.undone - items.missing)} more are there already`),
      troubleFigures(items)),
    lines.length > 0 && notRestoredTable(lines),
  ];
}

const examplesView = rows => table(['Row', 'Column', 'Before', 'After'], rows.slice(0, EXAMPLES_SHOWN).flatMap(({key, before, after}) =>
  Object.keys(after).map(name => [key, name, ...[before, after].map(row => h('code', JSON.stringify(row[name])))])));

/** `question` is the one before its start, if that is known. */
export function planView(plan, question) {
  if (!plan) return h('p.muted', 'This operation was stored without a summary of its plan.');
  if (!plan.parts) return h('p.muted', 'The plan is encrypted, and its key is gone or not on this daemon.');
  const rows = plan.parts.map(part => [
    h('div.part', part.collection),
    h('div', capital(part.why || part.strategy)),
    count(part.steps),
    count(part.estimated),
  ]);
  return [
    plan.nothing_due ? h('p', 'Nothing is due.') : [question && questionText(question), undoNote(plan)],
    scopeFacts(plan),
    plan.examples && examplesView(plan.examples),
    plan.preview && previewView(plan.preview),
    rows.length > 0 && table(['Part', 'How it is searched', 'Steps', 'Estimate'], rows),
  ];
}
