// SPDX-License-Identifier: GPL-2.0
// The audit log, with one row for each action. A row's details list the log entries of all hosts.
import {query} from './api.js';
import {storedDiff} from './lines.js';
import {change, h} from './page.js';
import {
  answer,
  badge,
  dateFields,
  facts,
  field,
  heading,
  isEditor,
  more,
  most,
  panel,
  restOf,
  table,
  toggle,
} from './parts.js';
import {inOwnWords} from './refusals.js';
import {dateRange, duration, full, settingName, some, time, userName} from './words.js';

const INLINE_DIFFS = 5; // the newest policy changes show their diff in the table

function asText(value) {
  if (Array.isArray(value)) return value.map(asText).join(', ');
  if (value === null || typeof value !== 'object') return String(value ?? '(none)');
  return Object.entries(value)
    .map(([key, inner]) => `${key}=${asText(inner)}`)
    .join(', ');
}

const idOf = entry => `${entry.time} ${entry.host ?? ''}`.trim();

export const outcomeOf = entry => [
  badge(entry.outcome),
  entry.error && h('div.remark.bad', inOwnWords(entry.error)),
];

const VERBS = {add: 'add', set: 'change', del: 'delete'};
// Arguments that the row shows elsewhere, or that matter only between the hosts.
const UNSHOWN =
  /^(name|vms?|more|selected|nic|batch|without_host|keeps_reason|wait_ms|etag|base|dry_run|force)$/;
const LABELS = {
  tag_changes: 'tags',
  confirm: 'seconds to confirm',
  confirms: 'keep enforcing',
};
const TITLES = new Map(
  Object.entries({
    'policy-apply': 'Apply policy',
    'policy-waive': 'Waive checks',
    'policy-revert': 'Roll back unconfirmed policy',
    'policy-confirm': 'Confirm policy',
    'policy-rollback': 'Roll back policy',
    'policy-stage': 'Stage policy',
    'stage-abort': 'Abort staging',
    'stage-promote': 'Apply staged policy',
    'stage-discard': 'Discard staged policy',
    'vport-add': 'Add vport',
    'vport-apply': 'Apply a list of vports',
    'apply-here': 'Apply a list of vports',
    'vport-grant': 'Grant addresses',
    'vport-remove': 'Delete vport of a lost host',
    'vm-set': 'Change VM',
    'vm-set-here': 'Change VM',
    'vm-undo': 'Undo an incomplete change of VMs',
    'policy-edit': 'Apply policy',
    'follower-write': "Update a platform's rules",
    'machine-write': 'Change machines outside',
    'machine-publish': 'Change machines outside',
    'host-flow-kill': 'End flows',
    'flow-kill': 'End flows',
    'host-capture': 'Capture packets',
    'migrate-prepare': 'Prepare a live migration',
    'migrate-start': 'Start a live migration',
    'migrate-activate': 'Complete a live migration',
    'migrate-rollback': 'Cancel a live migration',
    'cluster-reload': "Reload the cluster's settings",
    'cluster-log-append': 'Record a decision of the cluster',
    'cluster-maintenance': 'Begin or end the maintenance of a host',
    'cluster-takeover': 'Take over as the writer of the policy',
    'cluster-leave': 'Leave the cluster',
    'recovery-force': 'Stop waiting for the other hosts',
    'follower-forget': "Delete a platform's rules",
    'machine-apply': 'Change machines outside',
    'bridge-guard': 'Guard a bridge',
    'bridge-open': 'Stop guarding a bridge',
    'routed-guard': 'Guard routed devices',
    'routed-open': 'Stop guarding routed devices',
    'guards-follow': "Guard a platform's devices",
    'stage-prepare': 'Stage policy',
    'token-resume': 'Resume tokens',
    'dfwd-exit': 'Stop dfwd',
    shutdown: 'Stop dfwd',
    'vport-set': 'Change VM',
    'vport-confirm': 'Keep enforcing',
    'vm-settle': 'Settle who a VM is',
    'vm-forget': 'Forget VM',
    'vport-del': 'Delete vport',
    'group-add': 'Add to group',
    'group-del': 'Remove from group',
    'token-add': 'Create token',
    'token-revoke': 'Revoke token',
    'change-publish': 'Publish to cluster',
    quarantine: 'Quarantine VM',
    unquarantine: 'Release VM',
    capture: 'Capture packets',
  }),
);

// "machine-add" becomes "Add machine", and "cluster-invite" becomes "Cluster invite".
function inWords(action) {
  const words = action
    .replace(/^(.*)-(add|set|del)$/, (_, noun, verb) => `${VERBS[verb]} ${noun}`)
    .replaceAll('-', ' ');
  return words[0].toUpperCase() + words.slice(1);
}

function titleOf({action, arguments: values}) {
  if (action === 'group-add' && values.name === 'dfw-blocked') return 'Block address';
  if (action === 'group-del' && values.name === 'dfw-blocked') return 'Unblock address';
  if (values.nic && action.endsWith('quarantine')) return TITLES.get(action).replace('VM', 'NIC');
  return TITLES.get(action) ?? inWords(action);
}

// Returns all log entries of an action. The first one describes it.
const entriesOf = ({steps = [], ...first}) =>
  [first, ...steps].map(entry => ({...entry, arguments: entry.arguments ?? {}}));

