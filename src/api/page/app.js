// SPDX-License-Identifier: Apache-2.0
// Signs in and shows the view that the address names: #/VIEW/NAME/TAB?QUERY.
import {get, session, showConnection, signIn, signOut} from './api.js';
import {archiveView} from './archive.js';
import {auditView} from './audit.js';
import {collectionsView, tablesView} from './catalog.js';
import {daemonsView} from './daemons.js';
import {button, errorNote, field, form, h, render} from './dom.js';
import {erasuresView} from './erasures.js';
import {findView} from './find.js';
import {title, who} from './format.js';
import {healthView} from './health.js';
import {jobView} from './job.js';
import {listView} from './list.js';
import {operationView} from './operation.js';
import {overviewView} from './overview.js';
import {policiesView} from './policies.js';
import {policyView} from './policy.js';

// A view takes {name, tab, query, signal} and gives its content. The signal aborts when the view is left.
const VIEWS = new Map([
  ['overview', overviewView],
  ['archives', findView],
  ['policies', place => (place.name ? policyView : policiesView)(place)],
  ['erasures', erasuresView],
  ['operations', place => (place.name ? (place.tab === 'archive' ? archiveView : operationView) : listView)(place)],
  ['audit', auditView],
  ['tables', tablesView],
  ['collections', collectionsView],
  ['daemons', daemonsView],
  ['health', healthView],
  ['new', jobView],
]);
const MENU = ['overview', 'operations', 'archives', 'policies', 'erasures', 'audit', 'health', 'daemons', 'tables', 'collections'];
const unused = new Set(['tables', 'collections']);

const main = document.querySelector('main');
let visit;

function showMenu(view) {
  const isShown = item => item === view || (item === 'daemons' ? session.shared : !unused.has(item));
  render(document.querySelector('nav'),
    MENU.filter(isShown).map(item => h('a', {href: `#/${item}`, 'aria-current': item === view && 'page'}, title(item))));
}

// A catalog that does not answer may well have entries.
const findUsed = () => Promise.all([...session.catalog ? unused : []].map(async item => {
  if (await get(item).then(({result}) => result[item].length > 0, () => true)) unused.delete(item);
}));

async function navigate() {
  visit?.abort();
  visit = new AbortController();
  const {signal} = visit;
  const [path, query] = location.hash.split('?');
  const [, asked, name = '', tab] = path.split('/');
  const view = VIEWS.has(asked) ? asked : query ? 'operations' : 'overview';

  document.querySelectorAll('dialog').forEach(dialog => dialog.close());
  document.title = `${title(view)} · drover`;
  showConnection('');
  showMenu(view);
  findUsed().then(() => signal.aborted || showMenu(view));
  const content = h('div');
  main.replaceChildren(content);
  main.focus({preventScroll: true});
  try {
    render(content, await VIEWS.get(view)({name: decodeURIComponent(name), tab, query: new URLSearchParams(query), signal}));
  } catch (error) {
    render(content, errorNote(error));
  }
}

async function start() {
  await signIn();
  render(document.querySelector('#session'),
    h('small', `${who(session.name)} · ${session.role}${session.rows ? '+rows' : ''}`),
    sessionStorage.token && button('Sign out', signOut));
  addEventListener('hashchange', navigate);
  await navigate();
}

function askForToken() {
  const input = h('input', {type: 'password', required: true, autocomplete: 'current-password'});
  async function submit() {
    sessionStorage.token = input.value.trim();
    try {
      await start();
    } catch (error) {
      sessionStorage.removeItem('token');
      throw error.status === 401 ? new Error('This token is not valid.') : error;
    }
  }
  const content = field('Token', input, 'From owner.token in the data folder, or from the file that drover serve --tokens names. It stays in this tab.');
  main.replaceChildren(h('section.card.narrow', h('h1', 'Sign in'), form(content, h('button.primary', 'Sign in'), submit)));
  input.focus();
}

// The link that drover serve prints. The token leaves the address, and so the tab's history.
function takeTokenOfLink() {
  const token = location.hash.match(/^#token=(.+)/)?.[1];
  if (!token) return false;
  sessionStorage.token = token;
  history.replaceState(null, '', location.pathname);
  return true;
}

takeTokenOfLink();
addEventListener('hashchange', () => takeTokenOfLink() && location.reload());
start().catch(error => (error.status === 401 ? askForToken() : render(main, errorNote(error))));
