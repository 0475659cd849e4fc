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