// Returns the changes of an entry with the names of their VMs. If a request has changed several,
// these come before the setting: "web1 web2: mode".
const changesOf = ({changes = [], arguments: values}) =>
  changes.flatMap(own => {
    const [, names, setting] = (values.vms && own.setting.match(/^(.*?): (.*)/)) || [];
    if (!names) return {...own, name: values.name};
    return names.split(' ').map(name => ({...own, setting, name}));
  });

function namesOf(entry) {
  const {vms, vm, name, vport, selected} = entry.arguments;
  if (Array.isArray(selected)) return selected;
  if (Array.isArray(vms)) return vms.map(one => one.name);
  if (vms) return changesOf(entry).map(own => own.name);
  return [(entry.operation.endsWith('quarantine') && vm) || (name ?? vport)];
}

const objectsOf = action => [...new Set(action.flatMap(namesOf).filter(Boolean).map(asText))];

function objectOf(action) {
  const [{generation, arguments: values}] = action;
  if (generation) return `generation ${values.confirms || generation}`;
  return some(objectsOf(action), 3);
}

const changesPolicy = ([{generation, changes}]) => generation > 0 && changes;

function settingChanges(action) {
  const changes = action.flatMap(changesOf);
  const groups = Map.groupBy(changes, own => JSON.stringify([own.setting, own.before, own.after]));
  return [...groups.values()].map(own =>
    h(
      'div',
      settingName(own[0].setting),
      ': ',
      h('code', own[0].before ?? '(none)'),
      ' → ',
      h('code', own[0].after ?? '(none)'),
      own.length < objectsOf(action).length &&
        h(
          'span.dim',
          ` on ${some(
            own.map(({name}) => name),
            3,
          )}`,
        ),
    ),
  );
}

function changeOf(action, withDiff) {
  const [{operation, changes, arguments: values}] = action;
  if (changesPolicy(action))
    return [
      values.comment && h('div', values.comment),
      withDiff || full ? storedDiff(changes) : h('span.dim', 'Open the row for the diff.'),
    ];
  if (changes) return settingChanges(action);
  if (/^(policy|stage)-/.test(operation)) return values.comment;
  if (values.token?.role) return `role ${values.token.role}, id ${values.id}`;
  if (values.members)
    return [
      asText(values.members),
      values.seconds > 0 && ` for ${duration(values.seconds * 1000)}`,
      values.reason && h('div.dim', values.reason),
    ];
  const cut = text => (withDiff || full || text.length <= 120 ? text : `${text.slice(0, 120)}…`);
  const requested = [values, ...(Array.isArray(values.vms) ? values.vms : [])]
    .flatMap(Object.entries)
    .filter(([key, value]) => !UNSHOWN.test(key) && value && asText(value));
  return [...Map.groupBy(requested, ([key]) => key)].map(([key, own]) =>
    h(
      'div',
      h('span.dim', `${LABELS[key] ?? key.replaceAll('_', ' ')}: `),
      cut([...new Set(own.map(([, value]) => asText(value)))].join('; ')),
    ),
  );
}

// A bare --force is `true`. The waivers of a change of the policy have an entry of their own.
function waiversOf(action) {
  const checks = new Set(
    action
      .filter(({operation}) => !/^(policy-apply|stage-)/.test(operation))
      .flatMap(entry => entry.arguments.force || []),
  );
  const names = [...checks].map(check => (check === true ? 'the first that refused' : check));
  return names.length > 0 && h('div.remark.warn', `Waived checks: ${names.join(', ')}`);
}

const details = action =>
  panel(
    titleOf(action[0]),
    () => change({entry: null}),
    facts({Time: action[0].time, User: action[0].who, Object: objectOf(action)}),
    changeOf(action, true),
    waiversOf(action),
    h('h3', 'Log entries'),
    action.map(entry =>
      h(
        'details',
        h('summary', entry.operation, entry.host && ` on ${entry.host}`),
        h('pre', JSON.stringify(entry, null, 1)),
      ),
    ),
  );

export function auditView(values) {
  const log = query('audit', {
    last: most(),
    ...dateRange(values),
    match: values.find,
    who: values.user,
    operation: values.operation,
    failed: values.failed && true,
  });
  const actionsOf = rows => rows.map(entriesOf).reverse();
  const actions = actionsOf(log.result ?? []);
  const withDiff = actions.filter(changesPolicy).slice(0, INLINE_DIFFS);
  const chosen = actions.find(([entry]) => idOf(entry) === values.entry);
  return [
    h(
      'div.content',
      heading('Audit log'),
      h(
        'div.toolbar',
        field('find', 'Search'),
        !isEditor() && field('user', 'User'),
        field('operation', 'Operation'),
        dateFields(),
        toggle('failed', 'Only refused or failed'),
      ),
      answer(log, () => [
        table(
          actions,
          {
            Time: ([entry]) => time(entry.time),
            User: ([entry]) => userName(entry.who),
            Action: ([entry]) => h('b', titleOf(entry)),
            Object: objectOf,
            Change: action =>
              h('div.long', changeOf(action, withDiff.includes(action)), waiversOf(action)),
            Outcome: ([entry]) => outcomeOf(entry),
          },
          {
            empty: 'No matching entries.',
            rest: restOf(log, 'last', actionsOf),
            open: ([entry]) => change({entry: idOf(entry)}),
            chosen: action => action === chosen,
          },
        ),
        more(actions.length, 'most recent actions'),
      ]),
    ),
    chosen && details(chosen),
  ];
}
