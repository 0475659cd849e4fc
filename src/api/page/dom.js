// SPDX-License-Identifier: Apache-2.0
// Builds and updates elements. Strings only ever become text nodes or attribute values.

const SVG_TAGS = new Set(['svg', 'g', 'path', 'title']);
const present = children => children.flat(Infinity).filter(child => child || child === 0);

/** h('a.button', {href}, 'text'). The attributes are optional; false and null are left out. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  element.classList.add(...classes);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith('on')) element[name] = value;
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  element.append(...present(children));
  return element;
}

function patch(old, fresh) {
  if (old.nodeName !== fresh.nodeName || old.dataset?.key !== fresh.dataset?.key) {
    old.replaceWith(fresh);
  } else if (old instanceof Text) {
    if (old.data !== fresh.data) old.data = fresh.data;
  } else {
    for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name) && name !== 'open') old.removeAttribute(name);
    for (const name of fresh.getAttributeNames()) {
      if (old.getAttribute(name) !== fresh.getAttribute(name)) old.setAttribute(name, fresh.getAttribute(name));
    }
    old.onclick = fresh.onclick;
    render(old, ...fresh.childNodes);
  }
}

/** Changes only what differs, so focus, selection and open details survive. An element with another data-key is replaced. */
export function render(parent, ...children) {
  const old = [...parent.childNodes];
  const fresh = present(children);
  fresh.forEach((node, i) => (old[i] ? patch(old[i], node) : parent.append(node)));
  old.slice(fresh.length).forEach(node => node.remove());
}

export const card = (title, ...content) => h('section.card', h('h2', title), content);
export const figure = (name, value, detail) => h('div', h('small', name), h('strong', value || '–'), h('small', detail));

/** The control of `form` that lifts a refusal, as a checkbox beside it. Nothing if the form has none. */
function decision({key, accept, consequence}, form) {
  const control = [...form?.elements ?? []].find(each => each.dataset.key === (accept ? 'accept' : key));
  if (!control) return null;
  function onclick({target: {checked}}) {
    if (!accept) control.checked = checked;
    else control.value = [...control.value.split('\n').filter(name => name && name !== accept), ...checked ? [accept] : []].join('\n');
  }
  return h('label.decision', h('input', {type: 'checkbox', onclick}), ` Go on with ${accept ?? control.name}`, consequence && `: ${consequence}`);
}

/** The message of a refused job has only as many of its causes as fit, so the list takes its place. */
export function errorNote(error, form) {
  const refusals = error.refusals ?? [];
  if (!refusals.some(refusal => refusal.others || refusal.accept || decision(refusal, form))) return h('p.note.bad', {role: 'alert'}, error.message);
  return h('div.note.bad', {role: 'alert'}, refusals.map(refusal =>
    [h('p', refusal.message), refusal.others && h('ul', refusal.others.map(other => h('li', other))), decision(refusal, form)]));
}

export const field = (name, input, help) => h('label.field', h('span', name), input, help && h('small', help));
export const facts = pairs => h('dl.facts', present(pairs.map(pair => pair?.[1] && [h('dt', pair[0]), h('dd', pair[1])])));

/** The first `shown` of a list, and the others behind a click. `view` gives the content for a part of the list. */
export const folded = (list, shown, view) =>
  [view(list.slice(0, shown)), list.length > shown && h('details', h('summary', `${list.length - shown} more`), view(list.slice(shown)))];

export const table = (heads, rows) => h('table.stacked',
  h('thead', h('tr', heads.map(head => h(head ? 'th' : 'td', head)))),
  h('tbody', rows.map(row => h('tr', row.map((cell, i) => h('td', {'data-label': heads[i]}, cell))))));

/** A failure of the action is shown in a dialog. */
export function button(label, action, attributes = {}) {
  async function onclick() {
    try {
      await action();
    } catch (error) {
      dialog(`${label} failed`, errorNote(error));
    }
  }
  return h('button', {type: 'button', onclick, ...attributes}, label);
}

/** Submits once at a time, and shows a failure above the buttons. */
export function form(content, buttons, submit) {
  const failure = h('div');
  async function onsubmit(event) {
    event.preventDefault();
    if (element.hasAttribute('aria-busy')) return;
    element.setAttribute('aria-busy', true);
    render(failure);
    try {
      await submit(event);
    } catch (error) {
      render(failure, errorNote(error, element));
    }
    element.removeAttribute('aria-busy');
  }
  const element = h('form', {onsubmit}, content, failure, h('div.buttons', buttons));
  return element;
}

/** The class of a button that deletes or overwrites data, or else of the view's main button. */
export const emphasis = destroys => (destroys ? 'primary danger' : 'primary');

/** `destroys` says that `submit` deletes or overwrites data. */
export function dialog(title, content, verb, submit, {destroys} = {}) {
  const close = () => element.close();
  const buttons = [button(verb ? 'Cancel' : 'Close', close), verb && h('button', {class: emphasis(destroys)}, verb)];
  const element = h('dialog', {'aria-label': title, onclose: () => element.remove()},
    h('h2', title), form(content, buttons, () => submit().then(close)));
  document.body.append(element);
  element.showModal();
  return element;
}

export function saveBlob(blob, name) {
  const href = URL.createObjectURL(blob);
  h('a', {href, download: name}).click();
  URL.revokeObjectURL(href);
}

/** Attributes for inputs that a phone's keyboard must not correct. */
export const VERBATIM = {autocomplete: 'off', autocapitalize: 'off', autocorrect: 'off', spellcheck: 'false'};
