// SPDX-License-Identifier: GPL-2.0
// The hosts, their health, and live migrations.
import {query} from './api.js';
import {outcomeOf} from './audit.js';
import {h} from './page.js';
import {
  answer,
  badge,
  facts,
  heading,
  may,
  more,
  most,
  note,
  prose,
  restOf,
  table,
  to,
} from './parts.js';
import {duration, number, time} from './words.js';

// The problems of all hosts and their kernels. A status lacks the warnings of other hosts.
export const checkUp = () => query('doctor', {no_drift: true}, {late: true, pause: 10000});

// The check-up tests the assertions, which is too costly for each refresh.
export const hostStatus = options => query('status', {skip_assertions: true}, options);

// Shows the same problem of several vports or devices of a host.
function problem(alike) {
  const [{severity, host, text, advice}] = alike;
  const subject = alike
    .map(one => one.subject)
    .filter(Boolean)
    .join(', ');
  return note(
    severity === 'error' ? 'bad' : 'warn',
    h('b', subject && `${subject} on `, host ? `host ${host}` : 'dfw'),
    ': ',
    prose(text),
    h('br'),
    h('span.dim', prose(advice)),
  );
}

function healthList({loading, error, missing, result, at}, status) {
  const kindOf = ({host, name, text}) => `${host} ${name} ${text}`;
  const problems = [...Map.groupBy(result ?? status.problems, kindOf).values()];
  return [
    problems.slice(0, most()).map(problem),
    more(problems.length, 'first problems'),
    loading
      ? h('p.dim.loading', 'Checking the other hosts…')
      : error
        ? note('bad', error.message)
        : !problems.length && !missing?.length && note('good', 'No problems found.'),
    at && h('p.dim', `Checked at ${time(performance.timeOrigin + at)}.`),
  ];
}

const hostTable = ({hosts}) =>
  table(hosts, {
    Host: host => [
      to({view: 'vms', host: host.host}, h('b', host.host)),
      ' ',
      h('span.dim', host.address),
    ],
    State: host => [badge(host.state), host.error && h('div.remark.bad', host.error)],
    Role: host =>
      [host.certificate?.operator && 'operator host', host.writer && 'policy writer']
        .filter(Boolean)
        .join(', '),
    Generation: host => [
      host.active,
      ' ',
      host.behind > 0 && badge(`${host.behind} behind`, 'warn'),
    ],
    Version: host => host.version,
    '#Uptime': host => host.uptime_ms && duration(host.uptime_ms),
  });

const STEPS = {
  'migrate-begin': 'prepared',
  'migrate-prepare': 'prepared',
  'migrate-start': 'handed over',
  'migrate-activate': 'arrived',
  'migrate-rollback': 'rolled back',
};

function moveTable(entries, asked) {
  const select = [...new Set(entries.map(entry => entry.arguments?.vport).filter(Boolean))];
  const vports = select.length ? (query('vport-list', {select}).result ?? []) : [];
  const vportOf = entry => vports.find(({name}) => name === entry.arguments?.vport);
  const placeOf = entry =>
    vportOf(entry) && [vportOf(entry).host, ' ', badge(vportOf(entry).state)];
  // An arrival is in the audit log only if a command has announced it.
  const stepOf = entry => {
    const {name, host = entry.host, state} = vportOf(entry) ?? {};
    const isLast = entry === entries.findLast(one => one.arguments?.vport === name);
    const hasArrived = isLast && host !== entry.host && state !== 'moving';
    if (entry.operation === 'migrate-start' && hasArrived) return 'handed over, and arrived';
    return STEPS[entry.operation] ?? entry.operation;
  };
  return table(
    entries.toReversed(),
    {
      Time: entry => time(entry.time),
      VM: ({arguments: values}) => to({view: 'vms', vm: values?.vport}, values?.vport),
      Step: stepOf,
      Host: entry => [entry.host, entry.arguments?.to && ` → ${entry.arguments.to}`],
      Outcome: outcomeOf,
      'Now on': placeOf,
    },
    {
      empty: 'No live migrations in the audit log.',
      rest: restOf(asked, 'last', rows => rows.toReversed()),
    },
  );
}

// Both questions go out at once. Outside a cluster the second one fails, and is not asked again.
export function hostsView(_values, known) {
  const cluster = (!known || known.cluster) && query('cluster-status');
  return h(
    'div.content',
    heading('Hosts'),
    answer(hostStatus(), status => [
      status.cluster
        ? answer(cluster, hostTable)
        : facts({
            Cluster: 'None (standalone host)',
            Version: status.version,
            Vports: number(status.vports),
            Uptime: duration(status.uptime_ms),
          }),
      h('h2', 'Health'),
      healthList(checkUp(), status),
    ]),
    may('audit') && [
      h('h2', 'Live migrations'),
      answer(query('audit', {operation: 'migrate', last: 20}), moveTable),
    ],
  );
}
