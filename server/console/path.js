// SPDX-License-Identifier: GPL-2.0
// The details of a cell of the matrix, or of a line of the map, and the changes that they offer.
import {call, query, silentHosts} from './api.js';
import {KINDS, changeText, kindOf, stateText} from './cells.js';
import {h, redraw} from './page.js';
import {action, answer, badge, facts, may, named, note, panel, ruleLink, table} from './parts.js';
import {amendDraft} from './review.js';
import {onRestore, store} from './storage.js';
import {fetchSuggestion} from './suggestion.js';
import {VERDICTS, count, number, port, service, some, time} from './words.js';

const MOST_FLOWS = 30;

const mayChange = () => may('policy-edit') && may('policy-suggest');

async function changePath(question, change) {
  let edits;
  await amendDraft(async policy => {
    const {result, missing} = await call('report-path', {...question, policy, change});
    if (silentHosts(missing).length)
      throw new Error('A host does not answer, so the draft is unchanged.');
    ({edits} = result);
    return result.files;
  });
  return `The draft ${edits.join(', and ')}.`;
}

// ---- Denied flows -------------------------------------------------------------------------------

// No flow is ticked at first: among the attempts may be an intruder's.
let ticked = new Set();
onRestore('ticked', stored => (ticked = new Set(stored)));
const keepTicks = () => store('ticked', [...ticked]);

const flowId = row => `${row.from.name} ${row.to.name} ${port(row)}`;

// The log has no single port for a scan, and no address for a flood.
const canBeAllowed = row =>
  (row.dport || !['tcp', 'udp', 'sctp'].includes(row.proto)) &&
  ![row.from.kind, row.to.kind].includes('outside');

function givenFlow(row) {
  const end = ({kind, name}) => (kind === 'name' ? row.address : name);
  return {
    from: end(row.from),
    to: end(row.to),
    host_name: row.to.kind === 'name' ? row.to.name : undefined,
    service: port(row).replace('protocol ', ''),
  };
}

async function allow(rows) {
  let added;
  await amendDraft(async policy => {
    const {files, rules, proof} = await fetchSuggestion({policy, flows: rows.map(givenFlow)});
    if (!proof.holds) throw new Error(`The draft is unchanged.\n${proof.failures.join('\n')}`);
    added = rules.filter(rule => rule.enabled);
    return files;
  });
  ticked.clear();
  keepTicks();
  const texts = added.map(rule => `from ${rule.from} to ${rule.to} service ${rule.service}`);
  return `The draft allows ${texts.join('; ')}. Both ends then pass it, and no assertion breaks.`;
}

function tick(rows, label) {
  const checked = rows.every(row => ticked.has(flowId(row)));
  const onChange = () => {
    for (const row of rows) ticked[checked ? 'delete' : 'add'](flowId(row));
    keepTicks();
    redraw();
  };
  return h('input', {type: 'checkbox', 'aria-label': label, checked, onChange});
}

const flowCell = row => [
  `${row.from.name} → ${row.to.name}`,
  h('div.dim', `${service(row)}, last ${time(row.last)}`),
];

const FLOW_COLUMNS = {
  Flow: flowCell,
  Verdict: row => badge(VERDICTS[row.verdict]),
  '#Flows': row => number(row.flows),
};

function deniedTable(denied) {
  const choosable = mayChange() ? denied.slice(0, MOST_FLOWS).filter(canBeAllowed) : [];
  const chosen = choosable.filter(row => ticked.has(flowId(row)));
  const Flow = row =>
    h('label.flow', choosable.includes(row) && tick([row], flowId(row)), h('div', flowCell(row)));
  return [
    h('h3', 'Denied attempts'),
    table(denied, {...FLOW_COLUMNS, Flow}, {limit: MOST_FLOWS, csv: FLOW_COLUMNS}),
    choosable.length > 0 &&
      h(
        'div.buttons',
        action('primary', 'Allow these', () => allow(chosen), !chosen.length),
        h('label.toggle', tick(choosable, 'All'), 'All'),
      ),
  ];
}

// ---- The panel ----------------------------------------------------------------------------------

function offers({cell, unused, asserted}, question) {
  const offer = (text, change, possible) =>
    action('', text, () => changePath(question, change), !possible);
  return [
    h(
      'div.buttons',
      offer('Close what is unused', 'close-unused', unused),
      offer('Assert closed', 'assert-closed', !asserted && cell.state !== 'open'),
    ),
    unused && h('p.dim', `Without logged use: ${some(unused.split(', '), 8)}.`),
  ];
}

function useOf({flows, used}) {
  if (flows === undefined) return h('span.dim', 'unknown');
  if (!flows) return badge('unused', 'warn');
  return [count(flows, 'flow'), used && h('div.dim', used.join(', '))];
}

const Service = ({name, ports}) => named(name, ports);
const allowedBy = ({rules}) =>
  rules.map(name => h('div', name.includes('/') ? ruleLink(name) : name));
// The flows are those of the service, under whichever rule it had at their time.
const OPEN_COLUMNS = {Service, 'Use in this period': useOf, 'Allowed now by': allowedBy};
const POSSIBLE_COLUMNS = {Service, 'Allowed by': allowedBy};

function flowTable({flows, denied, more_flows: more, traffic_since: since}) {
  return [
    h('h3', denied.length ? 'Other flows' : 'Flows'),
    table(flows, FLOW_COLUMNS, {empty: 'None in this period.', limit: MOST_FLOWS}),
    h(
      'p.dim',
      (more || Math.max(flows.length, denied.length) > MOST_FLOWS) && 'Some flows are not shown. ',
      since && `The flow log begins at ${time(since)}.`,
    ),
  ];
}

function details(path, question) {
  const {cell, denial, rules, senders, receivers} = path;
  const kind = kindOf(cell, denial);
  const [sign] = KINDS[kind];
  const end = (operands, members) => [h('code', operands), h('div.dim', some(members, 6))];
  if (kind === 'empty') return h('p.dim', 'These are the same VM, so there is no path.');
  return [
    h(
      'p.state',
      h('span.sign', {class: kind, 'aria-hidden': 'true'}, sign),
      h('b', stateText(cell, kind)),
      path.asserted && badge('asserted', 'good'),
    ),
    cell.draft && note('warn', `The draft ${changeText(cell.draft)}.`),
    path.doubt && note('warn', cell.state === 'open' && 'More may pass. ', path.doubt),
    facts({From: end(cell.from, senders), To: end(cell.to, receivers)}),
    mayChange() && offers(path, question),
    path.denied.length > 0 && deniedTable(path.denied),
    cell.services.length > 0 && [h('h3', 'Open services'), table(cell.services, OPEN_COLUMNS)],
    cell.possible && [h('h3', 'What else may pass'), table(cell.possible, POSSIBLE_COLUMNS)],
    flowTable(path),
    rules.length > 0 && [
      h('h3', 'Rules'),
      rules.map(({name, text}) => h('p.rule', ruleLink(name), h('code', text))),
    ],
  ];
}

// `question` has the arguments of report-path.
export function pathPanel(title, question, close) {
  const inside = [...question.sources, ...question.destinations].some(
    ({kind}) => kind !== 'outside',
  );
  return panel(
    title,
    close,
    h(
      'div.path',
      inside
        ? answer(query('report-path', question, {pause: 10000}), path => details(path, question))
        : h('p.dim', 'No VM lies on this path, so dfw does not filter it.'),
    ),
  );
}
