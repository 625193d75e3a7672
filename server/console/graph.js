// SPDX-License-Identifier: GPL-2.0
// From the rows of flow-history to cards and lines, and to their places.
import * as dagre from '@dagrejs/dagre';
import {endOf, nest, nodeId} from './applications.js';
import {collide, lanesOf, placeInGrid, routeAround} from './grid.js';
import {classifyOutside} from './outside.js';
import {onRestore, store} from './storage.js';
import {count, number, service, some, vmNames} from './words.js';

const WHOLE_CARDS = 56; // more cannot be read on one screen
const WHOLE_LINES = 200;
const LAYERED_CARDS = 16; // a whole map with more is laid out in a grid
const MOST_CARDS = 20; // in a part of a larger map
const MOST_LINES = 40;
const PHONE_CARDS = 6;
const FAR = 2; // steps from the seeds; a longer chain would make the cards too small
const HUB = 8; // a card with more lines leads everywhere
const COMMON = /^(udp (53|67|123|161|514|547)|tcp (53|9100))$/; // DNS, time, logs, metrics
const LOGIN = /^tcp (22|3389|598[56])$/; // ssh, RDP and WinRM count as one service
const FEW_ADDRESSES = 3; // more clients on the internet are the public, and not an administrator
const ATTEMPTS = 4; // to draw a part of the map without crossings
const KEPT_LAYOUTS = 8;
const MARGIN = 24;
const CARD_HEIGHT = 48;
const LABEL_HEIGHT = 20;
const ROOMY_WIDTH = 1500; // a wider map is drawn in the compact style
const LEGIBLE = {width: 1800, height: 820}; // a larger layered map gives way to a grid

const edgeId = (from, to, common) => [from, to, common].join(' ');

const withoutMissingTags = name =>
  name
    .split('/')
    .filter(part => part !== '-')
    .join('/') || name;

// Returns {nodes: Map by id, edges}. An edge is the traffic from one node to another. It has the
// `names` of the allowed services, those of the `denied` ones, and the worst verdict.
// `vports` become the `members` of the nodes; with `idle`, even those without traffic get a node.
// `groups` is from endsOfGroups() or endsOfVms(), for the ends that are vports.
export function graphOf(rows, by, vports = [], idle = false, groups = new Map()) {
  const grouped = end => (end.kind === 'vport' && !end.gone && groups.get(end.name)) || end;
  const nodes = new Map();
  const edges = new Map();
  const node = end => {
    const id = nodeId(end);
    if (!nodes.has(id)) nodes.set(id, {...end, id, rows: [], members: [], endName: end.name});
    const own = nodes.get(id);
    if (end.machines) own.machines = end.machines;
    own.counted ??= end.vms ?? end.vports;
    return own;
  };
  const sums = classifyOutside(
    rows.map(row => ({...row, from: grouped(row.from), to: grouped(row.to)})),
  );
  const all = sums.map(row => ({...row, from: node(row.from), to: node(row.to)}));
  markInfrastructure(all, [...nodes.values()].filter(({inside}) => inside).length);
  for (const row of all) {
    const {from, to, verdict} = row;
    const common = Boolean(row.common);
    const id = edgeId(from.id, to.id, common);
    if (!edges.has(id))
      edges.set(id, {id, from, to, verdict, common, flows: 0, names: new Set(), denied: new Set()});
    const edge = edges.get(id);
    edge.flows += row.flows;
    (verdict === 'allowed' ? edge.names : edge.denied).add(service(row));
    if (verdict === 'denied' || edge.verdict === 'allowed') edge.verdict = verdict;
    for (const end of new Set([from, to])) end.rows.push(row);
  }
  for (const vport of by === 'group' ? [] : vports) {
    const end = grouped(endOf(vport, by));
    if (idle || nodes.has(nodeId(end))) node(end).members.push(vport);
  }
  for (const own of nodes.values()) {
    own.vms = Math.max(own.counted ?? 0, idle ? vmNames(own.members).length : 0);
    if (own.kind === 'tag') own.name = withoutMissingTags(own.name);
  }
  nest(nodes.values());
  return {nodes, edges: [...edges.values()]};
}

