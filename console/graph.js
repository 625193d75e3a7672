// SPDX-License-Identifier: GPL-2.0
// From the rows of flow-history to cards and lines, and to their places.
import dagre from 'dagre';
import {count, service, some} from './words.js';

const MOST_CARDS = 20; // more cannot be read on one screen
const MOST_LINES = 40;
const PHONE_CARDS = 8; // a phone draws so many cards of a larger map
const FAR = 2; // steps from the seeds; a longer chain would make the cards too small
const HUB = 8; // a card with more lines leads everywhere
const COMMON = /^(udp (53|67|123|161|514|547)|tcp (53|9100))$/; // DNS, time, logs, metrics
const ATTEMPTS = 4; // to draw a part of the map without crossings
const MARGIN = 24;
const CARD_HEIGHT = 48;
const LABEL_HEIGHT = 20;

// Returns {nodes: Map by id, edges}. An edge is the traffic of one verdict between two nodes.
export function graphOf(rows) {
  const nodes = new Map(), edges = new Map();
  const node = end => {
    const id = `${end.kind}:${end.name}`;
    if (!nodes.has(id)) nodes.set(id, {...end, id, rows: []});
    return nodes.get(id);
  };
  const all = rows.map(row => ({...row, from: node(row.from), to: node(row.to)}));
  markInfrastructure(all, [...nodes.values()].filter(({inside}) => inside).length);
  for (const row of all) {
    const {from, to, verdict, common} = row, id = [from.id, to.id, verdict, common].join(' ');
    if (!edges.has(id)) edges.set(id, {id, from, to, verdict, common, flows: 0, names: new Set()});
    edges.get(id).flows += row.flows;
    edges.get(id).names.add(service(row));
    for (const end of new Set([from, to])) end.rows.push(row);
  }
  return {nodes, edges: [...edges.values()]};
}

// Traffic is infrastructure by its port, or if one application has it with most others, on one
// service. Drops and traffic with the outside never are: these must not be hidden.
function markInfrastructure(rows, applications) {
  const allowed = rows.filter(row => row.verdict === 'allowed' && row.from.inside && row.to.inside);
  const keys = row => [`from ${row.from.id} ${service(row)}`, `to ${row.to.id} ${service(row)}`];
  const peers = new Map();
  for (const key of allowed.flatMap(keys)) peers.set(key, (peers.get(key) ?? 0) + 1);
  for (const row of allowed)
    row.common = COMMON.test(`${row.proto} ${row.dport}`) ||
      keys(row).some(key => peers.get(key) >= Math.max(5, 0.6 * applications));
}

