// SPDX-License-Identifier: GPL-2.0
// The layout of a nested or crowded map: cards in rows and columns, and lines that go around them.
// A layered layout of such a map would be several screens large.

const TRACK = 8; // the distance between parallel lines
const ROW = 12 * TRACK;
const GUTTER = 8 * TRACK;
const SHUFFLES = 12000;
const LABELLED_CARDS = 20; // of VMs: on a map with more, a line makes no detour for its label

export const collide = (a, b, gap = 4) =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 + gap &&
  Math.abs(a.y - b.y) < (a.height + b.height) / 2 + gap;

// Returns boxes that cover a line.
export const lanesOf = ({points = []}) =>
  points.slice(1).map((end, i) => ({
    x: (points[i].x + end.x) / 2,
    y: (points[i].y + end.y) / 2,
    width: Math.abs(points[i].x - end.x),
    height: Math.abs(points[i].y - end.y),
  }));

// ---- Cards --------------------------------------------------------------------------------------

// Fills columns with the stacks of cards, in their order. Returns the width of the map.
function fillColumns(stacks, rows, gutter = GUTTER) {
  const columns = [[]];
  for (const stack of stacks) {
    if (columns.at(-1).length + stack.length > rows) columns.push([]);
    columns.at(-1).push(...stack);
  }
  let left = 5 * TRACK;
  for (const column of columns) {
    const widest = Math.max(...column.map(card => card.width));
    const width = Math.ceil(widest / (2 * TRACK)) * 2 * TRACK;
    column.forEach((card, row) => {
      card.x = left + width / 2;
      card.y = (row + 0.75) * ROW;
      card.columnWidth = width;
    });
    if (width) left += width + gutter;
  }
  return left - gutter + 5 * TRACK;
}

// Places the cards so that those of a `frame` stand together, and that the lines are short and run
// to the right. This is threshold accepting with a fixed seed, so a map always looks the same.
export function placeInGrid(cards, lines, upright) {
  const rows = Math.ceil(upright ? cards.length / 2 : Math.min(7, Math.sqrt(cards.length) + 0.5));
  const screen = upright ? 400 : 1440;
  const stacks = [];
  for (const own of Map.groupBy(cards, card => card.frame?.toLowerCase() ?? card).values())
    while (own.length) stacks.push(own.splice(0, rows));
  for (let gaps = 0; gaps < rows; gaps++) stacks.push([{width: 0}]);
  const pairs = lines
    .filter(line => !line.common)
    .map(line => [line.from, line.to].map(id => cards.find(card => card.id === id)));
  const length = ([a, b]) => Math.abs(a.y - b.y) + Math.max(b.x - a.x, 1.5 * (a.x - b.x));
  const cost = () => {
    const excess = Math.max(0, fillColumns(stacks, rows) - screen);
    return pairs.reduce((sum, pair) => sum + length(pair), 10 * excess);
  };
  let seed = 1;
  const random = list => {
    seed = (seed * 48271) % 2147483647;
    return seed % list.length;
  };
  let present = cost();
  for (let left = SHUFFLES; left > 0; left--) {
    const list = left % 4 ? stacks : stacks[random(stacks)];
    const [a, b] = [random(list), random(list)];
    [list[a], list[b]] = [list[b], list[a]];
    const next = cost();
    if (next <= present + (8 * ROW * left) / SHUFFLES) present = next;
    else [list[a], list[b]] = [list[b], list[a]];
  }
  let gutter = 2 * GUTTER;
  while (gutter > GUTTER && fillColumns(stacks, rows, gutter) > screen) gutter -= TRACK;
  const width = fillColumns(stacks, rows, gutter);
  for (const card of cards) card.width = card.columnWidth;
  const frames = stacks
    .filter(([first]) => first.frame)
    .map(stack => ({
      name: stack[0].frame,
      x: stack[0].x,
      y: (stack[0].y + stack.at(-1).y) / 2 - TRACK,
      width: stack[0].width + TRACK,
      height: (stack.length - 1) * ROW + stack[0].height + 3 * TRACK,
    }));
  return {width, height: (rows + 0.75) * ROW, cards, lines, frames};
}

