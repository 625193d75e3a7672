// SPDX-License-Identifier: GPL-2.0
// The cells of a report as signs and words. The server has proved each; this only looks them up.
import {count, some} from './words.js';

// The sign and the meaning of each kind of cell. No two differ only in colour.
export const KINDS = {
  closed: ['·', 'proven closed'],
  used: ['●', 'open and used'],
  partly: ['◐', 'open, partly used'],
  unused: ['○', 'open and unused'],
  open: ['+', 'open, use unknown'],
  denied: ['✕', 'with denied attempts'],
  mixed: ['⊗', 'open, with denied attempts'],
  monitored: ['!', 'would be denied'],
  unproven: ['?', 'unproven'],
  empty: ['', 'no path'],
};

const nameOf = ({name, ports}) => name ?? ports;

export function kindOf({state, services}, denial) {
  if (denial?.monitored) return 'monitored';
  if (denial) return state === 'open' ? 'mixed' : 'denied';
  if (state !== 'open') return state;
  const used = new Set(services.filter(({flows}) => flows > 0).map(nameOf));
  const isWide = ({ports}) => ports.startsWith('any');
  const unused = services.some(one => isWide(one) || (one.flows === 0 && !used.has(nameOf(one))));
  if (used.size) return unused ? 'partly' : 'used';
  return services.every(({flows}) => flows === 0) ? 'unused' : 'open';
}

export const serviceNames = ({services}) => [...new Set(services.map(nameOf))];

export const changeText = ({was, opens, closes}) =>
  [opens && `opens ${opens}`, closes && `closes ${closes}`].filter(Boolean).join(', and ') ||
  `changes it from ${was}`;

export const stateText = (cell, kind) =>
  kind === 'denied' ? `${KINDS[cell.state][1]}, ${KINDS.denied[1]}` : KINDS[kind][1];

export function cellText({cell, denial, kind}) {
  return [
    stateText(cell, kind),
    some(serviceNames(cell), 4),
    cell.state === 'open' && cell.doubt && 'maybe more',
    denial && `${count(denial.attempts, 'attempt')} at ${some(denial.services, 3)}`,
    cell.draft && `the draft ${changeText(cell.draft)}`,
  ]
    .filter(Boolean)
    .join('; ');
}

const indexes = new WeakMap();

// Returns a Map of each row's entries by their column. The entry for `null` is for all others.
function rowsOf({cells, denials}) {
  const rows = new Map();
  for (const cell of cells) {
    if (!rows.has(cell.from)) rows.set(cell.from, new Map());
    rows.get(cell.from).set(cell.to, {cell, kind: kindOf(cell)});
  }
  for (const denial of denials) {
    const entry = rows.get(denial.from).get(denial.to);
    Object.assign(entry, {denial, kind: kindOf(entry.cell, denial)});
  }
  return rows;
}

export function isOfKind(entry, kind) {
  if (kind === 'changed') return Boolean(entry.cell.draft);
  return kind === 'tried' ? Boolean(entry.denial) : entry.kind === kind;
}

// Returns functions of a report's cells, which take the zones' names. at(from, to) gives {cell,
// denial, kind}. having(test) gives the `rows` and `columns` that have such a cell, and the `total`
// of these cells, at a cost that depends only on the listed cells.
export function cellsOf(report) {
  if (indexes.has(report)) return indexes.get(report);
  const rows = rowsOf(report);
  const names = report.zones.map(({name}) => name);
  const usual = (row, to) => {
    const rest = rows.get(row).get(null);
    return rest?.cell.like ? at(rest.cell.like, to) : rest;
  };
  const at = (from, to) => rows.get(from).get(to) ?? usual(from, to);
  function having(test) {
    const found = {rows: new Set(), columns: new Set(), total: 0};
    const inColumn = new Map(names.map(name => [name, 0]));
    const add = (to, nr) => inColumn.set(to, inColumn.get(to) + nr);
    // Zones with the same shared row, or with equal answers for their rest, are counted together.
    const patternOf = name => {
      const rest = rows.get(name).get(null);
      return rest?.cell.like ?? Boolean(rest && test(rest));
    };
    for (const [pattern, zones] of Map.groupBy(names, patternOf)) {
      const holds = to => (typeof pattern === 'string' ? test(at(pattern, to)) : pattern);
      const columns = names.filter(holds);
      for (const to of columns) add(to, zones.length);
      for (const from of zones) {
        let nr = columns.length;
        for (const [to, entry] of rows.get(from)) {
          const more = to === null ? 0 : Number(test(entry)) - Number(holds(to));
          if (more) add(to, more);
          nr += more;
        }
        if (nr) found.rows.add(from);
        found.total += nr;
      }
    }
    for (const [to, nr] of inColumn) if (nr) found.columns.add(to);
    return found;
  }
  const totals = Object.fromEntries(
    [...Object.keys(KINDS), 'tried', 'changed'].map(kind => [
      kind,
      having(entry => isOfKind(entry, kind)).total,
    ]),
  );
  indexes.set(report, {at, having, totals});
  return indexes.get(report);
}