// Traffic is infrastructure by its port, or if one card has it with most applications, on one
// service. Drops, traffic to the outside, scanners and the public never are, so that they stay
// in sight.
function markInfrastructure(rows, applications) {
  const isPublic = ({scans, isInternet, addresses, kind}) =>
    scans || (isInternet && addresses.size > FEW_ADDRESSES) || (kind === 'outside' && !addresses);
  const allowed = rows.filter(
    row => row.verdict === 'allowed' && row.to.inside && !isPublic(row.from),
  );
  const portOf = row => `${row.proto} ${row.dport}`;
  const outward = row => `${row.from.id} ${LOGIN.test(portOf(row)) ? 'login' : service(row)}`;
  const inward = row => `${row.to.id} ${service(row)}`;
  const isMost = peers => new Set(peers).size >= Math.max(5, 0.6 * applications);
  const internal = allowed.filter(row => row.from.inside);
  const common = [
    internal.filter(row => COMMON.test(portOf(row))),
    ...[...Map.groupBy(allowed, outward).values()].filter(own => isMost(own.map(row => row.to))),
    ...[...Map.groupBy(internal, inward).values()].filter(own => isMost(own.map(row => row.from))),
  ];
  for (const row of common.flat()) row.common = true;
}

export const fitsWhole = (nodes, upright) => !upright && nodes.size <= WHOLE_CARDS;

// Returns as many edges as fit: the nearest to the nodes `seeds`, or else to the first edge. Drops
// and busy lines come first. The way ends at a hub, so the part that is drawn belongs together.
// Without seeds, the scanners' busiest line is always among them.
export function fitting(edges, seeds, upright, whole) {
  const urgent = edge => edge.verdict !== 'allowed' && !edge.from.scans;
  const rest = edges.toSorted((a, b) => urgent(b) - urgent(a) || b.flows - a.flows);
  const seeded = edge => seeds.has(edge.from) || seeds.has(edge.to);
  if (whole) return rest.sort((a, b) => seeded(b) - seeded(a)).slice(0, WHOLE_LINES);
  const ends = Map.groupBy(
    edges.flatMap(edge => [edge.from, edge.to]),
    node => node,
  );
  const steps = new Map([...seeds].map(node => [node, 0]));
  const cards = new Set();
  const taken = [];
  const added = edge => !cards.has(edge.from) + !cards.has(edge.to);
  const most = upright ? PHONE_CARDS : MOST_CARDS;
  const large = ends.size > most;
  const leadsOn = node => ends.get(node)?.length <= HUB && !(large && steps.get(node) >= FAR);
  const reach = (node, edge) =>
    !seeds.has(node) && added(edge) && !leadsOn(node) ? Infinity : (steps.get(node) ?? Infinity);
  const far = edge => Math.min(reach(edge.from, edge), reach(edge.to, edge));
  const enough = () => large && cards.size > (seeds.size ? 0 : most / 2);
  const take = edge => {
    cards.add(edge.from).add(edge.to);
    taken.push(...rest.splice(rest.indexOf(edge), 1));
  };
  const scan = rest.find(edge => edge.from.scans);
  if (scan && !seeds.size) take(scan);
  while (taken.length < MOST_LINES) {
    const edge = rest
      .filter(next => cards.size + added(next) <= most)
      .reduce((best, next) => (best && far(best) <= far(next) ? best : next), null);
    if (!edge || (far(edge) === Infinity && enough())) break;
    const next = far(edge) === Infinity ? 1 : far(edge) + 1;
    for (const node of [edge.from, edge.to]) steps.set(node, steps.get(node) ?? next);
    take(edge);
  }
  return taken;
}

