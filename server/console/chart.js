// SPDX-License-Identifier: GPL-2.0
// A bar chart of the flow log over time.
import {query} from './api.js';
import {address, change, h} from './page.js';
import {answer} from './parts.js';
import {VERDICTS, localTime, number, timeRange} from './words.js';

const MAX_BARS = 400;
const TONES = {denied: 'bad', monitored: 'warn', allowed: 'plain'};
// The flow log's periods, and the age up to which it keeps them, in milliseconds.
const STEPS = [
  {step: 3e5, kept: 72e5, name: '5 minutes'},
  {step: 36e5, kept: 48 * 36e5, name: 'hour'},
  {step: 864e5, kept: Infinity, name: 'day (UTC)'},
];

// The questions whose rows do not fit into the hosts' reports. They get coarser ends, unless a
// filter may need the names.
const crowded = new Set();

function bars(periods, verdicts, since, until, step) {
  const byStart = new Map(periods.map(period => [Date.parse(period.start), period]));
  const sum = period => verdicts.reduce((flows, verdict) => flows + period[verdict], 0);
  const peak = Math.max(1, ...periods.map(sum));
  const format =
    step < 864e5 ? {timeStyle: 'short'} : {day: 'numeric', month: 'short', timeZone: 'UTC'};
  const starts = [];
  for (let at = until - (until % step); at + step > since && starts.length < MAX_BARS; at -= step)
    starts.unshift(at);
  const bar = (start, i) => {
    const period = byStart.get(start);
    const own = verdicts.filter(verdict => period?.[verdict]);
    const when = new Date(start).toLocaleString('en-GB', format);
    const counts = own.map(verdict => `${number(period[verdict])} ${VERDICTS[verdict]}`);
    const onClick = () =>
      change({last: 'dates', since: localTime(start), until: localTime(start + step)});
    return h(
      'button',
      {title: `${when}: ${counts.join(', ') || 'none'}`, tabIndex: -1, onClick},
      own.map(verdict =>
        h('i', {class: TONES[verdict], style: {height: `${(100 * period[verdict]) / peak}%`}}),
      ),
      i % Math.ceil(starts.length / 5) === 0 && h('time', when),
    );
  };
  return h('div.bars', h('span', number(peak)), starts.map(bar));
}

// `filter` has arguments of flow-history. `ignored` names a filter of the view that it lacks.
export function chart(title, filter, {verdicts = Object.keys(VERDICTS), ignored} = {}) {
  const range = timeRange(address());
  const now = Date.now();
  const since = range.ago_ms instanceof Date ? +range.ago_ms : now - range.ago_ms;
  const until = Math.min(now, (range.before_ms ?? Infinity) - 1);
  const {step, name} = STEPS.find(({kept}) => now - since <= kept);
  const question = {...filter, ...range, step_s: step / 1000};
  const key = JSON.stringify(question);
  const ask = () =>
    query(
      'flow-history',
      {...question, ...(crowded.has(key) && {sum_by: 'tag', outside: 'group'})},
      {late: true, pause: 15000, live: !address().paused},
    );
  if (ask().result?.more && !Object.values(filter).some(Boolean)) crowded.add(key);
  const history = ask();
  const periods = history.result?.periods?.filter(({start}) => Date.parse(start) <= until) ?? [];
  const total = verdict => periods.reduce((sum, period) => sum + period[verdict], 0);
  const draw = ({more, hosts}) => [
    h(
      'figcaption.links',
      h('b', `${title} per ${name}`),
      verdicts.map(verdict =>
        h(
          'span',
          h('i', {class: TONES[verdict]}),
          `${number(total(verdict))} ${VERDICTS[verdict]}`,
        ),
      ),
      crowded.has(key) && h('span', 'Summed by tag, so the table may differ.'),
      ignored && h('span', `Not filtered by ${ignored}.`),
      (more > 0 || hosts.some(({gaps}) => gaps.some(gap => gap.reason !== 'young'))) &&
        h('span', 'The counts may be incomplete.'),
    ),
    bars(periods, verdicts, since, until, step),
  ];
  return h('figure.chart', answer(history, draw));
}
