// SPDX-License-Identifier: Apache-2.0
// The archive of one operation: its tables, rows in pages, search, download and restore. Keys and
// filters are users' data, so they stay out of the address and the browser's history.
import {get, may, postText, session} from './api.js';
import {VERBATIM, button, card, field, form, h, render} from './dom.js';
import {askForDownload} from './download.js';
import {count, counted} from './format.js';
import {followed, foundView} from './found.js';
import {jobForm} from './job.js';
import {namedColumns, readCondition} from './match.js';
import {erasureNotes, nameOf} from './names.js';
import {operationHeading} from './operation.js';
import {isRestore} from './outcome.js';
import {gapNotes, rowGrid} from './rows.js';

const PAGE_ROWS = 25;

/** `condition` is COLUMN=VALUE words, or a JSON filter. That is sent as typed, since JavaScript would round large numbers. */
function selectionOf(table, keys, condition) {
  const {match, filter} = readCondition(condition);
  let words = `all rows of ${table}`;
  if (keys.length === 1) words = `the row of ${table} with the key ${keys[0]}`;
  if (keys.length > 1) words = `the ${count(keys.length)} selected rows of ${table}`;
  if (condition) words += ` where ${condition}`;
  const json = members => JSON.stringify({table, keys: keys.length > 0 ? keys : undefined, ...members})
    .replace(/}$/, () => (filter ? `,"filter":${filter}}` : '}'));
  return {keys, words, match, filter, json, text: more => json({match, ...more}), isNarrowed: keys.length > 0 || condition !== ''};
}

function restoreCard(id, selection) {
  const into = h('input', {...VERBATIM, name: 'into'});
  const store = h('input', {...VERBATIM, name: 'store'});
  const job = () => selection.json({kind: 'archive.restore', operation: id, into: into.value || undefined, store: store.value || undefined});
  return jobForm({
    content: [
      h('h2', 'Restore'),
      h('p', `This starts a new operation that restores ${selection.words}. It overwrites nothing.`),
      h('div.fields',
        field('Into table', into, 'Created if it is missing. Empty: where the rows were'),
        field('In database', store, 'A store’s name, or a URL as the daemon reaches it. Empty: the same database')),
    ],
    body: keep => `${JSON.stringify({keep, match: selection.match}).slice(0, -1)}, "job": ${job()}}`,
  });
}