// ---- Layout -------------------------------------------------------------------------------------

const ruler = document.createElement('canvas').getContext('2d');
const cut = text => (text.length > 28 ? `${text.slice(0, 27)}…` : text);

function widthOf(text, font) {
  ruler.font = `${font} ${getComputedStyle(document.body).fontFamily}`;
  return Math.ceil(ruler.measureText(text).width);
}

const KINDS = {
  vport: 'VM',
  tag: 'VMs',
  group: 'group',
  name: 'host name',
  address: 'address',
  outside: 'other addresses',
};

export function kindOf({gone, addresses, kind, vms, machines}) {
  if (gone) return 'deleted VM';
  if (machines && vms) return `${count(vms, 'VM')}, ${number(machines)} outside`;
  if (machines && kind === 'vport') return 'machine outside';
  if (machines) return `${count(machines, 'machine')} outside`;
  if (addresses?.size === 1) return [...addresses][0];
  if (addresses) return `${number(addresses.size)} addresses`;
  return kind !== 'vport' && vms ? count(vms, 'VM') : KINDS[kind];
}

function labelOf({from, names, denied}) {
  if (from.scans && names.size) return `${count(names.size, 'port')} allowed`;
  const list = services => cut(some([...services].sort(), services.size > 2 ? 1 : 2));
  if (names.size && denied.size) return `${list(names)} ✕${denied.size}`;
  return list(names.size ? names : denied);
}

// The compact style has no icons, shorter details and larger type, so that its text stays legible
// when the map is scaled down. The font sizes must agree with those of the style sheet.
function cardWidth({name, detail, brief, frame = ''}, compact) {
  if (compact)
    return (
      26 +
      Math.max(44, widthOf(name, '600 14px'), widthOf(brief, '13px'), widthOf(frame, '600 13px'))
    );
  return 54 + Math.max(44, widthOf(name, '600 14px'), widthOf(detail, '11px'));
}

const sizedCard = (card, compact) => ({
  ...card,
  width: cardWidth(card, compact),
  height: CARD_HEIGHT,
});
const sizedLine = (line, compact) => ({
  ...line,
  width: widthOf(line.text, compact ? '14px' : '12px') + 16,
  height: LABEL_HEIGHT,
});

// Traffic within a node is written on its card.
const within = edge => edge.from === edge.to;

// Leaves out the application if a frame names it.
function titleOf({kind, name}, frame) {
  const begins = separator => name.toLowerCase().startsWith(frame.toLowerCase() + separator);
  return kind === 'tag' && frame && ['/', '-'].some(begins) ? name.slice(frame.length + 1) : name;
}

function shapeOf(all, edges, hidden, withHosts, upright) {
  const byId = (a, b) => a.id.localeCompare(b.id);
  const frameOf = node => {
    if (withHosts) return node.host ? `Host ${node.host}` : undefined;
    return all ? node.application : undefined;
  };
  const grid = Boolean(withHosts || all?.length > LAYERED_CARDS || all?.some(frameOf));
  const nodes = grid && all ? all : [...new Set(edges.flatMap(edge => [edge.from, edge.to]))];
  const card = node => {
    const own = edges.find(edge => within(edge) && edge.from === node && !edge.common);
    const frame = frameOf(node);
    const denied = own?.denied.size ? ` ✕${own.denied.size}` : '';
    return {
      id: node.id,
      name: cut(titleOf(node, frame)),
      fullName: cut(node.name),
      inside: node.inside,
      frame: frame && cut(frame),
      verdict: own?.verdict,
      more: hidden.filter(edge => !within(edge) && [edge.from, edge.to].includes(node)).length,
      brief: cut(kindOf(node) + (own ? ` · ↻ ${own.names.size || ''}` : '')) + denied,
      detail: cut(kindOf(node) + (own ? ` · ↻ ${some([...own.names].sort(), 1)}` : '')) + denied,
    };
  };
  return {
    upright,
    grid,
    whole: Boolean(all),
    cards: nodes.toSorted(byId).map(card),
    lines: edges
      .filter(edge => !within(edge))
      .sort(byId)
      .map(edge => ({
        id: edge.id,
        from: edge.from.id,
        to: edge.to.id,
        common: edge.common,
        style: [edge.verdict, edge.names.size > 0, edge.from.scans].join(),
        text: labelOf(edge),
      })),
  };
}

