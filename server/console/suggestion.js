// SPDX-License-Identifier: GPL-2.0
// The controls of a suggested policy: its grouping, its rules, and what got no rule.
import {act, call, session, silentHosts} from './api.js';
import {h} from './page.js';
import {action, badge, note, select, to} from './parts.js';
import {count, number} from './words.js';

const MOST = 500; // rows of a list
const GROUPINGS = [
  ['auto', 'Automatic'],
  ['tags', 'By the ticked tags'],
  ['name', 'By name'],
  ['group', 'By existing group'],
  ['vport', 'Each VM alone'],
];

// Returns the result of policy-suggest, together with its arguments.
export async function fetchSuggestion(question) {
  const {result, missing} = await call('policy-suggest', question);
  const [silent] = silentHosts(missing);
  if (silent)
    throw new Error(
      `Host ${silent.host} does not answer, so rules for its traffic would be missing.`,
    );
  return {...result, question};
}

// The box changes only when the draft has, so a failed request cannot leave it unticked. It is
// never disabled, because it would lose the keyboard focus.
const checkbox = (name, checked, run) =>
  h(
    'label.toggle',
    h('input', {
      type: 'checkbox',
      name,
      checked,
      onClick(event) {
        event.preventDefault();
        if (!session.acting) act(run);
      },
    }),
    name,
  );

const without = (list = [], item) => list.filter(other => other !== item);

const section = (kind, title, open, rows, show) =>
  rows.length > 0 &&
  h(
    'details',
    {key: kind, class: kind, open},
    h('summary', title),
    h(
      'ul.changes',
      {tabIndex: 0},
      rows.slice(0, MOST).map(row => h('li', show(row))),
      rows.length > MOST && h('li.dim', `and ${number(rows.length - MOST)} more`),
    ),
  );

function grouping({question, sum_by: found, keys}, restart) {
  const ticked = found.startsWith('tag:') ? found.slice('tag:'.length).split(',') : [];
  const byTags = list => (list.length ? `tag:${list.join()}` : 'name');
  const mode = question.sum_by?.startsWith('tag:') ? 'tags' : (question.sum_by ?? 'auto');
  const tags = byTags(ticked.length ? ticked : keys.slice(0, 1));
  const toggled = key => (ticked.includes(key) ? without(ticked, key) : [...ticked, key]);
  return h(
    'div.grouping',
    'Grouping',
    select('Grouping', GROUPINGS, mode, value =>
      act(() => restart({sum_by: value === 'tags' ? tags : value})),
    ),
    keys.map(key =>
      checkbox(key, ticked.includes(key), () => restart({sum_by: byTags(toggled(key))})),
    ),
  );
}

function ruleRow(rule, isMissing, question, revise) {
  const dismiss = without(question.dismiss, rule.name);
  const lists = {
    dismiss,
    disable: without(question.disable, rule.name),
    enable: without(question.enable, rule.name),
  };
  lists[rule.enabled ? 'disable' : 'enable'].push(rule.name);
  return [
    checkbox(rule.name, rule.enabled, () => revise({...question, ...lists})),
    h('div.dim', `${rule.from} → ${rule.to}: ${rule.service}`),
    badge(
      `${number(rule.seen_pairs)} of ${count(rule.pairs, 'pair')} seen`,
      rule.seen_pairs < rule.pairs ? 'warn' : 'good',
    ),
    rule.warnings.map(warning => [' ', badge(warning, 'warn')]),
    rule.dismissed && [' ', badge('dismissed')],
    isMissing &&
      !rule.enabled &&
      !rule.dismissed && [
        ' ',
        action('', 'Dismiss', () => revise({...question, dismiss: [...dismiss, rule.name]})),
      ],
  ];
}

const CAUSES = {
  denied: 'denied',
  monitored: 'passed only in monitor mode',
  unseen: 'not seen yet',
  given: 'denied',
};

export const denyingRules = flow =>
  [flow.sender_rule, flow.receiver_rule].filter(Boolean).join(', ');

const blockedRow = flow => [
  `${flow.from.name} → ${flow.to.name}: ${[flow.proto, flow.dport].filter(Boolean).join(' ')} `,
  flow.passes ? badge('will pass', 'good') : badge(CAUSES[flow.cause], 'warn'),
  h('div.dim', flow.dismissed_by ?? denyingRules(flow)),
];

const proofNotes = ({holds, failures}) =>
  holds
    ? note('good', 'The flows of the ticked rules pass at both ends, and no assertion breaks.')
    : failures.map(text => note('bad', text));

const probeRow = ({source, targets, ports, answered, example}) => [
  h('b', source),
  ` tried ${count(ports, 'port')} on ${count(targets, 'target')}, such as ${example}`,
  answered > 0 && `, and found ${number(answered)} open`,
  '. ',
];

// revise(question) replaces the draft by another suggestion.
export function suggestionControls(suggestion, revise) {
  const {question, rules, scanners, unanswered, odd_vports: odd, vms} = suggestion;
  const blocked = (suggestion.blocked ?? []).filter(flow => !flow.scan);
  const missing = new Set(blocked.map(flow => flow.rule));
  // Other groups give other rules, so the ticks cannot be carried over.
  const restart = changes => {
    if (question.disable?.length && !confirm('This resets the rules that you unticked.')) return;
    return revise({...question, disable: [], enable: [], dismiss: [], ...changes});
  };
  const trust = source => restart({trust: [...(question.trust ?? []), source]});
  const filter = question.tag ?? question.addr ?? question.filter;
  return h(
    'section.suggestion',
    h('h2', `Suggestion for ${count(vms, 'VM')}`, filter && h('span.dim', ` only ${filter}`)),
    grouping(suggestion, restart),
    blocked.length > 0 && proofNotes(suggestion.proof),
    section('blocked', count(blocked.length, 'blocked flow'), false, blocked, blockedRow),
    section('scanners', `${count(scanners.length, 'scanner')}: no rule`, true, scanners, row => [
      probeRow(row),
      action('', 'Not a scanner', () => trust(row.source)),
    ]),
    section(
      'unanswered',
      `Unanswered probes from ${count(unanswered.length, 'source')}: no rule`,
      false,
      unanswered,
      probeRow,
    ),
    section(
      'odd',
      `${count(odd.length, 'VM')} with missing or odd tags`,
      false,
      odd,
      ({name, problem, group, command}) => [
        to({view: 'vms', find: name}, name),
        `: ${problem}`,
        group && h('div.dim', `In the group ${group}`),
        command && h('div', h('code', command)),
      ],
    ),
    section(
      'rules',
      `${rules.filter(rule => rule.enabled).length} of ${count(rules.length, 'rule')} enabled`,
      true,
      rules,
      rule => ruleRow(rule, missing.has(rule.name), question, revise),
    ),
  );
}
