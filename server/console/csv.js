// SPDX-License-Identifier: GPL-2.0
// Saves a table as CSV (RFC 4180).
import {address, save} from './page.js';
import {inFull} from './words.js';

// Returns the text of a cell's elements, without that of its controls.
function textOf(node) {
  if (Array.isArray(node)) return node.map(textOf).join('');
  if (!node?.props) return node || node === 0 ? String(node) : '';
  const {children, class: kind, 'aria-checked': checked} = node.props;
  if (node.type === 'button' && kind !== 'name') return checked ?? '';
  const isLine = kind === 'tag' || ['div', 'p', 'ins', 'del'].includes(node.type);
  return isLine ? `\n${textOf(children)}\n` : textOf(children);
}

// A spreadsheet would run a formula, even in quotes. One that splits at semicolons or tabs also
// begins a cell after these, and after a line break.
function csvField(cell) {
  const text = textOf(cell)
    .trim()
    .replace(/\s*\n\s*/g, ', ');
  return `"${text.replace(/(^|[;\t\r])(?=[\s"]*[=+\-@])/g, "$1'").replaceAll('"', '""')}"`;
}

// columns: [{name, cell: row => elements}]
export function saveCsv(rows, columns) {
  const lines = inFull(() => [
    columns.map(({name}) => name),
    ...rows.map(row => columns.map(({cell}) => cell(row))),
  ]).map(cells => `${cells.map(csvField).join()}\r\n`);
  // Excel needs the byte order mark to read UTF-8.
  const blob = new Blob(['\ufeff', ...lines], {type: 'text/csv'});
  save(blob, `dfw-${address().tab ?? address().view}.csv`);
}
