// SPDX-License-Identifier: GPL-2.0
// The draft of a policy, and the steps that make a policy active: review, stage and apply.
import {call, query} from './api.js';
import {editor} from './editor.js';
import {change, go, h, redraw} from './page.js';
import {FLOW_COLUMNS, action, answer, badge, may, note, select, table, to} from './parts.js';
import {fetchSuggestion, suggestionControls} from './suggestion.js';
import {PAST_COLUMNS, connections, historyGaps, historyStart} from './traffic.js';
import {count, number, service, some, time} from './words.js';

export const WAIT_MS = 20000; // for all hosts to enforce a policy
const PAUSE_MS = 400; // after the last key, before the text is checked
const MOST = 50; // rows of a list
const UNFOLDED = 3; // remarks beside the editor

// ---- The draft ----------------------------------------------------------------------------------

// {base: the generation that it was made from, main, files}. It outlasts a reload and a new login.
let draft = JSON.parse(sessionStorage.draft ?? null);
let checked = draft, reviewed = null, timer;
let suggestion = null; // the one that the draft was made from

export const hasDraft = () => draft !== null;
const texts = ({main, files}) => ({main, files});

function keep(next) {
  draft = next;
  reviewed = null;
  try {
    sessionStorage.draft = JSON.stringify(draft);
  } catch {
    sessionStorage.clear(); // too large: it lasts until a reload
  }
}

function reset(next) {
  clearTimeout(timer);
  suggestion = null;
  keep(checked = next);
}

// Returns {file, line} of the first difference.
function firstChange(before, after) {
  for (const {name, text} of after) {
    const old = before.find(file => file.name === name)?.text.split('\n') ?? [];
    const line = text.split('\n').findIndex((now, i) => now !== old[i]) + 1;
    if (line) return {file: name, line};
  }
  return {};
}

// Opens make(active texts) as the draft, with its review. The generation is read first, so that a
// change by another user meanwhile makes the apply fail.
async function replaceDraft(make) {
  const {result: active} = await call('policy-text', {to_edit: true});
  const made = await make(active);
  reset({base: active.generation ?? 0, ...texts(made)});
  reviewed = draft;
  if (made.question) suggestion = made;
  return firstChange(active.files, draft.files);
}

export async function openDraft(make) {
  if (draft && !confirm('Replace your draft of the policy?')) return;
  go({view: 'policy', tab: 'edit', ...await replaceDraft(make)});
}

async function reviseSuggestion(question) {
  if (draft.files !== suggestion.files && !confirm('Discard your changes to the text?')) return;
  await replaceDraft(() => fetchSuggestion(question));
}

function edit(from, name, text) {
  keep({...from, files: from.files.map(file => (file.name === name ? {name, text} : file))});
  clearTimeout(timer);
  timer = setTimeout(() => {
    checked = draft;
    redraw();
  }, PAUSE_MS);
  redraw();
}

// ---- Effects of a change ------------------------------------------------------------------------

const shortened = rows => rows.length > MOST && h('p.dim', `and ${rows.length - MOST} more`);
const PAST = {allow: 'allowed', drop: 'dropped', reject: 'rejected'};

function verdicts({changes, complete, profiles, queries = [], resolvers = [], nr_vports: all}) {
  const names = vports =>
    (vports.length === all && all > 1 ? `all ${all} VMs` : some(vports.toSorted(), 4));
  const opens = item => item.after.action === 'allow';
  const list = (items, title) => items.length > 0 && h('details', {open: true},
    h('summary', count(items.length, 'kind'), ' of traffic ', title),
    h('ul.changes', items.slice(0, MOST).map(item => h('li',
      h('b', item.direction === 'in' ? 'Into ' : 'Out of ', names(item.vports)), ' ',
      item.text ?? `service ${item.service}`,
      h('div.dim', `${PAST[item.before.action]} by ${item.before.rule}, then `,
        badge(PAST[item.after.action]), ` by ${item.after.rule}`)))),
    shortened(items));
  return [
    list(changes.filter(opens), 'will be opened'),
    list(changes.filter(item => !opens(item)), 'will be closed'),
    !complete && note('warn', 'The policies differ in too much to list all of it.'),
    profiles.length > 0 && note('warn', `The profile of ${names(profiles)} has other settings.`),
    resolvers.length > 0 && note('warn', `Other resolvers are trusted for ${names(resolvers)}.`),
    queries.slice(0, MOST).map(item => note('warn', `DNS queries of ${names(item.vports)} for ` +
      `${some(item.names ?? [], 4)} will be ${item.refused ? 'refused' : 'allowed'}`,
    item.except?.length > 0 && `, except ${some(item.except, 4)}`, item.when && ` ${item.when}`)),
    complete && ![changes, profiles, queries, resolvers].flat().length &&
      h('p', 'No packet gets another verdict.')];
}

