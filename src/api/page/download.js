// SPDX-License-Identifier: Apache-2.0
// Saves an export. It is fetched, because only then can the token travel in a header, and it becomes
// a file only when it has arrived whole. Browsers keep a large blob on disk.
import {request} from './api.js';
import {dialog, field, h, saveBlob} from './dom.js';
import {capital, count} from './format.js';
import {STORES} from './stores.js';

const FORMATS = {csv: 'CSV', jsonl: 'JSON Lines', parquet: 'Parquet', sql: 'SQL', bson: 'BSON, for mongorestore'};
const FOR_ALL = ['csv', 'jsonl', 'parquet'];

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
  const content = [h('p', `This saves ${selection.words}.`), field('Format', format), exactField, partialField, progress];
  dialog('Download', content, 'Save', save).addEventListener('close', () => visit.abort());
}
