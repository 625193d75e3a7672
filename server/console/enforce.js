// SPDX-License-Identifier: GPL-2.0
// The way out of monitor mode: the readiness of applications, the preview and the countdown.
import {call, query} from './api.js';
import {go, h} from './page.js';
import {action, answer, badge, choice, may, note, select, table, timer, to} from './parts.js';
import {COUNTDOWNS, activeLosses, pastLosses} from './review.js';
import {RANGES, count, number, rangeMs, some} from './words.js';

const STATES = {ready: 'good', check: 'warn', unknown: 'warn', 'not ready': 'bad'};
const form = {seconds: '600'};

// Runs an operation for each VM, also after a failure. Throws with the failures.
export async function forEachVm(operation, names, values) {
  const errors = [];
  for (const name of names)
    await call(operation, {name, nic: true, ...values}).catch(({message}) =>
      errors.push(`${name}: ${message}`),
    );
  const done = values?.dry_run ? 0 : names.length - errors.length;
  if (errors.length)
    throw new Error(`${errors.join('\n')}\n${done} of ${names.length} VMs were updated.`);
  return `Updated ${some(names, 4)}.`;
}

export const previewEnforcing = (names, last) =>
  go({view: 'vms', tab: 'readiness', enforce: names.join(' '), last});

function enforceForm(names, loses) {
  const run = async () => {
    const settings = {mode: 'enforce', confirm: Number(form.seconds)};
    await forEachVm('vport-set', names, {...settings, dry_run: true});
    await forEachVm('vport-set', names, settings);
    go({view: 'vms'});
  };
  return h(
    'div.apply',
    h(
      'label',
      'Return to monitor mode unless confirmed within',
      select('Countdown', COUNTDOWNS, form.seconds, value => (form.seconds = value)),
    ),
    h(
      'div.buttons',
      action(loses ? 'danger' : 'primary', `Enforce on ${count(names.length, 'VM')}`, run),
      to({view: 'vms', tab: 'readiness'}, 'Cancel'),
    ),
  );
}

const lossesOf = app =>
  [
    app.flows && count(app.flows, 'active flow'),
    app.past && `${count(app.past, 'row')} of past traffic`,
    app.multicast && `${count(app.multicast, 'row')} of multicast that no VM accepts`,
    app.reasons.length && `packets dropped for ${app.reasons.join(', ')}`,
  ]
    .filter(Boolean)
    .join('; ');

function showReport(report, {enforce, last}) {
  const apps = report.applications;
  const names = apps.flatMap(app => app.vports);
  const loses = apps.some(app => app.state !== 'ready');
  const unseen = apps.filter(app => !app.start_seen).map(app => app.name);
  const preview = app => action('', 'Preview', () => previewEnforcing(app.vports, last));
  if (!apps.length) return h('p.empty', 'None of the VMs is in monitor mode.');
  return [
    table(apps, {
      Application: app => h('b', app.name),
      State: app => badge(app.state, STATES[app.state]),
      '#VMs': app => number(app.vports.length),
      Names: app => some(app.vports, 4),
      'Would lose': app => lossesOf(app) || h('span.dim', 'nothing found'),
      ...(!enforce && {Enforcement: preview}),
    }),
    unseen.length > 0 &&
      note(
        'warn',
        `Never seen to start: ${some(unseen, 20)}. A start may need other ports. ` +
          'Restart one VM of each in monitor mode.',
      ),
    h('h2', 'Effect of enforcing'),
    report.drops && [
      note('warn', 'Guards and limits would drop these packets, whatever the rules allow.'),
      table(report.drops, {
        VM: drop => to({view: 'vms', vm: drop.vport}, drop.vport),
        Reason: drop => badge(drop.reason, drop.certain ? 'bad' : 'warn'),
        Uses: drop => drop.subject,
        Advice: drop => drop.advice,
      }),
    ],
    activeLosses(report),
    pastLosses(report),
    enforce && may('vport-set') && enforceForm(names, loses),
  ];
}

export function readinessTab(values) {
  const question = {
    vports: values.enforce?.split(' '),
    ago_ms: values.last && rangeMs(values.last),
  };
  const ranges = Object.entries(RANGES).map(([value, [text]]) => [value, `Last ${text}`]);
  return [
    h('div.toolbar', choice('last', 'Time range', [['', 'Whole flow log'], ...ranges])),
    answer(query('vport-readiness', question, {live: false}), report => showReport(report, values)),
  ];
}

export const unconfirmedVms = () =>
  may('monitored-vports') ? query('monitored-vports', {unconfirmed: true}, {late: true}) : {};

export function enforcementCountdown({result: vports, at}) {
  if (!vports?.length) return null;
  const names = vports.map(({vport}) => vport).sort();
  return h(
    'div.banner.warn.countdown',
    h(
      'span',
      `${some(names, 4)} will return to monitor mode in `,
      timer(Math.min(...vports.map(vport => vport.confirm_left_s)), at),
      ' unless you confirm. ',
      to({view: 'drops', last: '5m'}, 'Check the drops'),
      ' first.',
    ),
    may('vport-confirm') && [
      action('primary', 'Keep enforcing', () => forEachVm('vport-confirm', names)),
      action('', 'Monitor again', () => forEachVm('vport-set', names, {mode: 'monitor'})),
    ],
  );
}