// Green only if all hosts have answered in full.
function losses(rows, total, whole, [none, any, why], columns) {
  const doubt = !whole && (why || 'The answer is incomplete.');
  if (!total) return note(whole ? 'good' : 'warn', none, ' ', doubt);
  return [note('bad', any, ' ', doubt), table(rows.slice(0, MOST), columns), shortened(rows)];
}

// `ends` counts a connection at each of its vports, and also those that are not listed.
function activeLosses({flows = [], ends, flows_complete: complete}) {
  const rows = connections(flows), total = ends > flows.length ? ends : rows.length;
  return losses(rows, total, complete,
    ['No active flow would end.', `${count(total, 'active flow')} would end.`],
    {...FLOW_COLUMNS, Then: ({after}) => after.cause ?? `${after.action} by ${after.rule}`});
}

function pastLosses({past = [], past_complete: complete, past_since: since, past_hosts: hosts,
  past_notes: notes}) {
  const history = {complete, since, hosts, notes};
  return [losses(past, past.length, complete, ['No past flow would have been blocked.',
    'These past flows would have been blocked.', historyStart(history)], PAST_COLUMNS),
  historyGaps(history)];
}

// Shows the effects of the policy `after`, and then next(), the controls that make it active.
export function review(after, next) {
  const diff = query('policy-diff', {after}, {live: false});
  return answer(diff, result => h('div.review',
    h('h2', 'Effect on real traffic'),
    activeLosses(result), pastLosses(result),
    h('h2', 'Changes'), verdicts(result), next()));
}

// ---- Applying -----------------------------------------------------------------------------------

// Returns the sentence for a change of the policy. Throws unless all hosts enforce it.
export function applied({result, missing}) {
  const late = [...(result.hosts ?? []).filter(host => !host.realised), ...missing ?? []];
  if (late.length || result.realised === false)
    throw new Error(`Generation ${result.generation} is not active on all hosts. ` +
      late.map(({host, error}) => `${host}: ${error ?? 'no answer yet'}.`).join(' '));
  return `Generation ${result.generation} is active` +
    (result.hosts ? ` on ${count(result.hosts.length, 'host')}.` : '.');
}

const form = {comment: '', seconds: '120'};
const COUNTDOWNS = [['30', '30 seconds'], ['120', '2 minutes'], ['600', '10 minutes'],
  ['', 'never']];

// The controls that run a writing operation. `more` has further buttons.
export function applyForm(text, operation, values, {done, more} = {}) {
  const confirms = may('policy-confirm');
  const run = async () => {
    const reply = await call(operation, {...values, comment: form.comment, wait_ms: WAIT_MS,
      confirm_s: confirms && Number(form.seconds) || null});
    form.comment = '';
    done?.();
    go({view: 'policy'});
    return applied(reply);
  };
  return may(operation) && h('div.apply',
    h('label', 'Comment for the history', h('input', {name: 'comment', value: form.comment,
      autocomplete: 'off', onInput: event => (form.comment = event.target.value)})),
    confirms && h('label', 'Roll back without a confirmation after',
      select('Countdown', COUNTDOWNS, form.seconds, value => (form.seconds = value))),
    h('div.buttons', action('primary', text, run), more));
}

// ---- The tabs -----------------------------------------------------------------------------------

function remarksOf(check, lint) {
  const toned = tone => remark => ({...remark, tone});
  return [...(check?.errors ?? []).map(toned('bad')), ...(check?.notes ?? []).map(toned('warn')),
    ...(lint?.findings ?? []).map(toned('warn'))];
}

// Folds all but the first remarks, so that the review below them stays in sight.
function remarkList(remarks, values) {
  const notes = remarks.slice(0, MOST).map(({tone, file, line, text}) =>
    note(tone, line > 0 && [to({...values, file, line}, `Line ${line}`), ': '], text));
  return [notes.slice(0, UNFOLDED), notes.length > UNFOLDED && h('details',
    h('summary', count(remarks.length - UNFOLDED, 'more remark')), notes.slice(UNFOLDED),
    shortened(remarks))];
}