// A line is level within each column of cards or labels, and bends only between the columns. So it
// crosses no card or label. `columns` has the half width of each, by its x.
function route({stops, start, end}, columns) {
  const way = Math.sign(end.x - start.x);
  let last = start;
  let path = `M${start.x},${start.y}`;
  const points = [start];
  const level = x => {
    last = {x, y: last.y};
    path += `H${x}`;
    points.push(last);
  };
  const bend = (x, y) => {
    const middle = (last.x + x) / 2;
    path += `C${middle},${last.y} ${middle},${y} ${x},${y}`;
    last = {x, y};
    points.push(last);
  };
  level(start.column + way * columns.get(start.column));
  for (const {x, y} of stops) {
    bend(x - way * (columns.get(x) ?? 0), y);
    level(x + way * (columns.get(x) ?? 0));
  }
  bend(end.column - way * (columns.get(end.column) + 8), end.y);
  level(end.x - way * 6);
  return {points, path, head: `M${end.x},${end.y}l${-8 * way},-4v8z`};
}

// Gives each line its own place on the sides of its cards, in the order in which the lines leave.
function dock(lines, cards) {
  const sides = new Map();
  for (const line of lines)
    for (const [name, id, next] of [
      ['start', line.from, line.stops[0]],
      ['end', line.to, line.stops.at(-1)],
    ]) {
      const card = cards.get(id);
      const side = Math.sign(next.x - card.x);
      const key = `${side} ${id}`;
      line[name] = {x: card.x + (side * card.width) / 2, y: card.y, column: card.x, next: next.y};
      sides.set(key, [...(sides.get(key) ?? []), line[name]]);
    }
  for (const ends of sides.values())
    for (const [i, end] of ends.sort((a, b) => a.next - b.next).entries())
      end.y += (i - (ends.length - 1) / 2) * Math.min(10, (CARD_HEIGHT - 12) / ends.length);
}

// Mirrors a box at the diagonal. An upright map is laid out mirrored, and so are its paths.
const mirror = box =>
  Object.assign(box, {x: box.y, y: box.x, width: box.height, height: box.width});

// Counts the crossings of lines. A line has a stop in each column on its way.
function tangle(lines, cards) {
  const pieces = lines.flatMap(({from, to, stops}) =>
    [...stops, cards.get(to)].map((end, i) =>
      [stops[i - 1] ?? cards.get(from), end].sort((a, b) => a.x - b.x),
    ),
  );
  return pieces.flatMap(([a, b]) =>
    pieces.filter(([c, d]) => a.x === c.x && a.y < c.y && b.y > d.y),
  ).length;
}

// Returns the list in another order for each attempt.
function reordered(list, attempt) {
  const at = Math.floor((list.length * (attempt & ~1)) / ATTEMPTS);
  const turned = [...list.slice(at), ...list.slice(0, at)];
  return attempt % 2 ? turned.reverse() : turned;
}

// Gives a path to each line that has `stops`. `cards` is a Map by id.
function connect(lines, cards) {
  const columns = new Map();
  for (const {x, width} of [...cards.values(), ...lines])
    columns.set(x, Math.max(columns.get(x) ?? 0, width / 2));
  dock(lines, cards);
  for (const line of lines) Object.assign(line, route(line, columns));
}

