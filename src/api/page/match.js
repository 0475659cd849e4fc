// SPDX-License-Identifier: Apache-2.0
// Splits what is typed in a search box into words, as a shell does. The daemon reads the words.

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