function rowsPanel(id, table, knownGaps) {
  const start = followed.row?.operation === id ? followed.row.key : null;
  const key = h('input', {...VERBATIM, type: 'search', name: 'key', value: start, disabled: table.key.length === 0});
  const filter = h('input', {...VERBATIM, type: 'search', name: 'filter'});
  const [result, restore] = [h('div'), h('div', {tabindex: -1})];
  const ticked = new Set();
  const typed = () => selectionOf(table.table, key.value === '' ? [] : [key.value], filter.value.trim());
  let latest = 0;
  followed.row = undefined;

  /** Shows what `load` gives, unless a later request has been made meanwhile. */
  async function show(load) {
    const turn = ++latest;
    restore.replaceChildren();
    const content = await load();
    if (turn === latest) result.replaceChildren(h('div.result', content));
  }

  function tickBox(row) {
    const onchange = ({target}) => {
      ticked[target.checked ? 'add' : 'delete'](row.key);
      restore.replaceChildren();
      result.querySelector('.ticked').textContent = tickedText();
    };
    return [row.key !== null && h('input', {type: 'checkbox', checked: ticked.has(row.key), 'aria-label': `Select row ${row.key}`, onchange})];
  }
  const tickedText = () => (ticked.size > 0 ? ` · ${count(ticked.size)} selected` : '');

  // `trail` has the `after` and the number of the first row of each page on the way here.
  async function loadPage(searched, trail) {
    const {after, first} = trail.at(-1);
    const {rows, next, gaps} = await postText(`operations/${id}/archive/rows`, searched.text({limit: PAGE_ROWS, cells: true, after}));
    const notes = gapNotes(gaps.filter(gap => !knownGaps.some(({code}) => code === gap.code)));
    // A restore takes keys or a filter. A row that was found by both is chosen by its key.
    const byKeys = keys => keys.length > 0 && selectionOf(table.table, keys, '');
    const chosen = () => byKeys([...ticked]) || byKeys(searched.keys) || searched;
    const isDamaged = [...knownGaps, ...gaps].some(({code}) => code === 'damaged');
    const turnButton = (label, newTrail, disabled) => button(label, async () => {
      await show(() => loadPage(searched, newTrail));
      const usable = [...result.querySelectorAll('.turn:enabled')];
      (usable.find(({textContent}) => textContent === label) ?? usable[0])?.focus({preventScroll: true});
    }, {class: 'turn', disabled});
    function openRestore() {
      restore.replaceChildren(...restoreCard(id, chosen()));
      restore.focus();
    }
    if (rows.length === 0 && trail.length === 1) {
      return [notes, h('p.empty', {role: 'status'}, searched.isNarrowed ? 'No row matches.' : 'This table has no archived rows.')];
    }
    return [notes,
      h('div.heading',
        h('span.muted', {role: 'status'}, rows.length > 0 ? `Rows ${count(first)} to ${count(first + rows.length - 1)}` : 'No more rows',
          !searched.isNarrowed && ` of ${count(table.rows)}`, h('span.ticked', tickedText())),
        h('div.buttons',
          button('Download', () => askForDownload(id, table, chosen(), isDamaged)),
          may('operate') && button('Restore these rows', openRestore, {class: 'primary'}))),
      rowGrid(table, rows, [''], tickBox),
      (next || trail.length > 1) && h('div.buttons',
        turnButton('Previous', trail.slice(0, -1), trail.length === 1),
        turnButton('Next', [...trail, {after: next, first: first + rows.length}], !next))];
  }

  async function findAll(searched) {
    const answer = await postText('archives/find', searched.text({cells: true}));
    return foundView(answer, {columns: namedColumns(searched)}, () => show(() => findAll(searched)));
  }

  function search({submitter}) {
    ticked.clear();
    result.replaceChildren(); // rows of an earlier search must not stand under a failed one
    return show(async () => {
      const searched = typed();
      if (submitter?.name !== 'all') return loadPage(searched, [{first: 1}]);
      if (!searched.isNarrowed) throw new Error('Give a key or a filter to search all archives.');
      return findAll(searched);
    });
  }

  const keyHelp = table.key.length > 1 ? `${table.key.join(', ')}, with commas between the values` : table.key[0] && `A value of ${table.key[0]}`;
  const searchForm = form(
    h('div.fields', field('Filter', filter, 'COLUMN=VALUE, such as email=ann@example.com, or JSON, such as {"id": {"lt": 100}}'),
      field('Key', key, keyHelp ?? 'The archive has no key for this table')),
    [h('button', 'Search'), h('button', {name: 'all'}, 'Search all archives')], search);
  searchForm.onsubmit(new Event('submit'));
  return [card(table.table, searchForm, result), restore];
}

function tablesCard(id, tables, chosen) {
  const link = ({table, rows}) => h('a.button', {href: `#/operations/${id}/archive?${new URLSearchParams({table})}`,
    'aria-current': table === chosen.table && 'true'}, h('bdi', table), h('small', counted(rows, 'row')));
  return card('Tables', h('div.chips.tables', tables.map(link)));
}

const notice = (state, ...text) => h('p.card.empty', {'data-state': state}, text);

export const roleNotice = () => (session.name === 'api:loopback'
  ? notice('no-role', 'This daemon needs no token, so it does not show rows. Start it with ', h('code', '--allow-rows'), '.')
  : notice('no-role', 'Reading rows needs a token with the role ', h('code', `${session.role}+rows`), '.'));

async function archiveOf(op, query) {
  if (isRestore(op)) {
    const source = op.selection.operation;
    return notice('restore', 'A restore has no archive of its own. It reads ', h('a', {href: `#/operations/${source}/archive`}, `that of operation ${source}`), '.');
  }
  if (op.irreversible) return notice('irreversible', 'This operation is irreversible, so nothing was archived.');
  if (op.archive_expired) return notice('expired', 'The archive has expired and is gone.');
  const {tables, gaps, refusal} = await get(`operations/${op.id}/archive`).catch(error => ({refusal: error}));
  if (refusal) return notice('none', refusal.message);
  if (tables.length === 0) return [gapNotes(gaps), notice('empty', 'The archive holds no rows.')];
  const table = tables.find(({table: name}) => name === query.get('table')) ?? tables[0];
  return [gapNotes(gaps), tablesCard(op.id, tables, table), session.rows ? rowsPanel(op.id, table, gaps) : roleNotice()];
}

export async function archiveView({name, query}) {
  const op = await get(`operations/${Number(name)}`);
  const content = h('div', h('p.empty', 'Reading the archive…'));
  document.title = `Archive of ${op.target} · drover`;
  archiveOf(op, query).then(parts => content.replaceChildren(h('div', parts)));
  const heading = h('div');
  const notes = erasureNotes(showHeading);
  function showHeading() {
    render(heading, operationHeading(op, nameOf(op, notes), 'Archive'));
  }
  showHeading();
  return [heading, content];
}
