// SPDX-License-Identifier: GPL-2.0
// VMs, hosts, and the audit log.
import {act, call, query} from './api.js';
import {change, h, redraw} from './page.js';
import {action, answer, badge, facts, field, heading, isEditor, may, more, most, named, note, panel,
  prose, table, to, toggle} from './parts.js';
import {duration, number, some, time} from './words.js';

const QUARANTINE = 'dfw-quarantine'; // the tag of a VM in quarantine

// ---- VMs ----------------------------------------------------------------------------------------

const stateOf = vport => badge(vport.state);
const addresses = vport => [vport.ips, vport.shared_ips, vport.learned_ips].flat().filter(Boolean);
const tagsOf = vport => Object.entries(vport.tags ?? {}).filter(([key]) => key !== QUARANTINE);
let newTag = '';

function tagEditor(vport) {
  const set = async (key, value) => {
    await call('vport-set', {name: vport.name, tag_changes: {[key]: value}});
    newTag = '';
    return `The tags of ${vport.name} have changed.`;
  };
  const [, key, value] = newTag.trim().match(/^([^=]+)=(.*)/) ?? [];
  const add = () => set(key, value);
  const type = event => {
    newTag = event.target.value;
    redraw();
  };
  return [h('h3', 'Tags'),
    h('p', tagsOf(vport).map(([name, text]) => h('span.tag', `${name}=${text}`, may('vport-set') &&
      action('quiet', '✕', () => confirm(`Remove the tag ${name} from ${vport.name}? Its rules ` +
        'may change.') && set(name, null))))),
    may('vport-set') && h('div.toolbar',
      h('input', {name: 'tag', placeholder: 'key=value', 'aria-label': 'New tag', value: newTag,
        onInput: type, onKeyDown: event => event.key === 'Enter' && key && act(add)}),
      action('', 'Set the tag', add, !key))];
}

function quarantine({name, tags}) {
  const run = (operation, text) => async () => {
    await call(operation, {name});
    return text;
  };
  const begin = run('quarantine', `${name} is in quarantine.`);
  return may('quarantine') && [h('h3', 'Quarantine'),
    h('p.dim', 'A VM in quarantine is cut off at once, and keeps running.'),
    QUARANTINE in (tags ?? {})
      ? action('', 'End the quarantine', run('unquarantine', `${name} is out of quarantine.`),
        !may('unquarantine'))
      : action('danger', 'Quarantine', () => confirm(`Cut ${name} off the network?`) && begin())];
}

const vmPanel = name => panel(name, () => change({vm: null}),
  answer(query('vport-show', {vport: name}), vport => [
    facts({State: stateOf(vport), Problem: vport.open ?? vport.held_why ?? vport.conflict_text,
      Host: vport.host, Device: vport.dev, Addresses: addresses(vport).join(', '),
      MAC: vport.macs?.join(', '), Networks: vport.networks?.join(', '), Profile: vport.profile,
      Flows: vport.max_flows && `${number(vport.flows)} of at most ${number(vport.max_flows)}`}),
    h('p.links', to({view: 'flows', addr: name}, 'Flows'), to({view: 'drops', addr: name}, 'Drops'),
      to({view: 'audit', find: name}, 'Changes')),
    tagEditor(vport), quarantine(vport)]));

export function vmsView(values) {
  const first = isEditor() ? null : most(); // it would count the others' vports
  const list = vports => [table(vports.slice(0, most()), {
    VM: vport => h('b', vport.name),
    State: vport => [stateOf(vport), vport.lost && [' ', badge('host dead', 'bad')]],
    Host: vport => vport.host,
    Addresses: vport => some(addresses(vport), 2),
    Tags: vport => tagsOf(vport).map(([key, value]) => h('span.tag', `${key}=${value}`)),
  }, {empty: 'No VM matches.', open: vport => change({vm: vport.name}),
    chosen: vport => vport.name === values.vm}),
  more(vports.length, 'first by name')];
  return [h('div.content', heading('VMs'),
    h('div.toolbar', field('find', 'Search', {hint: 'name, address, app=web'}),
      field('host', 'Host')),
    answer(query('vport-list', {match: values.find, on: values.host, most: first}), list)),
  values.vm && vmPanel(values.vm)];
}