// Returns as many edges as fit: the nearest to the nodes `seeds`, or else to the first edge. Drops
// and busy lines come first. The way ends at a hub, so the part that is drawn belongs together.
export function fitting(edges, seeds, upright) {
  const urgent = edge => edge.verdict !== 'allowed';
  const rest = edges.toSorted((a, b) => urgent(b) - urgent(a) || b.flows - a.flows);
  const ends = Map.groupBy(edges.flatMap(edge => [edge.from, edge.to]), node => node);
  const steps = new Map([...seeds].map(node => [node, 0])), cards = new Set(), taken = [];
  const added = edge => !cards.has(edge.from) + !cards.has(edge.to);
  const large = ends.size > MOST_CARDS, most = large && upright ? PHONE_CARDS : MOST_CARDS;
  const leadsOn = node => ends.get(node)?.length <= HUB && !(large && steps.get(node) >= FAR);
  const reach = (node, edge) => (!seeds.has(node) && added(edge) && !leadsOn(node)
    ? Infinity : steps.get(node) ?? Infinity);
  const far = edge => Math.min(reach(edge.from, edge), reach(edge.to, edge));
  const enough = () => large && cards.size > (seeds.size ? 0 : most / 2);
  while (taken.length < MOST_LINES) {
    const edge = rest.filter(next => cards.size + added(next) <= most)
      .reduce((best, next) => (best && far(best) <= far(next) ? best : next), null);
    if (!edge || (far(edge) === Infinity && enough())) break;
    const next = far(edge) === Infinity ? 1 : far(edge) + 1;
    for (const node of [edge.from, edge.to]) {
      steps.set(node, steps.get(node) ?? next);
      cards.add(node);
    }
    taken.push(...rest.splice(rest.indexOf(edge), 1));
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

const KINDS = {vport: 'VM', tag: 'VMs', group: 'group', name: 'host name', address: 'address',
  outside: 'other addresses'};
export const kindOf = node => (node.gone ? 'deleted VM'
  : node.kind !== 'vport' && node.vports ? count(node.vports, 'VM') : KINDS[node.kind]);

// Traffic within a node is written on its card. Only a drop there gets a line.
const within = edge => edge.from === edge.to && edge.verdict === 'allowed';

function shapeOf(edges, hidden, withHosts, upright) {
  const byId = (a, b) => a.id.localeCompare(b.id);
  const card = node => {
    const own = edges.find(edge => within(edge) && edge.from === node && !edge.common);
    return {id: node.id, name: cut(node.name), host: withHosts && node.host,
      more: hidden.filter(edge => !within(edge) && [edge.from, edge.to].includes(node)).length,
      detail: cut(kindOf(node) + (own ? ` · ↻ ${some([...own.names].sort(), 1)}` : ''))};
  };
  return {
    upright,
    cards: [...new Set(edges.flatMap(edge => [edge.from, edge.to]))].sort(byId).map(card),
    lines: edges.filter(edge => !within(edge)).sort(byId).map(edge => ({id: edge.id,
      from: edge.from.id, to: edge.to.id, text: cut(some([...edge.names].sort(), 2))})),
  };
}

// A line is level within each column of cards or labels, and bends only between the columns. So it
// crosses no card or label. `columns` has the half width of each, by its x.
function route({stops, start, end}, columns) {
  const way = Math.sign(end.x - start.x);
  let last = start, path = `M${start.x},${start.y}`;
  const level = x => (path += `H${(last = {x, y: last.y}).x}`);
  const bend = (x, y) => {
    const middle = (last.x + x) / 2;
    path += `C${middle},${last.y} ${middle},${y} ${x},${y}`;
    last = {x, y};
  };
  level(start.column + way * columns.get(start.column));
  for (const {x, y} of stops) {
    bend(x - way * (columns.get(x) ?? 0), y);
    level(x + way * (columns.get(x) ?? 0));
  }
  bend(end.column - way * (columns.get(end.column) + 8), end.y);
  level(end.x - way * 6);
  return {path, head: `M${end.x},${end.y}l${-8 * way},-4v8z`};
}

// Gives each line its own place on the sides of its cards, in the order in which the lines leave.
function dock(lines, cards) {
  const sides = new Map();
  for (const line of lines)
    for (const [name, id, next] of [['start', line.from, line.stops[0]],
      ['end', line.to, line.stops.at(-1)]]) {
      const card = cards.get(id), side = Math.sign(next.x - card.x), key = `${side} ${id}`;
      line[name] = {x: card.x + side * card.width / 2, y: card.y, column: card.x, next: next.y};
      sides.set(key, [...sides.get(key) ?? [], line[name]]);
    }
  for (const ends of sides.values())
    ends.sort((a, b) => a.next - b.next).forEach((end, i) =>
      (end.y += (i - (ends.length - 1) / 2) * Math.min(10, (CARD_HEIGHT - 12) / ends.length)));
}

function loop({x, y, width}, card) {
  const way = y > card.y ? 1 : -1, edge = card.y + way * card.height / 2;
  return {path: `M${x - width / 3},${edge}V${y}H${x + width / 3}V${edge}`,
    head: `M${x + width / 3},${edge}l-4,${8 * way}h8z`};
}

// Mirrors a box at the diagonal. An upright map is laid out mirrored, and so are its paths.
const mirror = box =>
  Object.assign(box, {x: box.y, y: box.x, width: box.height, height: box.width});

// Counts the crossings of lines. A line has a stop in each column on its way.
function tangle(lines, cards) {
  const pieces = lines.flatMap(({from, to, stops}) => [...stops, cards.get(to)].map((end, i) =>
    [stops[i - 1] ?? cards.get(from), end].sort((a, b) => a.x - b.x)));
  return pieces.flatMap(([a, b]) =>
    pieces.filter(([c, d]) => a.x === c.x && a.y < c.y && b.y > d.y)).length;
}

// Returns the list in another order for each attempt.
function reordered(list, attempt) {
  const at = Math.floor(list.length * (attempt & ~1) / ATTEMPTS);
  const turned = [...list.slice(at), ...list.slice(0, at)];
  return attempt % 2 ? turned.reverse() : turned;
}

// Lays out one part of the map, below `top`.
function placePart(shape, top, attempt) {
  const ranksep = shape.upright ? 64 : shape.lines.length > 14 ? 120 : 64; // steep lines need more
  const graph = new dagre.graphlib.Graph({multigraph: true, compound: true})
    .setGraph({rankdir: 'LR', nodesep: 22, edgesep: 10, ranksep, marginx: MARGIN});
  const cards = new Map(shape.cards.map(card => [card.id, {...card, height: CARD_HEIGHT, width:
    54 + Math.max(44, widthOf(card.name, '600 14px'), widthOf(card.detail, '11px'))}]));
  const lines = shape.lines.map(line => ({...line, labelpos: 'c', height: LABEL_HEIGHT,
    width: widthOf(line.text, '12px') + 16}));
  const hosts = new Map(shape.cards.filter(card => card.host)
    .map(({host}) => [`host ${host}`, {name: host}]));
  if (shape.upright) [...cards.values(), ...lines].forEach(mirror);
  for (const [id, box] of reordered([...hosts, ...cards], attempt)) graph.setNode(id, box);
  for (const {id, host} of shape.cards) if (host) graph.setParent(id, `host ${host}`);
  for (const line of reordered(lines, attempt)) graph.setEdge(line.from, line.to, line, line.id);
  dagre.layout(graph);
  const boxes = [...cards.values(), ...lines, ...hosts.values()];
  for (const point of [...boxes, ...lines.flatMap(line => line.points)]) point.y += top;

  const columns = new Map(), between = lines.filter(line => line.from !== line.to);
  for (const {x, width} of [...cards.values(), ...between])
    columns.set(x, Math.max(columns.get(x) ?? 0, width / 2));
  for (const line of between) line.stops = line.points.slice(1, -1);
  dock(between, cards);
  for (const line of lines)
    Object.assign(line, line.stops ? route(line, columns) : loop(line, cards.get(line.from)));
  const crossings = tangle(between, cards);
  if (shape.upright) boxes.forEach(mirror);
  return {...graph.graph(), cards: [...cards.values()], lines, hosts: [...hosts.values()],
    crossings};
}

// Splits the shape into the parts that no line and no host's box joins.
function partsOf(shape) {
  const part = new Map(shape.cards.map((card, i) => [card.id, i]));
  const join = (a, b) => {
    const stays = part.get(a), gone = part.get(b);
    part.forEach((number, id) => number === gone && part.set(id, stays));
  };
  for (const {from, to} of shape.lines) join(from, to);
  for (const {id, host} of shape.cards)
    if (host) join(shape.cards.find(card => card.host === host).id, id);
  return [...Map.groupBy(shape.cards, card => part.get(card.id))].map(([number, cards]) =>
    ({...shape, cards, lines: shape.lines.filter(line => part.get(line.from) === number)}));
}

// dagre would interleave the parts, so they are stacked. Its result depends on the order of its
// input, so a part with crossings gets more attempts.
function place(shape) {
  const places = {width: 0, height: MARGIN, cards: [], lines: [], hosts: []};
  for (const part of partsOf(shape)) {
    let best = {crossings: Infinity};
    for (let attempt = 0; attempt < ATTEMPTS && best.crossings; attempt++) {
      const next = placePart(part, places.height, attempt);
      if (next.crossings < best.crossings) best = next;
    }
    places.width = Math.max(places.width, best.width);
    places.height += best.height + MARGIN;
    for (const kind of ['cards', 'lines', 'hosts']) places[kind].push(...best[kind]);
  }
  return shape.upright ? mirror(places) : places;
}

let kept = {};

// Returns {width, height, cards, lines, hosts}; x and y are centres. Calls run from left to right,
// or downwards if `upright`. The same object is returned while only the numbers of flows change.
// A card's `more` counts its edges in `hidden`.
export function layout(edges, hidden, withHosts, upright) {
  const shape = shapeOf(edges, hidden, withHosts, upright), key = JSON.stringify(shape);
  if (kept.key !== key) kept = {key, places: place(shape)};
  return kept.places;
}
