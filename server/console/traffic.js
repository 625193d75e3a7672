// SPDX-License-Identifier: GPL-2.0
// Active flows and rows of the flow log, for the tables of several views.
import {query} from './api.js';
import {chart} from './chart.js';
import {address, change, h} from './page.js';
import {
  answer,
  badge,
  choice,
  field,
  isEditor,
  more,
  most,
  named,
  note,
  range,
  restOf,
  ruleLink,
  table,
} from './parts.js';
import {VERDICTS, bytes, number, port, some, time, timeRange} from './words.js';

const FILTERS = {
  from: 'From',
  to: 'To',
  addr: 'Either end',
  tag: 'Tag',
  service: 'Service',
  rule: 'Rule',
};

export const filters = () =>
  Object.fromEntries(Object.keys(FILTERS).map(name => [name, address()[name]]));
export const filterBar = (...controls) =>
  h(
    'div.toolbar',
    {role: 'search'},
    Object.entries(FILTERS).map(
      ([name, label]) => !(name === 'tag' && isEditor()) && field(name, label),
    ),
    controls,
  );

// A host name is only a resolver's claim, so its address is shown beside it.
const end = ({kind, name}, {address}) =>
  h('span', h('b', name), kind === 'name' && address && h('span.dim', ` ${address}`));

export const PAST_COLUMNS = {
  From: row => end(row.from, row),
  To: row => end(row.to, row),
  Service: row => named(row.service, port(row).replace('protocol ', '')),
  '#Flows': row => number(row.flows),
  Last: row => time(row.last),
};

// Both vports of a connection report it. It is listed once, with a drop at either end.
export function connections(flows) {
  const found = new Map();
  for (const flow of flows) {
    const key = [flow.network, flow.proto, flow.src, flow.sport, flow.dst, flow.dport].join();
    if (!found.has(key) || flow.would_drop) found.set(key, flow);
  }
  return [...found.values()];
}

// A single name may be that of any card. The server reads all else, as an address or a selector.
export function endFilter(text) {
  if (!text) return {};
  if (/^[\d.]+(\/\d+)?$|^[\da-f]*:[\da-f:./]*$/i.test(text)) return {addr: text};
  if (!/[=,*?[]/.test(text)) return {ends: [text]};
  return isEditor() ? {addr: text} : {tag: text};
}

const GAPS = {
  away: 'dfwd was not running',
  off: 'logging is off',
  silent: 'there is no answer',
  removed: 'records were lost on removal from the cluster',
  damaged: 'the log file was damaged',
  folded: 'some flows were aggregated',
};

// Says where the flow log lacks something, other than by its youth. An editor gets no notes.
export function historyGaps({complete, more: left, hosts = [], notes = []}) {
  const gaps = hosts.flatMap(({host, gaps: own}) => own.map(gap => ({...gap, host})));
  const kinds = Map.groupBy(
    gaps.filter(gap => gap.reason !== 'young'),
    gap => GAPS[gap.reason] ?? 'some flows were not recorded',
  );
  const where = list =>
    list[0].host ? ` on host ${some([...new Set(list.map(gap => gap.host))], 3)}` : '';
  const when = ([{since, until}, second]) =>
    since && until && !second ? ` from ${time(since)} to ${time(until)}` : '';
  const text = [...kinds].map(([what, list]) => what + where(list) + when(list)).join('; ');
  if (!text)
    return (
      !complete &&
      !left &&
      !gaps.length &&
      note('warn', 'Part of the flow log is missing. ', notes[0])
    );
  return !notes.length
    ? note('warn', `The flow log has gaps: ${text}.`)
    : h(
        'details.note.warn',
        h('summary', `The flow log has gaps: ${text}.`),
        notes.slice(0, 10).map(line => h('div', line)),
      );
}

// The start of the flow log, if the question reaches further back.
export const historyStart = ({since, hosts = []}) =>
  since &&
  hosts.some(({gaps}) => gaps.some(gap => gap.reason === 'young')) &&
  `The flow log begins at ${time(since)}.`;

const historyTable = question =>
  answer(query('flow-history', {...question, limit: most()}), (history, asked) => [
    historyGaps(history),
    table(
      history.rows,
      {
        Verdict: row => badge(VERDICTS[row.verdict]),
        ...PAST_COLUMNS,
        First: row => time(row.first),
        Rules: row => row.rules.map(name => h('div', ruleLink(name))),
        '#Bytes': row => bytes(row.bytes),
      },
      {
        empty: 'No matching traffic in this time range.',
        rest: restOf(asked, 'limit'),
        open: row =>
          change({
            trace: 1,
            trace_from: row.from.name,
            trace_to: row.to.name,
            trace_service: port(row),
            trace_network: row.network,
          }),
      },
    ),
    more(history.rows.length, 'busiest'),
    h('p.dim', historyStart(history)),
  ]);

export const verdictChoice = () =>
  choice('verdict', 'Verdict', [
    ['', 'All traffic'],
    ['allowed', 'Allowed'],
    ['denied', 'Dropped'],
  ]);

export function historyTab({addr, port: number, verdict, ...values}) {
  const {ends} = endFilter(addr);
  const filter = {
    ...filters(),
    ...(ends && {addr: null, ends}),
    port: number && (Number(number) || number),
    verdict,
  };
  return [
    filterBar(field('port', 'Port'), verdictChoice(), range()),
    chart('New flows', filter),
    historyTable({...filter, ...timeRange(values)}),
  ];
}
