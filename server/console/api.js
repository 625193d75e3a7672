// SPDX-License-Identifier: GPL-2.0
// Requests to dfw-api. Views read by query(), and change things by act().
import {redraw} from './page.js';

const LIVE_MS = 3000;
const LATE_MS = 1000; // a late query waits for the others at most this long
const TIMEOUT_MS = 60000; // for the answer to a live query
const REST = 10; // a query rests at least so many times as long as it took
const NO_RESPONSE = 'The server is not responding.';

export const session = {me: null, acting: false, outcome: null};

// Returns a successful response. Throws an Error with the server's words.
export async function send(path, body, signal, accept = 'application/json') {
  const answer = await fetch(`api/v1/${path}`, {
    method: body ? 'POST' : 'GET',
    headers: {'Content-Type': 'application/json', 'X-Requested-With': 'dfw', Accept: accept},
    body: body && JSON.stringify(body),
    signal,
  }).catch(() => Promise.reject(new Error(NO_RESPONSE)));
  if (answer.ok) return answer;
  const json = await answer.json().catch(() => null);
  if (answer.status === 401) location.reload(); // the server then shows the login
  const places = (json?.errors ?? []).map(error => `\n${error.text}`).join('');
  throw Object.assign(new Error((json?.detail ?? `HTTP ${answer.status}`) + places), {
    passes: answer.status === 429,
    code: json?.code,
  });
}

// Like send(), but returns the answer's JSON.
export async function request(path, body, signal) {
  const answer = await send(path, body, signal);
  const json = await answer.json().catch(() => null);
  if (signal?.aborted) throw new Error(NO_RESPONSE);
  return json;
}

const withoutEmpty = values =>
  Object.fromEntries(Object.entries(values).filter(([, value]) => (value ?? '') !== ''));

// Runs an operation, and returns {result, missing}. Empty arguments are left out, and a Date is
// sent as its age in milliseconds.
function ask(name, values, signal) {
  const body = withoutEmpty(values);
  for (const [key, value] of Object.entries(body))
    if (value instanceof Date) body[key] = Math.max(1, Date.now() - value);
  return request(`operations/${name}`, body, signal);
}

const WAIVABLE = ['lost-denial', 'void-denial'];

// Like ask(). If the check of denials refuses, the user decides whether that is meant.
export async function call(name, values = {}, signal) {
  const force = values.force ?? [];
  try {
    return await ask(name, values, signal);
  } catch (error) {
    if (!WAIVABLE.includes(error.code) || force.includes(error.code)) throw error;
    error.message = error.message.replace(/ \(--before \S+\)|[,;][^,;]* give --force=\S+.*/g, '');
    if (!confirm(`${error.message}\n\nMake the change anyway?`)) throw error;
    return call(name, {...values, force: [...force, error.code]}, signal);
  }
}

// The queries that the page shows now, by their operation and arguments.
const queries = new Map();
let asked = new Set();

async function load(entry) {
  const start = performance.now();
  const turn = Symbol();
  entry.turn = turn;
  entry.due = Infinity;
  const signal = entry.live ? AbortSignal.timeout(TIMEOUT_MS) : undefined;
  const reply = await ask(entry.name, entry.values, signal).catch(error => ({error}));
  if (turn !== entry.turn) return;
  const now = performance.now();
  Object.assign(entry, {error: null, missing: null}, reply, {loading: false});
  if (!reply.error) entry.at = now;
  if (entry.live || reply.error?.passes)
    entry.due = now + Math.max(reply.error ? LIVE_MS : entry.pause, REST * (now - start));
  redraw();
}

// Returns {loading, result, error, missing, at} at once; the page is drawn again with the answer.
// A live query is repeated while a view shows it, after at least `pause` milliseconds. After an
// error it keeps its last result.
// Any query is repeated if the user had too many calls under way.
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

// Runs one action of the user at a time, and shows its error or the sentence that it returns.
export async function act(action) {
  if (session.acting) return;
  Object.assign(session, {acting: true, outcome: null});
  redraw();
  try {
    const text = await action();
    session.outcome = text ? {text} : null;
  } catch (error) {
    session.outcome = {text: error.message, failed: true};
  }
  session.acting = false;
  refresh();
  redraw();
}

setInterval(() => {
  for (const entry of queries.values())
    if (!document.hidden && entry.due <= performance.now()) load(entry);
}, 500);