// ---- Lines --------------------------------------------------------------------------------------

// The costs of a step from one point of the grid to the next.
const COSTS = {joined: 2, free: 3, close: 3, bend: 12, crossing: 8, overlap: 60};

// Returns the cheapest way between two sets of points, by Dijkstra's algorithm with a bucket queue.
// A state is twice a point, plus 1 if the line is vertical there.
function cheapestWay({across, blocked, owners}, starts, ends, owner) {
  const costs = new Int32Array(2 * blocked.length).fill(2 ** 30);
  const before = new Int32Array(2 * blocked.length).fill(-1);
  const queue = [starts.flatMap(point => [2 * point, 2 * point + 1])];
  const steps = [1, -1, across, -across];
  for (const state of queue[0]) costs[state] = 0;
  for (let cost = 0; cost < queue.length; cost++)
    for (const state of queue[cost] ?? []) {
      if (costs[state] < cost) continue;
      if (ends.has(state >> 1)) {
        const way = [];
        for (let at = state; at >= 0; at = before[at]) way.unshift(at);
        return way;
      }
      for (const step of steps) {
        const point = (state >> 1) + step;
        const next = 2 * point + (Math.abs(step) > 1);
        if (blocked[point] !== 0 && !ends.has(point)) continue;
        const aside = next & 1 ? 1 : across;
        const bends = (next ^ state) & 1;
        let sum = cost + (owners[next] === owner ? COSTS.joined : COSTS.free);
        if (blocked[point + aside] || blocked[point - aside]) sum += COSTS.close;
        if (bends) sum += blocked[point] ? COSTS.overlap : COSTS.bend;
        if (owners[next] && owners[next] !== owner) sum += COSTS.overlap;
        if (owners[next ^ 1] && owners[next ^ 1] !== owner) sum += COSTS.crossing;
        if (sum >= costs[next]) continue;
        costs[next] = sum;
        before[next] = state;
        queue[sum] ??= [];
        queue[sum].push(next);
      }
    }
  return [];
}

// Returns the path with rounded corners, which show the direction in which a line joins another.
function drawn(points) {
  const near = (a, b, far) =>
    `${a.x + far * Math.sign(b.x - a.x)},${a.y + far * Math.sign(b.y - a.y)}`;
  const corners = points
    .slice(1, -1)
    .map((at, i) => `L${near(at, points[i], 5)}Q${at.x},${at.y} ${near(at, points[i + 2], 5)}`);
  const [last, end] = points.slice(-2);
  const [x, y] = [4 * Math.sign(last.x - end.x), 4 * Math.sign(last.y - end.y)];
  return {
    path: `M${points[0].x},${points[0].y}${corners.join('')}L${near(end, last, 4)}`,
    head: `M${end.x},${end.y}l${2 * x + y},${2 * y + x}l${-2 * y},${-2 * x}z`,
  };
}

