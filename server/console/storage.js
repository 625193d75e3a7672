// SPDX-License-Identifier: GPL-2.0
// What a tab keeps across a reload, such as the draft. It belongs to one user with one set of
// rights, and no module gets any of it before the server has said who is logged in.

/** @type {Map<string, (value: any) => void>} */
const restorers = new Map();

/**
 * @param {string} name
 * @param {(value: any) => void} take gets what the same user has stored, before the first view
 */
export const onRestore = (name, take) => restorers.set(name, take);

/**
 * @param {string} name
 * @param {unknown} value
 * @returns {boolean} false if the storage is full, so that the value lasts only until a reload
 */
export function store(name, value) {
  try {
    sessionStorage.setItem(name, JSON.stringify(value));
    return true;
  } catch {
    sessionStorage.removeItem(name);
    return false;
  }
}

/**
 * Restores this user's values, and discards those of any other.
 * @param {{id: string, role: string, tiers?: string[], networks?: string[]}} user
 * @param {() => void} replaced is called when another user logs in in another tab, since all tabs
 *     share one session
 */
export function openStorage({id, role, tiers, networks}, replaced) {
  const owner = JSON.stringify([id, role, tiers, networks]);
  if (sessionStorage.getItem('owner') !== owner) sessionStorage.clear();
  sessionStorage.setItem('owner', owner);
  for (const [name, take] of restorers) {
    const text = sessionStorage.getItem(name);
    if (text) take(JSON.parse(text));
  }
  const tabs = new BroadcastChannel('owner');
  tabs.addEventListener('message', ({data}) => data === owner || replaced());
  tabs.postMessage(owner);
}
