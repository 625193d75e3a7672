// SPDX-License-Identifier: GPL-2.0
// Requests to dfw-api. Views read by query(), and change things by act().
import {redraw} from './page.js';
import {errorLines, inOwnWords} from './refusals.js';

const LIVE_MS = 3000;
const LATE_MS = 1000; // a late query waits for the others at most this long
const TIMEOUT_MS = 60000; // the least time that a repeated query has for its answer
const REST = 10; // a query rests at least so many times as long as it took
const NO_RESPONSE = 'The server is not responding.';

// `generation` is the newest one that the page has seen, and `made` that of the running action.
export const session = {me: null, acting: false, outcome: null, generation: 0, made: null};

const lostAnswer = () => Promise.reject(Object.assign(new Error(NO_RESPONSE), {isLost: true}));

// Returns a successful response. Throws an Error with the server's words.
export async function send(path, body, signal, accept = 'application/json') {
  const answer = await fetch(`api/v1/${path}`, {
    method: body ? 'POST' : 'GET',
    headers: {'Content-Type': 'application/json', 'X-Requested-With': 'dfw', Accept: accept},
    body: body && JSON.stringify(body),
    signal,
  }).catch(lostAnswer);
  if (answer.ok) return answer;
  const json = await answer.json().catch(() => null);
  // After a reload, the server shows the login.
  if (answer.status === 401 && path !== 'login') location.reload();
  const detail = json?.detail ?? `HTTP ${answer.status}`;
  throw Object.assign(new Error([inOwnWords(detail), ...errorLines(json?.errors)].join('\n')), {
    check: /--force=([a-z-]+)/.exec(detail)?.[1],
    isLost: !json && answer.status >= 502, // a proxy's own page
    passes: answer.status === 429,
    code: json?.code,
  });
}

// Like send(), but returns the answer's JSON.
export async function request(path, body, signal) {
  const answer = await send(path, body, signal);
  return answer.status === 204 ? null : answer.json().catch(lostAnswer);
}

const withoutEmpty = values =>
  Object.fromEntries(Object.entries(values).filter(([, value]) => (value ?? '') !== ''));

/**
 * Returns those missing hosts of a reply that may still answer.
 * @param {{host: string, code?: string}[] | null} [missing]
 */
export const silentHosts = missing => (missing ?? []).filter(({code}) => code !== 'host-removed');

// Runs an operation, and returns {result, missing}. Empty arguments are left out, and a Date is
// sent as its age in milliseconds.
function ask(name, values, signal) {
  const body = withoutEmpty(values);
  for (const [key, value] of Object.entries(body))
    if (value instanceof Date) body[key] = Math.max(1, Date.now() - value);
  return request(`operations/${name}`, body, signal);
}

// The refused request that the running action repeats, as {request, checks}, or null.
let waiver = null;

// Like ask(). A waiver holds only for the very request that was refused.
export async function call(name, values = {}) {
  const request = {name, text: JSON.stringify(values)};
  const force = waiver?.request.name === name ? waiver.checks : [];
  if (force.length && request.text !== waiver.request.text)
    throw new Error('Nothing was done, since the request has changed after its refusal.');
  return ask(name, force.length ? {...values, force} : values).catch(error =>
    Promise.reject(Object.assign(error, {request, force})),
  );
}

// Ends the offer to repeat a refused request, since the page no longer shows that request.
export function withdrawOffer() {
  if (!session.outcome?.waive) return;
  session.outcome.waive = null;
  redraw();
}
addEventListener('input', withdrawOffer);

// The queries that the page shows now, by their operation and arguments.
const queries = new Map();
let asked = new Set();

async function load(entry) {
  const start = performance.now();
  const turn = Symbol();
  entry.turn = turn;
  entry.due = Infinity;
  // A slow answer is better than none, so only a page that could go out of date has a timeout.
  const signal = entry.live && entry.timeout ? AbortSignal.timeout(entry.timeout) : undefined;
  const reply = await ask(entry.name, entry.values, signal).catch(error => ({error}));
  if (turn !== entry.turn) return;
  const now = performance.now();
  Object.assign(entry, {error: null, missing: null}, reply, {loading: false, outdated: false});
  if (!reply.error) {
    entry.at = now;
    entry.timeout = Math.max(TIMEOUT_MS, Math.round(REST * (now - start)));
  }
  if (entry.live || reply.error?.passes || reply.error?.isLost || silentHosts(reply.missing).length)
    entry.due = now + Math.max(reply.error ? LIVE_MS : entry.pause, REST * (now - start));
  redraw();
}

// Returns {loading, result, error, missing, at} at once; the page is drawn again with the answer.
// A live query is repeated while a view shows it, after at least `pause` milliseconds. After an
// error it keeps its last result.
// Any query is repeated if the user had too many calls under way, or while an answer is missing.
// A view is ready without its late queries. Another `version` asks again.
export function query(
  name,
  values = {},
  {live = true, late = false, pause = LIVE_MS, version} = {},
) {
  const key = JSON.stringify([name, withoutEmpty(values), live, version]);
  asked.add(key);
  if (!queries.has(key))
    queries.set(key, {name, values, loading: true, live, pause, due: performance.now() + LATE_MS});
  return Object.assign(queries.get(key), {late});
}

export const awaited = entry => entry.loading && !entry.late;

// Starts and returns the queries since the last call, and ends all others.
export function settleQueries() {
  for (const key of queries.keys()) if (!asked.has(key)) queries.delete(key);
  asked = new Set();
  const all = [...queries.values()];
  for (const entry of all) if (!entry.turn && !(entry.late && all.some(awaited))) load(entry);
  return all;
}

function refresh() {
  for (const entry of queries.values()) if (entry.live || !entry.loading) load(entry);
}

let policyState;

const isDueSoon = ({live, due}) => live && due <= performance.now() + LIVE_MS;

// Takes a result of `status`. If the policy has changed, all queries are `outdated` until they
// have been repeated. A sentence about an earlier generation is removed.
export function noticeStatus({generation = 0, went_back_to: wentBack}) {
  const state = [generation, wentBack].join();
  if (state === policyState) return;
  if (policyState) {
    for (const entry of queries.values()) {
      if (entry.loading) continue;
      entry.outdated = true;
      if (!isDueSoon(entry)) load(entry);
    }
  }
  policyState = state;
  session.generation = generation;
  const made = session.outcome?.generation;
  if (made && (generation > made || (generation === made && wentBack))) session.outcome = null;
}

// Runs one action of the user at a time, and shows its error or the sentence that it returns.
// If a check that may be waived has refused it, the outcome has `waive`, which repeats the action.
export async function act(action, granted = null) {
  if (session.acting) return;
  Object.assign(session, {acting: true, outcome: null, made: null});
  waiver = granted;
  redraw();
  try {
    const text = await action();
    session.outcome = text ? {text, generation: session.made} : null;
  } catch (error) {
    const {message, isLost, request, force, check} = error;
    const isNew = check && request && !force.includes(check);
    session.outcome = {
      text: isLost ? `${message} It may have carried out the request all the same.` : message,
      failed: true,
      generation: session.made,
      waive: isNew && (() => act(action, {request, checks: [...force, check]})),
    };
  }
  waiver = null;
  session.acting = false;
  refresh();
  redraw();
}

setInterval(() => {
  for (const entry of queries.values())
    if (!document.hidden && entry.due <= performance.now()) load(entry);
}, 500);