// Routes `lines` around the cards, the frames' titles and the labels of the other lines. Lines of
// one style to one card may join. A line gets its label where nothing else is. Without such a
// place it makes a detour to one, or on a large map stays `bare`.
export function routeAround(places, lines) {
  const across = Math.ceil(places.width / TRACK) + 1;
  const size = across * Math.ceil(places.height / TRACK);
  const grid = {across, blocked: new Uint8Array(size), owners: new Int16Array(2 * size)};
  const pointsOf = ({x, y, width, height}) => {
    const track = at => Math.round(at / TRACK);
    const points = [];
    for (let row = track(y - height / 2); row <= track(y + height / 2); row++)
      for (let column = track(x - width / 2); column <= track(x + width / 2); column++)
        points.push(row * across + column);
    return points;
  };
  const cardOf = id => places.cards.find(card => card.id === id);
  // A card's corners are round, so no line ends there.
  const docks = card => [
    ...pointsOf({...card, width: card.width - card.height}),
    ...pointsOf({...card, height: card.height - (card.inside ? 2 : 4) * TRACK}),
  ];
  const others = places.lines.filter(line => !lines.includes(line));
  const titles = places.frames.map(box => ({...box, y: box.y - box.height / 2 + 10, height: 16}));
  const boxes = [
    ...places.cards,
    ...titles.map(box => ({...box, width: box.width - TRACK})),
    ...others,
  ];
  for (const point of boxes.flatMap(pointsOf)) grid.blocked[point] = 1;
  for (let point = 0; point < size; point += across) grid.blocked[point] = 1;
  for (const lane of others.flatMap(lanesOf))
    for (const point of pointsOf(lane)) grid.owners[2 * point + (lane.height > lane.width)] = -1;

  const span = ({from, to}) =>
    Math.hypot(cardOf(from).x - cardOf(to).x, cardOf(from).y - cardOf(to).y);
  const ownerOf = line =>
    1 + lines.findIndex(other => other.to === line.to && other.style === line.style);
  const placeOf = point => ({x: (point % across) * TRACK, y: Math.floor(point / across) * TRACK});
  const leg = (line, starts, ends) => cheapestWay(grid, starts, new Set(ends), ownerOf(line));
  const ways = new Map();
  const follow = (line, states) => {
    const way = states.map(state => placeOf(state >> 1));
    const isCorner = (_, i) => !i || i === way.length - 1 || (states[i] ^ states[i + 1]) & 1;
    const straight = [line.from, line.to].map(cardOf).map(({x, y}) => ({x, y}));
    for (const state of states) grid.owners[state] ||= ownerOf(line);
    line.points = way.length > 1 ? way.filter(isCorner) : straight;
    Object.assign(line, drawn(line.points), {stops: null});
    ways.set(line, way);
  };
  // Returns a test of whether the line's label has room at a place.
  const roomFor = line => {
    const lanes = [...others, ...ways.keys()].filter(other => other !== line).flatMap(lanesOf);
    const fits = box =>
      Math.abs(2 * box.x - places.width) + box.width < places.width &&
      Math.abs(2 * box.y - places.height) + box.height < places.height &&
      !boxes.some(other => collide(box, other, 7)) &&
      !lanes.some(lane => collide(box, lane, 3));
    return ({x, y}) => fits({x, y, width: line.width, height: line.height});
  };
  const label = (line, spot) => {
    Object.assign(line, spot, {bare: !spot});
    if (!spot) return;
    boxes.push(line);
    for (const point of pointsOf({...line, height: line.height + 2})) grid.blocked[point] = 1;
  };
  const middleSpot = (line, way) => {
    const spots = way.filter(roomFor(line));
    return spots[spots.length >> 1];
  };
  const direct = line => leg(line, docks(cardOf(line.from)), docks(cardOf(line.to)));
  // Returns the way through the nearest place that has room for the label.
  const detour = line => {
    const [from, to] = [cardOf(line.from), cardOf(line.to)];
    const length = ({x, y}) => Math.hypot(x - from.x, y - from.y) + Math.hypot(x - to.x, y - to.y);
    const spot = Array.from({length: size}, (_, point) => placeOf(point))
      .map(at => ({...at, far: length(at)}))
      .sort((a, b) => a.far - b.far)
      .find(roomFor(line));
    if (!spot) return null;
    const via = pointsOf({...spot, width: 0, height: 0});
    const there = leg(line, docks(from), via);
    // The second leg must not run back along the first.
    const walked = there.slice(1, -1).map(state => state >> 1);
    for (const point of walked) grid.blocked[point] = 1;
    const onward = leg(line, via, docks(to));
    for (const point of walked) grid.blocked[point] = 0;
    return there.length && onward.length ? [...there, ...onward.slice(1)] : null;
  };

  // On a small map each label is placed at once, so that the later lines go around it.
  const isSmall = places.cards.filter(card => card.inside).length <= LABELLED_CARDS;
  for (const line of lines.toSorted((a, b) => span(a) - span(b))) {
    const states = direct(line);
    const lacksRoom =
      isSmall &&
      !middleSpot(
        line,
        states.map(state => placeOf(state >> 1)),
      );
    follow(line, (lacksRoom && detour(line)) || states);
    if (isSmall) label(line, middleSpot(line, ways.get(line)));
  }
  if (!isSmall) for (const [line, way] of ways) label(line, middleSpot(line, way));
}
