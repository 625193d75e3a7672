// SPDX-License-Identifier: GPL-2.0
// Rows of the memory of flows, as a table.
import {query} from './api.js';
import {change, h} from './page.js';
import {answer, badge, choice, field, named, note, range, ruleLink, table} from './parts.js';
import {bytes, count, number, port, rangeMs, time} from './words.js';

export const VERDICTS = {allowed: 'allowed', denied: 'dropped', monitored: 'would drop'};

export const PAST_COLUMNS = {
  From: row => h('b', row.from.name),
  To: row => h('b', row.to.name),
  Service: row => named(row.service, port(row).replace('protocol ', '')),
  '#Flows': row => number(row.flows),
  Last: row => time(row.last),
};

// A filter in the address is a tag, an address or prefix, or else a name.
export const endFilter = text => (!text ? {} : text.includes('=') ? {tag: text}
  : /^[\d.]+(\/\d+)?$|:/.test(text) ? {addr: text} : {ends: [text]});

export const shortfalls = ({notes}) => (notes ?? []).slice(0, 3).map(text => note('warn', text));

const historyTable = question => answer(query('flow-history', {...question, limit: 100}),
  history => [shortfalls(history), table(history.rows, {
    Verdict: row => badge(VERDICTS[row.verdict]),
    ...PAST_COLUMNS,
    Rules: row => row.rules.map(name => [ruleLink(name), ' ']),
    '#Bytes': row => bytes(row.bytes),
  }, {empty: 'No traffic in this range of time matches.', open: row => change({trace: 1,
    trace_from: row.from.name, trace_to: row.to.name, trace_service: port(row),
    trace_network: row.network})}),
  history.more > 0 && h('p.dim', `A filter finds the other ${count(history.more, 'row')}.`)]);

export const verdictChoice = () => choice('verdict', 'Verdict',
  [['', 'All traffic'], ['allowed', 'Allowed'], ['denied', 'Dropped']]);

export const historyTab = ({addr, tag, port: number, verdict, last}) => [
  h('div.toolbar', {role: 'search'}, field('addr', 'Either end'),
    field('tag', 'Tag'), field('port', 'Port'), verdictChoice(), range()),
  historyTable({tag, ...endFilter(addr), port: number && (Number(number) || number), verdict,
    ago_ms: rangeMs(last)})];
