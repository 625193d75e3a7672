// SPDX-License-Identifier: GPL-2.0
// Relates the VMs to the cards of the map, and the cards to applications.
import {session} from './api.js';
import {groupByVm} from './words.js';

const SCOPES = [/^tenant$/i, /^env(ironment)?$/i, /^k8s:namespace$/];
const ROLE = /^(role|tier|component)$/i;

const namesApplication = key => session.me.application_keys.includes(key.toLowerCase());

export const nodeId = ({kind, name}) => `${kind}:${name}`;

const commonest = texts =>
  [...Map.groupBy(texts, text => text).values()].sort((a, b) => b.length - a.length)[0]?.[0];

// Maps each vport's name to the end for its group of policy-suggest, unless it stands for itself.
export const endsOfGroups = (groups = []) =>
  new Map(
    groups
      .filter(({name, vports}) => vports.join() !== name)
      .flatMap(({name, vports, vms}) => {
        const machines = vports.filter(vport => vport.startsWith('machine/')).length;
        return vports.map(vport => [vport, {kind: 'tag', name, inside: true, vms, machines}]);
      }),
  );

// Likewise for the VMs with several NICs, each of which has the end of its first.
export const endsOfVms = vports =>
  new Map(
    groupByVm(vports)
      .filter(({nics}) => nics.length > 1)
      .flatMap(({nics}) => {
        const [{name, host}] = nics;
        const end = {kind: 'vport', name, host, inside: true, nics: nics.map(nic => nic.name)};
        return nics.map(nic => [nic.name, end]);
      }),
  );

// Returns names that select exactly the VMs `chosen` of `all`: their tags, where these suffice.
export function labelsOf(chosen, all, by) {
  const names = new Set(chosen.map(vport => vport.name));
  return [...Map.groupBy(all, vport => endOf(vport, by).name)].flatMap(([label, vports]) => {
    const own = vports.map(vport => vport.name).filter(name => names.has(name));
    return own.length === vports.length ? [label] : own;
  });
}

// Returns the sum_by of flow-history for a fleet that is too large to be read by VM: the tags with
// which policy-suggest begins, as far as this sample has them.
export function usualGrouping(vports) {
  const all = vports.flatMap(vport => Object.keys(vport.tags ?? {}));
  const keys = [
    commonest(all.filter(namesApplication)),
    ...[...SCOPES, ROLE].map(pattern => commonest(all.filter(key => pattern.test(key)))),
  ];
  return keys.some(Boolean) ? `tag:${keys.filter(Boolean).join()}` : 'tag';
}

// Returns the end under which flow-history sums a vport, unless it sums by group.
export function endOf({name, tags, host}, by) {
  const keys = by.startsWith('tag:') ? by.slice('tag:'.length).split(',') : [];
  const values = keys.map(key => tags?.[key]);
  if (values.every(value => value === undefined)) return {kind: 'vport', name, host, inside: true};
  return {kind: 'tag', name: values.map(value => value ?? '-').join('/'), inside: true};
}

// Sets the `application` of the nodes that share theirs with another one.
export function nest(nodes) {
  const tagOf = ({tags}) => Object.entries(tags ?? {}).find(([key]) => namesApplication(key))?.[1];
  const shared = ({members}) => {
    const [first, ...rest] = members.map(vport => tagOf(vport));
    return rest.every(name => name === first) && first;
  };
  for (const [name, own] of Map.groupBy(nodes, shared)) {
    if (!name || own.length < 2) continue;
    for (const node of own) node.application = name;
  }
}