// Width is scarce on each screen. Along the calls that is `ranksep`, across them `nodesep`.
function gapsOf({upright, compact}) {
  if (upright) return {ranksep: 44, nodesep: 12, edgesep: 6};
  if (compact) return {ranksep: 44, nodesep: 22, edgesep: 12};
  return {ranksep: 60, nodesep: 36, edgesep: 18};
}

// Lays out one part of the map, below `top`.
function placePart(shape, top, attempt) {
  const graph = new dagre.Graph({multigraph: true}).setGraph({
    rankdir: 'LR',
    ...gapsOf(shape),
    marginx: MARGIN,
  });
  const cards = new Map(shape.cards.map(card => [card.id, sizedCard(card, shape.compact)]));
  const lines = shape.lines.map(line => ({...sizedLine(line, shape.compact), labelpos: 'c'}));
  if (shape.upright) [...cards.values(), ...lines].forEach(mirror);
  for (const [id, box] of reordered([...cards], attempt)) graph.setNode(id, box);
  for (const line of reordered(lines, attempt)) graph.setEdge(line.from, line.to, line, line.id);
  dagre.layout(graph);
  const boxes = [...cards.values(), ...lines];
  for (const point of [...boxes, ...lines.flatMap(line => line.points)]) point.y += top;

  for (const line of lines) line.stops = line.points.slice(1, -1);
  const crossings = tangle(lines, cards);
  if (shape.upright) boxes.forEach(mirror);
  return {
    ...graph.graph(),
    cards: [...cards.values()],
    lines,
    crossings,
  };
}

// Splits the shape into the parts that no line joins.
function partsOf(shape) {
  const part = new Map(shape.cards.map((card, i) => [card.id, i]));
  const join = (a, b) => {
    const stays = part.get(a);
    const gone = part.get(b);
    for (const [id, number] of part) if (number === gone) part.set(id, stays);
  };
  for (const {from, to} of shape.lines) join(from, to);
  return [...Map.groupBy(shape.cards, card => part.get(card.id))].map(([number, cards]) => ({
    ...shape,
    cards,
    lines: shape.lines.filter(line => part.get(line.from) === number),
  }));
}

// dagre would interleave the parts, so they are stacked. Its result depends on the order of its
// input, so a part with crossings gets more attempts.
function placeParts(shape, attempts) {
  const places = {
    width: 0,
    height: MARGIN,
    cards: [],
    lines: [],
    frames: [],
    compact: shape.compact,
  };
  for (const part of partsOf(shape)) {
    let best = {crossings: Infinity};
    for (let attempt = 0; attempt < attempts && best.crossings; attempt++) {
      const next = placePart(part, places.height, attempt);
      if (next.crossings < best.crossings) best = next;
    }
    places.width = Math.max(places.width, best.width);
    places.height += best.height + MARGIN;
    for (const kind of ['cards', 'lines']) places[kind].push(...best[kind]);
  }
  return shape.upright ? mirror(places) : places;
}

function place(shape) {
  if (!shape.grid) {
    const compact = shape.upright || placeParts(shape, 1).width > ROOMY_WIDTH;
    const places = placeParts({...shape, compact}, ATTEMPTS);
    const legible = places.width <= LEGIBLE.width && places.height <= LEGIBLE.height;
    if (legible || !shape.whole) return routed(places, shape.upright);
  }
  const cards = shape.cards.map(card => sizedCard(card, true));
  const lines = shape.lines.map(line => sizedLine(line, true));
  return routed({...placeInGrid(cards, lines, shape.upright), compact: true}, shape.upright);
}

const selections = new WeakMap(); // the last result of onlyLinesOf() for each layout

