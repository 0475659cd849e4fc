// SPDX-License-Identifier: Apache-2.0
// What operations and their stores are called, in every list and heading.
import {get} from './api.js';
import {h} from './dom.js';

const STORE_NAME = /[?&]drover\.store=([^&#\s]+)/;

/** The name that a stored URL carries, or else the URL. Kinds without one store have only a scheme. */
export const storeName = url => (url?.endsWith(':') ? '' : url?.match(STORE_NAME)?.[1] ?? url);
/** storeName for a narrow column. It wraps between user, host and path, and inside one only if that fills a line. */
export const wrappingStoreName = url => storeName(url) && h('span.address', storeName(url).split(/(?<=[@,?&]|\/(?!\/))/).map(part => h('span', part)));
export const storeAddress = url => url.split(STORE_NAME)[0];

export const operationLink = (id, text = `#${id}`) => h('a', {href: `#/operations/${id}`}, text);
export const policyLink = name => h('a', {href: `#/policies/${encodeURIComponent(name)}`}, h('bdi', name));
export const joined = (parts, separator = ' · ') => parts.filter(Boolean).flatMap((part, i) => [i > 0 && separator, part]);

// An erasure's job is encrypted, so no list has its note.
const readNote = id => get(`erasures/${id}`).then(({note}) => note, () => undefined);

/** Gives a function that returns an erasure's note as far as it is known, and calls `redraw` when that changes. */
export function erasureNotes(redraw) {
  const known = new Map();
  let timer;
  return (id, status) => {
    if (!known.has(id) || known.get(id).status !== status) {
      const entry = {...known.get(id), status};
      known.set(id, entry);
      readNote(id).then(note => {
        entry.note = note;
        clearTimeout(timer);
        timer = setTimeout(redraw, 50);
      });
    }
    return known.get(id).note;
  };
}

export const isErasure = ({kind}) => kind === 'subject.erase';

/** `notes` is from erasureNotes. */
export const nameOf = (op, notes) => (isErasure(op) && notes(op.id, op.status)) || op.target;

/** A text of the daemon, which may name a kind that has no command of its own. */
export const withPlainKind = text => text.replace('sql.purge-family', 'sql.purge with children');
export const kindName = ({kind}) => kind && withPlainKind(kind);

/** The line under an operation's name. */
export const contextOf = (op, name) => h('small', joined([
  `#${op.id}`,
  kindName(op),
  name !== op.target && op.target,
  storeName(op.store),
  op.policy && ['policy ', policyLink(op.policy)],
  op.parent && ['part of ', operationLink(op.parent)],
]));
