// SPDX-License-Identifier: Apache-2.0
// The buttons that steer an operation, and their questions.
import {get, may, post} from './api.js';
import {VERBATIM, button, dialog, emphasis, field, h} from './dom.js';
import {isBlocked, losesData} from './format.js';
import {storeAddress} from './names.js';
import {questionText, scopeFacts, undoNote} from './plan.js';

const steer = (op, action, body) => post(`operations/${op.id}/${action}`, body);
const storeOf = op => !op.store.endsWith(':') && h('p', 'Server: ', h('code', op.store_name ? `${op.store_name} (${storeAddress(op.store)})` : op.store));
/** Undoing the creation of a table, or a copy of one, drops it. */
const undoLosesData = op => !losesData(op);
const workLosesData = op => (op.wish === 'rollback' ? undoLosesData(op) : losesData(op));
const reasonInput = () => h('input', {maxlength: 200});

/** Asks the daemon's `question`, which is the one that the terminal asks. */
export function ask(verb, question, content, submit, options) {
  const answer = question.name !== null && h('input', {...VERBATIM, required: true, autofocus: true});
  const parts = [questionText(question), content, answer && field(['Type ', h('code', question.name), ' to go on'], answer)];
  return dialog(`${verb}?`, parts, verb, async () => {
    if (answer && !question.answers.includes(answer.value)) throw new Error('That is not the name. Nothing was done.');
    await submit();
  }, options);
}

/** For what a command destroys without a question, because a click is easier to make by mistake. */
export const askForName = (verb, name, text, content, submit) => ask(verb, {text, name, answers: [name]}, content, submit, {destroys: true});

export const getQuestion = (op, before) => get(`operations/${op.id}/question?before=${before}`);

export async function approve(op) {
  const [question, {plan}] = await Promise.all([getQuestion(op, 'start'), get(`operations/${op.id}/plan`)]);
  ask('Start', question, [plan && undoNote(plan), storeOf(op), scopeFacts(plan)], () => steer(op, 'resume'), {destroys: losesData(op)});
}

const decisionBox = ({accept, message}) => h('p', h('label', h('input', {type: 'checkbox', value: accept, required: true}), ' ', message));

async function rollBack(op) {
  const [question, {plan}] = await Promise.all([getQuestion(op, 'rollback'),
    get(`operations/${op.id}/plan`).catch(() => ({}))]); // must not prevent a rollback
  const reason = reasonInput();
  const decisions = h('div');
  async function submit() {
    const accept = [...decisions.querySelectorAll(':checked')].map(box => box.value);
    try {
      await steer(op, 'rollback', {reason: reason.value, accept});
    } catch (error) {
      const open = error.refusals?.filter(refusal => refusal.accept) ?? [];
      decisions.append(...open.map(decisionBox));
      throw open.length > 0 ? new Error('Nothing was changed. Avoid each of these dangers, or accept it.') : error;
    }
  }
  ask('Roll back', question, [storeOf(op), scopeFacts(plan), decisions, field('Note (optional)', reason)], submit, {destroys: undoLosesData(op)});
}

function stop(op) {
  const reason = reasonInput();
  const content = [
    h('p', `This stops the work on ${op.target} after the current batch. What is done stays done.`),
    field('Note (optional)', reason),
  ];
  dialog('Stop?', content, 'Stop', () => steer(op, 'stop', {reason: reason.value}));
}

const numberOrUnits = text => (text === '' || Number.isNaN(Number(text)) ? text : Number(text));
const TUNING = [
  {key: 'rate', name: 'Rate', help: 'Items a second, such as 5k; 0 for no limit'},
  {key: 'max_delay_ms', name: 'Max delay', help: 'For slow requests, such as 10ms', parse: text => numberOrUnits(text) || 0},
  {key: 'sleep_ratio', name: 'Rest', help: 'After a batch, times its duration'},
  {key: 'batch_items_min', name: 'Smallest batch', help: 'Items'},
  {key: 'batch_items_max', name: 'Largest batch', help: 'Items, such as 10k'},
  {key: 'batch_bytes_max', name: 'Batch size', help: 'At most, such as 4MB'},
  {key: 'batch_target_ms', name: 'Batch time', help: 'To aim for, such as 500ms'},
  {key: 'per_node', name: 'Steps per node', help: 'At the same time'},
  {key: 'lanes', name: 'Steps in all', help: 'At the same time; 0 for no limit'},
  {key: 'quiet', name: 'Quiet hours', help: 'Mon-Fri 08:00-20:00; Sat 10:00-14:00',
    parse: text => text.split(/\s*;\s*/).filter(Boolean)},
  {key: 'timezone', name: 'Time zone', help: 'Such as Europe/Berlin', parse: String},
  {key: 'priority', name: 'Priority', help: 'From -100 to 100'},
  {key: 'max_items', name: 'Item limit', help: 'Pause beyond this; 0 for no limit', role: 'admin'},
  {key: 'throttle_query', name: 'Throttle query', help: 'Wait while it returns more than 0', parse: String, role: 'admin'},
];

async function tune(op) {
  const {tuning} = await get(`operations/${op.id}/plan`);
  const settings = TUNING.filter(({role = 'operate'}) => may(role)).map(
    setting => ({...setting, input: setting.key === 'throttle_query' ? h('textarea', VERBATIM, tuning.throttle_query ?? '')
      : h('input', {...VERBATIM, value: [tuning[setting.key]].flat().join('; ')})}));
  const changes = () => settings
    .filter(({input}) => input.value !== input.defaultValue)
    .map(({key, input, parse = numberOrUnits}) => [key, parse(input.value.trim())]);
  dialog('Tune', h('div.fields', settings.map(({name, input, help}) => field(name, input, help))), 'Apply',
    () => steer(op, 'tune', Object.fromEntries(changes())));
}

const pauseButton = (op, attributes) => button('Pause', () => steer(op, 'pause'), attributes);

/** A button that sets the operation to work. `isMain` fills it. */
function workButton(op, label, action, isMain) {
  const destroys = workLosesData(op);
  return button(label, action, {class: isMain ? emphasis(destroys) : destroys && 'danger'});
}

export const retryButton = (op, onDone, isMain) => may('operate') && workButton(op, 'Try again', () => steer(op, 'retry').then(onDone), isMain);

export function mainButton(op, isMain) {
  if (!may('operate') || (op.ended_at && op.status !== 'stopped')) return null;
  if (!op.approved) return (!op.irreversible || may('admin')) && workButton(op, 'Approve', () => approve(op), isMain);
  if (op.wish === 'pause' || op.wish === 'stop') return workButton(op, 'Resume', () => steer(op, 'resume'), isMain);
  return isBlocked(op) ? retryButton(op, undefined, isMain) : pauseButton(op, {class: isMain && 'primary'});
}

export function allButtons(op) {
  const asking = (label, action, destroys) => button(label, () => action(op), {'data-key': label, class: destroys && 'danger'});
  return may('operate') && [
    mainButton(op, true),
    isBlocked(op) && pauseButton(op, {'data-key': 'Pause'}),
    !op.ended_at && asking('Tune', tune),
    !op.ended_at && op.wish !== 'rollback' && asking('Stop', stop),
    op.can_roll_back && !op.parent && op.wish !== 'rollback' && asking('Roll back', rollBack, undoLosesData(op)),
    op.can_roll_back_again && asking('Roll back again', rollBack, undoLosesData(op)),
  ];
}