// Returns the layout with only the lines of the cards `ids`. The cards stay in place, unless a
// single card's lines then lack room for a label: it is drawn with only its peers instead.
export function onlyLinesOf(places, ids, upright) {
  if (selections.get(places)?.key === ids.join()) return selections.get(places).own;
  const lines = places.lines.filter(line => ids.includes(line.from) || ids.includes(line.to));
  const copies = () => lines.map(line => ({...line, bare: false}));
  let own = {...places, lines: copies()};
  routeAround(
    own,
    own.lines.filter(line => !line.stops),
  );
  if (ids.length === 1 && own.lines.some(line => line.bare)) {
    const cards = places.cards
      .filter(({id}) => lines.some(line => line.from === id || line.to === id))
      .map(card => ({...card, name: card.fullName}));
    own = routed(placeParts({cards, lines: copies(), upright, compact: true}, ATTEMPTS), upright);
  }
  selections.set(places, {key: ids.join(), own});
  return own;
}

// ---- Keeping the layout -------------------------------------------------------------------------

// Moves the box to the free spot that is nearest to a point. A full map grows at the bottom.
function placeNear(box, point, places) {
  const {width, height} = places;
  const spots = [];
  const taken = [
    ...places.cards,
    ...places.frames,
    ...places.lines,
    ...places.lines.flatMap(lanesOf),
  ];
  for (let x = box.width / 2; x < width - box.width / 2; x += LABEL_HEIGHT)
    for (let y = box.height / 2; y < height - box.height / 2; y += LABEL_HEIGHT) spots.push({x, y});
  const distance = ({x, y}) => Math.hypot(x - point.x, y - point.y);
  const spot = spots
    .sort((a, b) => distance(a) - distance(b))
    .find(next => !taken.some(other => collide({...box, ...next}, other, 18)));
  const below = {x: spots[0]?.x ?? width / 2, y: height + (box.height + MARGIN) / 2};
  if (!spot) places.height += box.height + MARGIN;
  Object.assign(box, spot ?? below);
}

const find = (list, id) => list.find(item => item.id === id);

// External cards are named after the policy's groups, so a new policy can rename all of them.
// Returns the previous layout with the id of each such card that has gone replaced by that of the
// new card that shares most of its lines.
function withSuccessors(previous, shape) {
  const onlyIn = (one, other) =>
    one.cards.filter(card => !card.inside && !find(other.cards, card.id)).map(card => card.id);
  const peers = (id, {lines}) =>
    lines
      .filter(line => line.from === id || line.to === id)
      .map(line => (line.from === id ? `to ${line.to}` : `from ${line.from}`));
  const pairs = onlyIn(previous, shape).flatMap(gone =>
    onlyIn(shape, previous).map(id => ({
      gone,
      id,
      shared: peers(id, shape).filter(peer => peers(gone, previous).includes(peer)).length,
    })),
  );
  const successors = new Map();
  for (const {gone, id, shared} of pairs.sort((a, b) => b.shared - a.shared))
    if (shared && !successors.has(gone) && ![...successors.values()].includes(id))
      successors.set(gone, id);
  const renamed = id => successors.get(id) ?? id;
  return {
    ...previous,
    cards: previous.cards.map(card => ({...card, id: renamed(card.id)})),
    lines: previous.lines.map(line => ({
      ...line,
      id: edgeId(renamed(line.from), renamed(line.to), line.common),
    })),
  };
}

// Whether a third of the VMs' cards and of the lines among them is new. External cards do not
// count, since they must never make the VMs' cards move.
function isMuchNew(previous, shape) {
  const isInside = id => find(shape.cards, id).inside;
  const known = [...previous.cards, ...previous.lines];
  const items = [
    ...shape.cards.filter(card => card.inside),
    ...shape.lines.filter(line => isInside(line.from) && isInside(line.to)),
  ];
  return items.filter(({id}) => !find(known, id)).length > items.length / 3;
}

// Returns the best point for a new card: before a card that it calls, or else after a caller.
function besidePeers(card, {lines, upright}, places) {
  const peer = (own, other) =>
    lines
      .filter(line => line[own] === card.id)
      .map(line => find(places.cards, line[other]))
      .find(Boolean);
  const called = peer('from', 'to');
  const near = called ?? peer('to', 'from');
  const way = called ? -1 : 1;
  if (!near) return {x: 0, y: places.height};
  if (upright) return {x: near.x, y: near.y + way * 2.5 * CARD_HEIGHT};
  return {x: near.x + way * (near.width + card.width), y: near.y};
}

