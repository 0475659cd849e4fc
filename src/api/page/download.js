// SPDX-License-Identifier: Apache-2.0
// Saves an export. It is fetched, because only then can the token travel in a header, and it becomes
// a file only when it has arrived whole. Browsers keep a large blob on disk.
import {get, request} from './api.js';
import {dialog, field, h, saveBlob} from './dom.js';
import {capital, count, counted} from './format.js';
import {isErasure} from './names.js';
import {STORES} from './stores.js';

const FORMATS = {csv: 'CSV', jsonl: 'JSON Lines', parquet: 'Parquet', sql: 'SQL', bson: 'BSON, for mongorestore'};
const FOR_ALL = ['csv', 'jsonl', 'parquet'];
const HEADER_BYTES_MAX = 256 * 1024;

async function receive(response, onBytes) {
  let bytes = 0;
  const counter = new TransformStream({
    transform(piece, next) {
      onBytes(bytes += piece.length);
      next.enqueue(piece);
    },
  });
  try {
    return await new Response(response.body.pipeThrough(counter)).blob();
  } catch {
    throw new Error('The download broke off, and nothing was saved. The archive may be damaged; see the daemon’s log.');
  }
}

/** The ids of the operations that an export of the filter covers, oldest first, and of those that it must leave out. */
async function chooseOperations(filter) {
  const [kept, left] = [[], []];
  for (let before; before !== null;) {
    const {operations, next} = await get(`operations?${new URLSearchParams({...filter, limit: 200, ...before && {before}})}`);
    before = next;
    for (const op of operations.filter(each => each.items.done > 0 && !each.source && each.children.length === 0)) {
      const isPrivate = op.parent && isErasure(await get(`operations/${op.parent}`));
      (op.irreversible || op.archive_expired || isPrivate ? left : kept).unshift(op.id);
    }
  }
  return [kept, left];
}

/** Saves one table's rows of all operations in the filter as CSV, with further files for masked rows, updated rows and other columns. */
export function askForPeriod(filter) {
  const progress = h('p.muted');
  const visit = new AbortController();
  async function save() {
    const [ids, left] = await chooseOperations(filter);
    const files = new Map(); // by their action and header
    const warnings = [];
    const gaps = new Set();
    for (const [i, id] of ids.entries()) {
      progress.textContent = `Operation ${count(i + 1)} of ${count(ids.length)}`;
      const {tables} = await get(`operations/${id}/archive`);
      const own = tables.find(({table}) => table === filter.table) ?? tables.find(({table}) => filter.table.endsWith(`.${table}`));
      if (!own && tables.length !== 1) continue;
      const body = JSON.stringify({format: 'csv', table: own?.table, since: filter.since, until: filter.until});
      const response = await request(`operations/${id}/archive/export`, {method: 'POST', body, signal: visit.signal});
      response.headers.get('Drover-Gaps')?.split(/\W+/).forEach(code => code && gaps.add(code));
      const blob = await receive(response, () => {});
      const start = new TextDecoder('utf-8', {ignoreBOM: true}).decode(await blob.slice(0, HEADER_BYTES_MAX).arrayBuffer());
      const [header] = start.match(/^(?:"[^"]*"|[^"\n])*\n/) ?? [''];
      const action = response.headers.get('Drover-Action') ?? 'deleted';
      const file = files.get(action + header) ?? {action, pieces: [header]};
      file.pieces.push(blob.slice(new Blob([header]).size));
      files.set(action + header, file);
      if (response.headers.has('Drover-Warning')) warnings.push(capital(response.headers.get('Drover-Warning')));
    }
    const name = filter.table.replace(/[^\p{L}\p{N}._-]/gu, '_');
    for (const [action, group] of Map.groupBy(files.values(), file => file.action)) {
      const stem = action === 'deleted' ? name : `${action} ${name}`;
      group.forEach(({pieces}, i) => saveBlob(new Blob(pieces), `${stem}${i > 0 ? `~${i + 1}` : ''}.csv`));
    }
    const notes = [
      ...warnings.slice(0, 20),
      files.size === 0 && 'No archive has such rows.',
      left.length > 0 && `Left out, as erasures or without an archive: ${counted(left.length, 'operation')} (${left.slice(0, 20).join(', ')}).`,
      gaps.size > 0 && `Some archives have gaps: ${[...gaps].join(', ')}.`].filter(Boolean);
    if (notes.length > 0) dialog(files.size > 0 ? 'Saved' : 'Nothing was saved', notes.map(text => h('p.note.warn', text)));
  }
  const text = `This saves the archived rows of ${filter.table} as a spreadsheet, also those that were put back. Masked and updated rows get their own files.`;
  dialog('Download', [h('p', text), progress], 'Save', save).addEventListener('close', () => visit.abort());
}

/** `selection` has `words` for people, and `text(more)`, the request's body with the members of `more`. */
export function askForDownload(id, table, selection, isDamaged) {
  const own = STORES.find(store => store.name === table.engine)?.encoding ?? 'sql';
  const formats = Object.keys(FORMATS).filter(name => FOR_ALL.includes(name) || name === own);
  const format = h('select', {autofocus: true}, formats.map(value => h('option', {value}, FORMATS[value])));
  const [exact, partial] = [0, 1].map(() => h('input', {type: 'checkbox'}));
  const exactField = field('Exact values', exact, 'Otherwise text that a spreadsheet would run as a formula gets an apostrophe');
  const partialField = field('Leave out damaged rows', partial, 'Otherwise damage stops the download');
  const progress = h('p.muted');
  const visit = new AbortController();
  format.onchange = () => (exactField.hidden = format.value !== 'csv');
  partialField.hidden = !isDamaged;

  async function save() {
    const body = selection.text({format: format.value, exact: !exactField.hidden && exact.checked, allow_damage: partial.checked});
    try {
      const response = await request(`operations/${id}/archive/export`, {method: 'POST', body, signal: visit.signal});
      const [, name] = response.headers.get('Content-Disposition').match(/filename="(.*)"/);
      const blob = await receive(response, bytes => (progress.textContent = `${count(bytes / 1024)} KiB received`));
      saveBlob(blob, name);
      const warning = response.headers.get('Drover-Warning');
      if (warning) dialog(`Saved ${name}`, h('p.note.warn', capital(warning)));
    } catch (error) {
      partialField.hidden &&= error.status < 500;
      throw error;
    } finally {
      progress.textContent = '';
    }
  }
  const content = [h('p', `This saves ${selection.words}.`, table.action !== 'deleted' && ` These rows were ${table.action}, not deleted.`), field('Format', format), exactField, partialField, progress];
  dialog('Download', content, 'Save', save).addEventListener('close', () => visit.abort());
}
