// SPDX-License-Identifier: GPL-2.0
// Sorts the external addresses that are in no group into scanners, private networks and the
// internet, so that the map can tell them apart.

const SCAN_PORTS = 4; // a source that tries so many ports without an answer is a scanner
// RFC 1918, RFC 6598, link-local and RFC 4193
const PRIVATE = [
  /^10\./,
  /^172\.(1[6-9]|2\d|3[01])\./,
  /^192\.168\./,
  /^169\.254\./,
  /^100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\./,
  /^f[cd]\w\w:/,
  /^fe80:/,
];
const MULTICAST = /^(22[4-9]\.|23\d\.|255\.|ff\w\w:)/;

function findScanners(rows) {
  const probes = rows.filter(
    row =>
      row.from.kind === 'address' &&
      !row.answered &&
      !row.multicast &&
      ['tcp', 'udp'].includes(row.proto),
  );
  // The flow log omits the port if a source has tried too many.
  const scans = own =>
    own.some(row => !row.dport) || new Set(own.map(row => row.dport)).size >= SCAN_PORTS;
  return new Set(
    [...Map.groupBy(probes, row => row.from.name)]
      .filter(([, own]) => scans(own))
      .map(([address]) => address),
  );
}

// Returns the rows of flow-history with one end for each class, which lists its `addresses`.
export function classifyOutside(rows) {
  const scanners = findScanners(rows);
  const classes = new Map();
  const sums = new Map();
  const nameOf = (address, role) => {
    if (role === 'clients' && scanners.has(address)) return 'Scanners';
    if (address === '0.0.0.0') return 'Clients without an address';
    if (MULTICAST.test(address)) return 'Multicast';
    return `${PRIVATE.some(range => range.test(address)) ? 'Private' : 'Internet'} ${role}`;
  };
  const classOf = (end, role) => {
    if (end.kind !== 'address') return end;
    const name = nameOf(end.name, role);
    if (!classes.has(name))
      classes.set(name, {
        kind: 'outside',
        name,
        scans: name === 'Scanners',
        isInternet: name.startsWith('Internet'),
        addresses: new Set(),
      });
    classes.get(name).addresses.add(end.name);
    return classes.get(name);
  };
  for (const row of rows) {
    const from = classOf(row.from, 'clients');
    const to = classOf(row.to, 'servers');
    const key = JSON.stringify([
      from.kind,
      from.name,
      to.kind,
      to.name,
      row.network,
      row.proto,
      row.dport,
      row.icmp_type,
      row.verdict,
    ]);
    sums.set(key, {...row, from, to, flows: row.flows + (sums.get(key)?.flows ?? 0)});
  }
  return [...sums.values()];
}