// Gives each line its path. One that has no `stops`, or would cross a card or label, goes around.
function routed(places, upright) {
  const {cards, lines} = places;
  const layered = lines.filter(line => line.stops);
  const boxes = [...cards, ...layered];
  if (upright) boxes.forEach(mirror);
  connect(layered, new Map(cards.map(card => [card.id, card])));
  if (upright) [...boxes, ...layered.flatMap(line => line.points)].forEach(mirror);
  const crosses = line =>
    lanesOf(line).some(lane => boxes.some(box => box !== line && collide(lane, box, -1)));
  routeAround(
    places,
    lines.filter(line => !line.stops || crosses(line)),
  );
  return places;
}

// Fits a changed shape into the previous layout. A card or label keeps its place unless it has
// grown into another one; then labels yield to cards, and external cards to those of VMs.
function extend(previous, shape) {
  const places = {...previous, cards: [], lines: [], extended: true};
  // Adds the item at its previous place. False if it has none, or if that is taken.
  const keep = (kind, item) => {
    const before = find(previous[kind], item.id);
    const box = {...before, ...item, width: Math.max(item.width, before?.columnWidth ?? 0)};
    if (!before || [...places.cards, ...places.lines].some(other => collide(box, other)))
      return false;
    places[kind].push(box);
    return true;
  };
  const newCards = shape.cards
    .toSorted((a, b) => Boolean(b.inside) - Boolean(a.inside))
    .map(card => sizedCard(card, places.compact))
    .filter(card => !keep('cards', card));
  const hasNewEnd = line => find(newCards, line.from) || find(newCards, line.to);
  const newLines = shape.lines
    .map(line => sizedLine(line, places.compact))
    .filter(
      line => hasNewEnd(line) || !find(previous.lines, line.id)?.stops || !keep('lines', line),
    );
  for (const card of newCards) {
    placeNear(card, besidePeers(card, shape, places), places);
    places.cards.push(card);
  }
  places.lines.push(...newLines);
  return routed(places, shape.upright);
}

const framed = ({cards}) =>
  cards
    .flatMap(({id, frame}) => (frame ? [id, frame] : []))
    .sort()
    .join();

// The most recent layouts as {scope, key, places}, newest first.
let layouts = [];
onRestore('layouts', stored => (layouts = stored));

function remember(next) {
  layouts = [next, ...layouts.filter(({scope}) => scope !== next.scope)].slice(0, KEPT_LAYOUTS);
  store('layouts', layouts);
}

// Forgets the layout that is on the screen, in all scopes that share it.
export const forgetLayout = () => (layouts = layouts.filter(({key}) => key !== layouts[0].key));

// Returns {width, height, cards, lines, frames, compact, extended}; x and y are centres. Calls run
// from left to right, or downwards if `upright`. A card's `more` counts its edges in `hidden`.
// Within one `scope`, new traffic, a new policy and a reload leave the drawn cards in place.
// `all` has the nodes, if the whole map is drawn.
export function layout(all, edges, hidden, withHosts, upright, scope) {
  const shape = shapeOf(all, edges, hidden, withHosts, upright);
  const key = JSON.stringify(shape);
  if (layouts[0]?.key === key && layouts[0].scope === scope) return layouts[0].places;
  const previous = layouts.find(kept => kept.scope === scope);
  let places = [layouts[0], previous].find(kept => kept?.key === key)?.places;
  if (
    !places &&
    previous &&
    framed(previous.places) === framed(shape) &&
    !isMuchNew(previous.places, shape)
  )
    places = extend(withSuccessors(previous.places, shape), shape);
  remember({scope, key, places: places ?? place(shape)});
  return layouts[0].places;
}
