// SPDX-License-Identifier: GPL-2.0
// The policy: its tiers and rules with their hits, and its history.
import {query} from './api.js';
import {change, h} from './page.js';
import {answer, badge, choice, field, heading, isEditor, may, more, most, note, panel, table, tabs,
  to} from './parts.js';
import {applyForm, editTab, hasDraft, review, stagedTab} from './review.js';
import {count, duration, number, some, time} from './words.js';

// The kernel has a rule once for each direction. A connection between two VMs hits both.
function joinDirections(rows) {
  const rules = new Map();
  for (const row of rows) {
    const [tier, name] = row.name.includes('/') ? row.name.split(/\/(.*)/) : ['', row.name];
    const other = rules.get(row.name) ?? {flows: 0, packets: 0};
    rules.set(row.name, {...row, tier, short: name,
      flows: Math.max(row.flows, other.flows), packets: Math.max(row.packets, other.packets),
      idle: Math.min(row.last_hit_ms ?? Infinity, other.idle ?? Infinity)});
  }
  return [...rules.values()];
}

// The rule without its name and action, with its keywords set back.
const clauses = rule => (rule.text ?? '').replace(/^(\S+: )?(default \w+ )?\w+ ?/, '')
  .split(/((?<!\S)(?:in|out|from|to|service|applied-to|log)(?!\S))/)
  .map((part, i) => (i % 2 ? h('span.dim', part) : part));

// A member of a group, or an expression of tags, from the policy's JSON form.
function member({tag, and, or, not, key, ...rest}) {
  const text = key ? [key, rest.value ?? rest.pattern].filter(part => part !== undefined).join('=')
    : tag ? member(tag) : and || or ? `(${(and ?? or).map(member).join(and ? ' and ' : ' or ')})`
      : Object.entries(rest).flat().filter(part => part !== true).join(' ');
  return not ? `not ${not === true ? text : member(not)}` : text;
}

function tier(name, rules, findings, model) {
  const confined = model?.tiers?.find(other => other.name === name)?.applied_to;
  const remarks = rule => findings.filter(finding => finding.name === rule.name);
  return h('section.tier', {key: name},
    h('h2', name ? [h('span.dim', 'Tier '), name] : 'Defaults',
      confined?.length > 0 && h('span.dim', ` only for ${some(confined.map(member), 10)}`),
      name === 'dfw' && h('span.dim', ' built in: blocks and quarantine')),
    table(rules, {
      Rule: rule => h('b', rule.short),
      Action: rule => badge(rule.action),
      Traffic: rule => [rule.default || /^(\S+: )?\w+( log)?$/.test(rule.text ?? '')
        ? 'all other traffic' : clauses(rule),
        Number.isInteger(rule.left_s) &&
          [' ', badge(rule.left_s ? `ends in ${duration(rule.left_s * 1000)}` : 'ended', 'warn')],
        remarks(rule).map(finding => h('div.remark.warn', to({view: 'policy', tab: 'edit',
          file: finding.file, line: finding.line}, finding.kind), ': ', finding.text))],
      '#Flows': rule => number(rule.flows),
      '#Packets': rule => to({view: rule.action === 'allow' ? 'flows' : 'drops', rule: rule.name},
        number(rule.packets)),
      '#Last hit': rule => (rule.idle < Infinity ? `${duration(rule.idle)} ago` : badge('unused')),
    }));
}

function lintBadge({error, result}) {
  if (!result) return error ? badge(`Lint: ${error.message}`, 'bad') : badge('Lint runs…');
  const {length} = result.findings;
  return [badge(`Lint: ${count(length, 'finding')}`, length ? 'warn' : 'good'),
    result.unsure > 0 && badge(`${count(result.unsure, 'rule')} not checked`, 'warn')];
}

function rulesTab({find = '', unused}, status) {
  // Lint compiles the policy for all vports, so the rules do not wait for it.
  const lint = may('policy-lint') && status
    ? query('policy-lint', {}, {live: false, late: true, version: status.generation}) : {};
  const model = query('policy-show', {to_edit: true});
  const findings = lint.result?.findings ?? [];
  const shown = rule => `${rule.name} ${rule.text}`.includes(find) &&
    (!unused || rule.idle >= Number(unused)) && (rule.tier !== 'dfw' || rule.packets || find);
  const list = rows => {
    const all = joinDirections(rows), rules = all.filter(shown), first = rules.slice(0, most());
    const names = new Set(all.map(rule => rule.name));
    const tiers = [...new Set([...first.map(rule => rule.tier).filter(Boolean), ''])];
    return [
      findings.filter(finding => !names.has(finding.name)).slice(0, 5)
        .map(finding => note('warn', `${finding.name}: ${finding.text}`)),
      tiers.map(name => [name, first.filter(rule => rule.tier === name)])
        .map(([name, own]) => own.length > 0 && tier(name, own, findings, model.result)),
      !rules.length && h('p.empty', 'No rule matches.'),
      more(rules.length - 1, `first of ${rules.length} rules`)];
  };
  return [
    h('div.toolbar', field('find', 'Search', {instant: true}),
      choice('unused', 'Use', [['', 'All rules'], ['Infinity', 'Never hit'],
        ['86400000', 'No hit for a day'], ['2592000000', 'No hit for 30 days']]),
      may('policy-lint') && lintBadge(lint)),
    answer(query('rules', {only_hits: true}), list)];
}

const historyTab = values => answer(query('policy-history'), rows =>
  table(rows.toSorted((a, b) => b.generation - a.generation), {
    Generation: row => [h('b', row.generation), ' ',
      row.went_back ? badge('not confirmed', 'warn') : row.active && badge('active')],
    Applied: row => row.applied_at && time(row.applied_at),
    By: row => row.who,
    Cause: row => row.error ?? row.cause,
    Comment: row => row.comment,
  }, {open: !isEditor() && (row => change({generation: row.generation})),
    chosen: row => String(row.generation) === values.generation}));

function generationPanel(generation, status) {
  return panel(`Generation ${generation}`, () => change({generation: null}),
    generation !== status?.generation && may('policy-rollback') && review(generation,
      () => applyForm('Roll back to it', 'policy-rollback', {generation})),
    answer(query('policy-text', {generation}, {live: false}),
      ({text}) => [h('h2', 'Text'), h('pre', text)]));
}

const TABS = new Map([['edit', editTab], ['staged', stagedTab], ['history', historyTab]]);

export const policyView = (values, status) => [
  h('div.content',
    heading('Policy', tabs({'': 'Rules', edit: hasDraft() ? 'Draft •' : 'Text',
      staged: status?.staged_policy && 'Staged •', history: may('policy-history') && 'History'}),
    status && h('span.dim', status.generation ? `Generation ${status.generation}` : 'No policy')),
    h('div.tab', {key: values.tab}, (TABS.get(values.tab) ?? rulesTab)(values, status))),
  values.generation && generationPanel(Number(values.generation), status)];