// ---- Hosts --------------------------------------------------------------------------------------

// The problems of all hosts and their kernels. A status lacks the warnings of other hosts.
export const checkUp = () => query('doctor', {no_drift: true}, {late: true, pause: 10000});

const problem = ({severity, host, subject, text, advice}) =>
  note(severity === 'error' ? 'bad' : 'warn',
    h('b', subject && `${subject} on `, host ? `host ${host}` : 'dfw'), ': ', prose(text), h('br'),
    h('span.dim', prose(advice)));

function healthList({loading, error, missing, result}, status) {
  const problems = result ?? status.problems;
  return [problems.slice(0, most()).map(problem), more(problems.length, 'first problems'),
    loading ? h('p.dim.loading', 'The other hosts are being asked…')
      : error ? note('bad', error.message)
        : !problems.length && !missing?.length && note('good', 'dfw knows of no problem.')];
}

const hostTable = ({hosts}) => table(hosts, {
  Host: host => [to({view: 'vms', host: host.host}, h('b', host.host)), ' ',
    h('span.dim', host.address)],
  State: host => [badge(host.state), host.error && h('div.remark.bad', host.error)],
  Role: host => [host.certificate?.operator && 'operator', host.writer && 'writes the policy']
    .filter(Boolean).join(', '),
  Generation: host => [host.active, ' ', host.behind > 0 && badge(`${host.behind} behind`, 'warn')],
  Version: host => host.version,
  '#Up for': host => host.uptime_ms && duration(host.uptime_ms),
});

const STEPS = {'migrate-begin': 'prepared', 'migrate-prepare': 'prepared',
  'migrate-start': 'handed over', 'migrate-activate': 'arrived', 'migrate-rollback': 'rolled back'};

const outcomeOf = entry => [badge(entry.outcome), entry.error && h('div.remark.bad', entry.error)];

const moveTable = entries => table(entries.toReversed(), {
  Time: entry => time(entry.time),
  VM: ({arguments: values}) => to({view: 'vms', vm: values?.vport}, values?.vport),
  Step: entry => STEPS[entry.operation] ?? entry.operation,
  Host: entry => [entry.host, entry.arguments?.to && ` → ${entry.arguments.to}`],
  Outcome: outcomeOf,
}, {empty: 'No live migration is in the audit log.'});

// Both questions go out at once. Outside a cluster the second one fails, and is not asked again.
export function hostsView(values, known) {
  const cluster = (!known || known.cluster) && query('cluster-status');
  return h('div.content', heading('Hosts'),
    answer(query('status'), status => [
      status.cluster ? answer(cluster, hostTable)
        : facts({Cluster: 'This host is in none.', Version: status.version,
          Vports: number(status.vports), 'Up for': duration(status.uptime_ms)}),
      h('h2', 'Health'), healthList(checkUp(), status)]),
    may('audit') && [h('h2', 'Live migrations'),
      answer(query('audit', {operation: 'migrate', last: 20}), moveTable)]);
}

// ---- The audit log ------------------------------------------------------------------------------

const LONG_VALUE = 160; // a longer one is folded

const argumentsOf = entry => Object.entries(entry.arguments ?? {}).map(([key, value]) => {
  const name = h('span.dim', key), text = typeof value === 'string' ? value : JSON.stringify(value);
  return text.length <= LONG_VALUE ? [name, ' ', text, ' ']
    : h('details', h('summary', name, ` ${text.slice(0, 70)}…`), text);
});

export const auditView = values => h('div.content', heading('Audit log'),
  h('div.toolbar', field('find', 'Search'), !isEditor() && field('user', 'User'),
    field('operation', 'Operation'), toggle('failed', 'Only refused or failed')),
  answer(query('audit', {last: most(), match: values.find, who: values.user,
    operation: values.operation, failed: values.failed && true}), entries =>
    [table(entries.toReversed(), {
      Time: entry => time(entry.time),
      User: entry => entry.who ?? 'dfw',
      Operation: entry => named(entry.operation, entry.host && `on ${entry.host}`),
      Arguments: entry => h('span.long', argumentsOf(entry)),
      Outcome: outcomeOf,
    }, {empty: 'No entry matches.'}), more(entries.length, 'newest')]));
