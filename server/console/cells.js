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

// Returns {at(from, to), totals} for the zones' names. at() gives {cell, denial, kind}. A row's
// cell without `to` stands for all that the row does not list.
export function cellsOf(report) {
  if (indexes.has(report)) return indexes.get(report);
  const rows = new Map(report.zones.map(({name}) => [name, new Map()]));
  for (const cell of report.cells) rows.get(cell.from).set(cell.to, {cell, kind: kindOf(cell)});
  for (const denial of report.denials) {
    const entry = rows.get(denial.from).get(denial.to);
    Object.assign(entry, {denial, kind: kindOf(entry.cell, denial)});
  }
  const totals = {};
  for (const row of rows.values())
    for (const [to, {kind, cell, denial}] of row) {
      const nr = to === null ? rows.size - row.size + 1 : 1;
      totals[kind] = (totals[kind] ?? 0) + nr;
      if (denial) totals.tried = (totals.tried ?? 0) + 1;
      if (cell.draft) totals.changed = (totals.changed ?? 0) + nr;
    }
  const at = (from, to) => rows.get(from).get(to) ?? rows.get(from).get(null);
  indexes.set(report, {at, totals});
  return indexes.get(report);
}
