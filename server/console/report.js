// SPDX-License-Identifier: GPL-2.0
// The segmentation report. The server writes the page, so that it equals that of `dfwctl report`.
import {call, query} from './api.js';
import {h, save} from './page.js';
import {action, answer, choice, field, heading, note} from './parts.js';
import {RANGES, rangeMs} from './words.js';

// The address bar belongs to the console, so a link within the page only scrolls.
function followLink(event) {
  const id = event.target.closest('a')?.hash.slice(1);
  if (!id) return;
  event.preventDefault();
  event.currentTarget.getElementById(id)?.scrollIntoView({block: 'center'});
}

// The content security policy forbids frames and style elements, so the page becomes a shadow tree
// with a style sheet of its own.
function show(element, html) {
  if (!element || element.shownHtml === html) return;
  const [, style, body] = html.split(/<\/?style>/);
  const root = element.shadowRoot ?? element.attachShadow({mode: 'open'});
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(style);
  root.adoptedStyleSheets = [sheet];
  root.replaceChildren(new DOMParser().parseFromString(body, 'text/html').querySelector('article'));
  root.addEventListener('click', followLink);
  element.shownHtml = html;
}

export function reportView({by, only, last = '30d'}) {
  const report = query(
    'report',
    {sum_by: by, only: only?.split(/\s*,\s*/), ago_ms: rangeMs(last), page: true},
    {live: false},
  );
  const periods = Object.entries(RANGES).map(([value, [text]]) => [value, `Last ${text}`]);
  // The page may be some seconds behind the policy, which the file must not be.
  const download = async () => {
    const {result} = await call('report', report.values);
    save(new Blob([result.html], {type: 'text/html'}), 'dfw-report.html');
  };
  return h(
    'div.content',
    heading('Report'),
    h(
      'div.toolbar',
      field('by', 'By tag', {hint: report.result?.sum_by}),
      field('only', 'Only', {hint: 'zones, with commas'}),
      choice('last', 'Period', periods, '30d'),
      action('primary', 'Download', download, !report.result),
    ),
    report.outdated && note('warn', 'The policy has changed. The report is being written again.'),
    answer(report, ({html}) => h('div.report', {ref: element => show(element, html)})),
  );
}