function draftSteps(check, status) {
  const discard = action('quiet', 'Discard the draft', () => reset(null));
  const stage = async () => {
    if (status?.staged_policy && !confirm('Replace the policy that is staged now?')) return;
    await call('policy-stage', texts(draft));
    go({view: 'policy', tab: 'staged'});
  };
  const outdated = status && status.generation > draft.base;
  if (outdated)
    return [note('bad', `This draft was made from generation ${draft.base}, but generation ` +
      `${status.generation} is active now. Copy your changes, and discard the draft.`), discard];
  if (reviewed === draft && check.result?.valid)
    return review(texts(draft), () => applyForm('Apply', 'policy-edit', draft, {
      done: () => reset(null),
      more: [may('policy-stage') && action('', 'Stage', stage), discard]}));
  return [check.error && note('bad', check.error.message), h('div.buttons',
    action('primary', 'Review the change', () => void (reviewed = draft),
      checked !== draft || !check.result?.valid), discard)];
}

export function editTab(values, status) {
  const show = policy => {
    const file = policy.files.find(({name}) => name === (values.file ?? policy.main)) ??
      policy.files[0];
    const check = checked ? query('policy-check', texts(checked), {live: false}) : {};
    const lint = may('policy-lint') && (!checked || check.result?.valid) &&
      query('policy-lint', {policy: checked && texts(checked)}, {live: false, late: !checked});
    const remarks = remarksOf(check.result, lint?.result);
    return h('div.workbench',
      h('div.text', policy.files.length > 1 && select('File',
        policy.files.map(({name}) => [name, name]), file.name, name => change({file: name})),
      editor({text: file.text, line: Number(values.line),
        readOnly: !may('policy-edit') || file.name.startsWith('/dfw-follow/'),
        remarks: remarks.filter(remark => remark.line && remark.file === file.name),
        onEdit: text => edit(draft ?? policy, file.name, text)})),
      h('div.steps',
        suggestion && suggestionControls(suggestion, reviseSuggestion),
        remarkList(remarks, values),
        draft ? draftSteps(check, status) : h('p.dim', 'This is the active policy. ',
          may('policy-edit') && 'Your changes are a draft until you review and apply them.')));
  };
  return draft ? show(draft) : answer(query('policy-text', {to_edit: true}),
    active => show({base: active.generation ?? 0, ...texts(active)}));
}

function stageReport({staged_at: since, decided, missed, differences}) {
  const verdict = side => [badge(side.allowed ? 'allowed' : 'dropped'), ' ', side.rule];
  const peer = row => row.peer_name ?? row.peer ?? row.query ?? 'others';
  return [h('h2', 'Beside the active policy'),
    h('p.dim', `The kernel has judged ${count(decided, 'new connection')} by both policies since ` +
      `${time(since)}. The staged policy drops nothing.`),
    missed > 0 && note('warn', `${count(missed, 'packet')} did not fit into the report.`),
    !differences.length ? decided > 0 && note('good', 'Both policies agree on all of them.')
      : table(differences.slice(0, MOST), {
        From: row => (row.direction === 'in' ? peer(row) : row.vport),
        To: row => (row.direction === 'in' ? row.vport : peer(row)),
        Service: service,
        Now: row => verdict(row.before),
        Staged: row => verdict(row.after),
        '#Packets': row => number(row.packets),
      }), shortened(differences)];
}

export function stagedTab(values, status) {
  if (!status?.staged_policy) return h('p.empty', 'No policy is staged.');
  const discard = async () => {
    await call('stage-discard');
    go({view: 'policy', tab: 'edit'});
  };
  const promote = staged => applyForm('Apply the staged policy', 'stage-promote', {}, {
    done: () => JSON.stringify(draft?.files) === JSON.stringify(staged.files) && reset(null),
    more: action('quiet', 'End the staging', discard)});
  return answer(query('policy-text', {staged: true}), staged => h('div.workbench',
    h('div.report', answer(query('stage-report'), stageReport), h('h2', 'Text'),
      h('pre.sheet', staged.text)),
    h('div.steps', review(texts(staged), () => promote(staged)))));
}
