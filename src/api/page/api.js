// SPDX-License-Identifier: Apache-2.0
// Talks to the daemon. The token lives in this tab's session storage and travels only in a header.
import {errorNote, render} from './dom.js';

const ROLES = ['read', 'operate', 'admin'];
const SILENCE_MS_MAX = 15000;
// A slow answer is asked for less often, so that an open page does not keep the daemon busy.
const REST_RATIO = 10;
const REST_MS_MAX = 60000;

export const session = {};
export const may = role => ROLES.indexOf(session.role) >= ROLES.indexOf(role);

export async function request(path, options) {
  const headers = {'Drover-Page': '1', 'Content-Type': 'application/json'};
  if (sessionStorage.token) headers.Authorization = `Bearer ${sessionStorage.token}`;
  const response = await fetch(path, {headers, ...options});
  if (response.ok) return response;
  if (response.status === 401 && session.role) signOut();
  const body = await response.json().catch(() => ({}));
  const message = body.error?.message ?? body.status?.error ?? `HTTP ${response.status}`;
  throw Object.assign(new Error(message), {status: response.status, refusals: body.error?.refusals});
}

export const get = async path => (await request(path)).json();
export const postText = async (path, body) => (await request(path, {method: 'POST', body})).json();
export const post = (path, body) => postText(path, JSON.stringify(body));

export async function signIn() {
  Object.assign(session, ...await Promise.all([get('session'), get('kinds'), get('stores')]));
}

export function signOut() {
  sessionStorage.removeItem('token');
  location.reload();
}

async function rest(ms) {
  await new Promise(resolve => setTimeout(resolve, ms));
  if (document.hidden) await new Promise(resolve => document.addEventListener('visibilitychange', resolve, {once: true}));
}

/** Renders what `load` gives into `element`, again and again. Returns a function that does it at once. */
export function poll(element, ms, signal, load) {
  let latest = 0;
  async function refresh() {
    const turn = ++latest;
    const content = await load().catch(errorNote);
    if (turn === latest) render(element, content);
  }
  (async () => {
    while (!signal.aborted) {
      const begun = Date.now();
      await refresh();
      await rest(Math.max(ms, Math.min(REST_MS_MAX, REST_RATIO * (Date.now() - begun))));
    }
  })();
  return refresh;
}

export function showConnection(text) {
  document.querySelector('#connection').textContent = text;
}

// EventSource cannot send a header. A hidden tab lets go, because a browser has only six connections per host.
async function readEvents(path, signal, onState) {
  const connection = new AbortController();
  const hangUp = () => connection.abort();
  signal.addEventListener('abort', hangUp, {signal: connection.signal});
  let watchdog = setTimeout(hangUp, SILENCE_MS_MAX);
  try {
    const response = await request(path, {signal: connection.signal});
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let unfinished = '';
    do {
      const {value, done} = await reader.read();
      if (done) return;
      clearTimeout(watchdog);
      watchdog = setTimeout(hangUp, SILENCE_MS_MAX);
      showConnection('');
      const events = (unfinished + value).split('\n\n');
      unfinished = events.pop();
      const last = events.findLast(event => event.startsWith('data:'));
      if (last) onState(JSON.parse(last.slice('data:'.length)));
    } while (!document.hidden);
  } finally {
    clearTimeout(watchdog);
    hangUp();
  }
}

/** Calls `onState` with every new state until `signal` aborts. Reconnects by itself. */
export async function watch(query, signal, onState) {
  for (; !signal.aborted; await rest(1000)) {
    try {
      await readEvents(`events?${new URLSearchParams(query)}`, signal, onState);
    } catch (error) {
      if (signal.aborted) return;
      showConnection(`Not live: ${error.status ? error.message : 'drover does not answer'}. Trying again…`);
    }
  }
}
