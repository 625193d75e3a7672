// SPDX-License-Identifier: GPL-2.0
// The matrix: who can reach whom, under the active policy or under the draft.
import {query} from './api.js';
import {awaiting} from './awaiting.js';
import {board} from './board.js';
import {KINDS, cellsOf} from './cells.js';
import {change, h} from './page.js';
import {choice, enterPanel, field, note, toggle} from './parts.js';
import {pathPanel} from './path.js';
import {draftBar, draftTexts} from './review.js';
import {RANGES, count, number, rangeMs, time} from './words.js';

const PAUSE_MS = 10000;
const USUAL_KINDS = ['closed', 'used', 'unused', 'denied']; // always in the key

const isNotable = ({kind, cell}) => cell.draft || !['closed', 'empty'].includes(kind);

function isOfKind(entry, kind) {
  if (kind === 'changed') return entry.cell.draft;
  return kind === 'tried' ? entry.denial : entry.kind === kind;
}

// A whole name finds only that zone. Commas separate several names.
function zonesNamed(zones, find) {
  return find
    .split(',')
    .map(text => text.trim().toLowerCase())
    .filter(Boolean)
    .flatMap(text => {
      const similar = zones.filter(({name}) => name.toLowerCase().includes(text));
      const equal = similar.filter(({name}) => name.toLowerCase() === text);
      return equal.length ? equal : similar;
    });
}

// Returns the zones that are found, with those that they have a path or an attempt with.
function withPeers(zones, at, found) {
  const meet = (a, b) => a === b || isNotable(at(a.name, b.name)) || isNotable(at(b.name, a.name));
  return zones.filter(zone => found.some(one => meet(one, zone)));
}

let filtered = {};

function visibleZones(report, {find, show}) {
  if (filtered.report === report && filtered.find === find && filtered.show === show)
    return filtered;
  const {at} = cellsOf(report);
  const zones = find ? withPeers(report.zones, at, zonesNamed(report.zones, find)) : report.zones;
  const has = (from, to) => !show || isOfKind(at(from.name, to.name), show);
  filtered = {
    report,
    find,
    show,
    rows: zones.filter(from => zones.some(to => has(from, to))),
    columns: zones.filter(to => zones.some(from => has(from, to))),
  };
  return filtered;
}

// Each entry of the key also filters the matrix.
function key({totals}, show) {
  const entry = (kind, sign, text, look = kind) =>
    (totals[kind] > 0 || USUAL_KINDS.includes(kind) || show === kind) &&
    h(
      'button',
      {
        'aria-pressed': String(show === kind),
        'data-kind': kind,
        title: 'Show only the zones with such cells',
        onClick: () => change({show: show === kind ? null : kind}),
      },
      h('span.sign', {class: look, 'aria-hidden': 'true'}, sign),
      h('b', number(totals[kind])),
      ` ${text}`,
    );
  return h(
    'div.legend',
    {role: 'group', 'aria-label': 'Key'},
    Object.entries(KINDS).map(([kind, [sign, text]]) => sign && entry(kind, sign, text)),
    show === 'tried' && entry('tried', '✕', 'with any attempts', 'denied'),
    entry('changed', '', 'changed by the draft', 'gains'),
  );
}

function tagChoice(report, by) {
  const keys = report?.keys ?? [];
  const usual = report?.sum_by ?? '';
  const pairs = keys.includes('app') ? keys.filter(k => k !== 'app').map(k => `app,${k}`) : [];
  const all = new Set([...keys, ...pairs.slice(0, 4), by || usual, 'vport']);
  const text = name => (name === 'vport' ? 'By VM' : `By tag ${name.replaceAll(',', ' + ')}`);
  return choice(
    'by',
    'Zones',
    [...all].filter(Boolean).map(name => [name, text(name)]),
    usual,
  );
}

function chooseCell([from, to], opener) {
  change({from, to});
  if (opener) enterPanel(opener);
}

function matrix(report, values) {
  const {rows, columns} = visibleZones(report, values);
  const cells = cellsOf(report);
  if (!report.nr_vms) return h('p.empty', 'There are no VMs yet.');
  return [
    key(cells, values.show),
    rows.length
      ? board({
          rows,
          columns,
          at: cells.at,
          chosen: [values.from, values.to],
          choose: chooseCell,
          chooseZone: name => change({find: values.find === name ? null : name}),
        })
      : h('p.empty', 'No matching zones.'),
  ];
}

function scope({zones, nr_vms: vms, since, traffic_since: logged}) {
  return h(
    'span.dim.last',
    `${count(zones.length, 'zone')}, ${count(vms, 'VM')}`,
    logged > since && `; traffic since ${time(logged)}`,
  );
}

const memberOf = ({kind, name}) => ({kind, name});

let previous = null; // stays in sight, dimmed, while another draft is proved

export function matrixView(values) {
  const policy = draftTexts();
  const question = {
    policy: values.active ? null : policy,
    sum_by: values.by,
    ago_ms: rangeMs(values.last ?? '30d'),
  };
  const asked = query('report', {...question, brief: true}, {pause: PAUSE_MS});
  if (!asked.loading) previous = asked.result;
  const report = previous;
  const end = name => report?.zones.filter(zone => zone.name === name).map(memberOf) ?? [];
  const [from, to] = [end(values.from), end(values.to)];
  const periods = Object.entries(RANGES).map(([value, [text]]) => [value, `Last ${text}`]);
  const close = () => change({from: null, to: null});
  return [
    h(
      'div.matrix',
      {class: asked.loading && 'stale'},
      draftBar(),
      h(
        'div.toolbar',
        field('find', 'Zone', {instant: true, hint: 'with its peers'}),
        tagChoice(report, values.by),
        choice('last', 'Period', periods, '30d'),
        policy && toggle('active', 'Without the draft'),
        asked.loading ? h('span.dim.last.loading', 'Proving…') : report && scope(report),
      ),
      !report && asked.error && note('bad', asked.error.message),
      report && matrix(report, values),
    ),
    from.length && to.length
      ? pathPanel(
          `${values.from} → ${values.to}`,
          {...question, sources: from, destinations: to},
          close,
        )
      : report && awaiting(report),
  ];
}
