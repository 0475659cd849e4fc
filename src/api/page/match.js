// SPDX-License-Identifier: Apache-2.0
// Splits what is typed in a search box into words, as a shell does, and finds the cells that a search has matched.

const PIECE = /'([^']*)'|"((?:[^"\\]|\\[^])*)"|\\([^])|(['"])/g;
const WORD = /(?:'[^']*'|"(?:[^"\\]|\\[^])*"|\\[^]|\S)+/g;

function unquote(piece, single, double, escaped, unclosed) {
  if (unclosed) throw new Error(`The quote ${unclosed} is not closed. Write a value with quotes or spaces like name="Ann O'Neil".`);
  return single ?? escaped ?? double.replace(/\\(["\\$`])/g, '$1');
}

/** The words for "match" in a request; none for an empty text. Throws if a quote is not closed. */
export const matchWords = text => (text.match(WORD) ?? []).map(word => word.replace(PIECE, unquote));

/** What --filter takes: {match} for COLUMN=VALUE words, {filter} for the text of JSON, or {} for nothing. */
export function readCondition(text) {
  if (!text.trimStart().startsWith('{')) return text === '' ? {} : {match: matchWords(text)};
  try {
    JSON.parse(text);
  } catch {
    throw new Error('The filter is not valid JSON. Write it like {"status": "closed", "id": {"lt": 100}}.');
  }
  return {filter: text};
}

/** The columns that a result of readCondition names. */
export const namedColumns = ({match = [], filter = '{}'}) => [...match.map(word => word.split('=')[0]), ...Object.keys(JSON.parse(filter))];

const JSON_SCALAR = /"(?:[^"\\]|\\.)*"|-?\d[\d.]*/g;

/** Where a cell holds `value`: as all of its text, or as a string or number in its JSON. Otherwise undefined. */
function placeOf(value, text) {
  const wanted = value.toLowerCase();
  if (text?.toLowerCase() === wanted) return 0;
  if (!/^\s*[[{"]/.test(text)) return undefined;
  const forms = [wanted, JSON.stringify(wanted)];
  return text.matchAll(JSON_SCALAR).find(([scalar]) => forms.includes(scalar.toLowerCase()))?.index;
}

/** Maps the name of each matching column to where the match starts in its text. The search named `columns`, or gave a bare `value`. */
export function hitsOf(row, {columns = [], value}) {
  const places = row.columns.map(({name}, i) => [name, columns.includes(name) ? 0 : value && placeOf(value, row.cells[i])]);
  return new Map(places.filter(([, place]) => place !== undefined));
}
