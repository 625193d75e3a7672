// SPDX-License-Identifier: GPL-2.0
// The firewall as one picture. Vports are grouped by a tag, inside the boxes of their hosts. Lines
// are flows and drops.
'use strict';

// Polling intervals. The server caches slow answers.
const VPORTS_MS = 1000;
const OTHERS_MS = 3000;
const MOST_FLOWS = 20000; // flows of all hosts together
const MOST_GROUPS = 60; // with cards of their own, the largest ones
const MOST_NAMES = 8; // vports named in a card; a larger group shows its size
const MOVED_MS = 30000; // how long a move is shown
const MOST_HOSTS = 12; // with more hosts, their boxes are off by default
const OUTSIDE = 'outside';
const $ = id => document.getElementById(id);

let vports = null,
  flows = null,
  drops = null; // null: not loaded yet
let byName = new Map(),
  byAddress = new Map(),
  cards = new Map(),
  edges = new Map();
let groups = new Set(),
  moved = new Map();
let hostOf = null,
  chosen = null,
  shape = '',
  drawn = [],
  followed = false;

// make('td', {className: 'drop'}, 'text', node, ...)
function make(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

const count = (list, noun) => `${list.length} ${noun}${list.length === 1 ? '' : 's'}`;

async function answerOf(words, headers) {
  const answer = await fetch('/api/' + words.map(encodeURIComponent).join('/'), {
    cache: 'no-store',
    headers
  });
  if (!answer.ok && answer.status !== 304) throw new Error((await answer.text()).trim());
  return answer;
}
const ask = async (...words) => (await answerOf(words, {})).json();

// ---- The data -----------------------------------------------------------------------------------

function index() {
  byName = new Map(vports.map(v => [v.name, v]));
  byAddress = new Map();
  for (const v of vports)
    for (const ip of [...(v.ips || []), ...(v.derived_ips || []), ...(v.learned_ips || [])])
      byAddress.set(ip, v);
}

const tagOf = v => (v.tags || {})[$('group').value];
const groupOf = v => (groups.has(tagOf(v)) ? tagOf(v) : $('group').value === '' ? 'all' : 'other');
// How many vports have each value; the largest first.
function sizesOf(values) {
  const sizes = new Map();
  for (const value of values)
    if (value !== undefined) sizes.set(value, (sizes.get(value) || 0) + 1);
  return [...sizes].sort((a, b) => b[1] - a[1]);
}
function cardOf(v) {
  if (!v) return OUTSIDE;
  return ($('hosts').checked ? v.host || '' : '') + '/' + groupOf(v);
}

// Prefers a tag with few values: a tag that differs on every vport makes no groups.
function offerTags() {
  const select = $('group'),
    before = select.value;
  const keys = sizesOf(vports.flatMap(v => Object.keys(v.tags || {}))).map(([key]) => key);
  if (keys.join() === select.dataset.keys) return;
  select.dataset.keys = keys.join();
  select.replaceChildren(
    ...keys.map(key => new Option('tag ' + key, key)),
    new Option('nothing', '')
  );
  select.value = keys.includes(before)
    ? before
    : keys.find(key => new Set(vports.map(v => (v.tags || {})[key])).size <= MOST_GROUPS) ||
      keys[0] ||
      '';
}

function noteMoves() {
  const now = new Map(vports.filter(v => v.host).map(v => [v.name, v.host]));
  for (const [name, host] of hostOf || [])
    if (now.has(name) && now.get(name) !== host) {
      $('moves').querySelector('.none')?.remove();
      $('moves').prepend(
        make('li', {}, `${new Date().toLocaleTimeString()} ${name}: ${host} → ${now.get(name)}`)
      );
      moved.set(name, host);
      setTimeout(() => {
        moved.delete(name);
        draw();
      }, MOVED_MS);
    }
  hostOf = now;
}

const ruleOf = item => (item.would_drop ? 'would drop: ' : '') + (item.rule || item.reason);

// A flow between two vports counts once, even if both have reported it.
function collectEdges() {
  edges = new Map();
  const add = (from, to, kind, item) => {
    const key = [cardOf(from), cardOf(to), kind].join('|');
    if (!edges.has(key))
      edges.set(key, {key, from: cardOf(from), to: cardOf(to), kind, items: [], rules: new Map()});
    const edge = edges.get(key),
      rule = ruleOf(item);
    edge.items.push(item);
    edge.rules.set(rule, (edge.rules.get(rule) || 0) + 1);
  };
  const seen = new Set();
  for (const [name, host] of moved)
    if (byName.has(name))
      add({...byName.get(name), host}, byName.get(name), 'move', {vport: name, rule: name});
  for (const f of flows || []) {
    const end = f.source || f.destination || f;
    const key = [f.proto, f.src, f.sport, f.dst, f.dport, end.icmp_id].join(' ');
    if (seen.has(key)) continue;
    seen.add(key);
    add(byAddress.get(f.src), byAddress.get(f.dst), 'pass', {
      ...end,
      ...f,
      rule: end.rule,
      packets: end.packets
    });
  }
  for (const d of drops || []) {
    // Broadcasts and multicasts would hide the other drops.
    if (!d.src || /^(ff|22[4-9]\.|23\d\.|255\.)/.test(d.dst)) continue;
    const own = byName.get(d.vport);
    add(
      d.direction === 'out' ? own : byAddress.get(d.src),
      d.direction === 'in' ? own : byAddress.get(d.dst),
      'drop',
      d
    );
  }
}

// ---- The picture --------------------------------------------------------------------------------

function vportButton(v) {
  const off = !v.attached && v.attached !== undefined && v.state !== 'shut';
  const shut = v.held || v.ready === false || v.state === 'shut';
  const state = v.open || v.state === 'monitoring' ? 'open' : off ? 'off' : shut ? 'shut' : '';
  const wanted = $('find').value;
  const found =
    wanted && (v.name.includes(wanted) || (v.ips || []).includes(wanted)) ? ' found' : '';
  const button = make(
    'button',
    {
      className: `vport ${state}${found}${moved.has(v.name) ? ' moved' : ''}`,
      title: (v.ips || []).join(' ')
    },
    v.name
  );
  button.onclick = event => {
    event.stopPropagation();
    showVport(v);
  };
  return button;
}

function makeCard(id, title, members) {
  const card = make('div', {className: 'card', tabIndex: 0}, make('b', {}, title));
  if (members) {
    const wanted = $('find').value;
    const first =
      members.length <= MOST_NAMES
        ? members
        : members
            .filter(v => moved.has(v.name) || (wanted && v.name.includes(wanted)))
            .slice(0, MOST_NAMES);
    card.append(make('small', {}, count(members, 'vport')), ...first.map(vportButton));
    card.onclick = () => showGroup(title, members);
  }
  cards.set(id, card);
  return card;
}

function drawBoxes() {
  const hosts = new Map();
  for (const v of vports) {
    const host = $('hosts').checked ? v.host || '' : '',
      group = groupOf(v),
      parts = hosts.get(host) || new Map();
    hosts.set(host, parts);
    if (!parts.has(group)) parts.set(group, []);
    parts.get(group).push(v);
  }
  // The group that a vport has left stays, so that its way can be seen.
  for (const [name, host] of $('hosts').checked ? moved : []) {
    const parts = hosts.get(host),
      group = byName.has(name) && groupOf(byName.get(name));
    if (parts && group && !parts.has(group)) parts.set(group, []);
  }
  cards = new Map();
  $('outside').replaceChildren(makeCard(OUTSIDE, 'outside'));
  $('boxes').replaceChildren(
    ...[...hosts]
      .sort()
      .map(([host, parts]) =>
        make(
          'div',
          {className: host ? 'host' : 'host none'},
          host && make('b', {}, 'host ' + host),
          ...[...parts]
            .sort()
            .map(([group, members]) => makeCard(host + '/' + group, group, members))
        )
      )
  );
}

// Where the line from the middle of a box leaves it.
function border(box, towards) {
  const dx = towards.x - box.x,
    dy = towards.y - box.y;
  const part = Math.min(1, Math.min(box.w / Math.abs(dx || 1e-9), box.h / Math.abs(dy || 1e-9)));
  return {x: box.x + dx * part, y: box.y + dy * part};
}

// A point of the curve from a to b that bends towards middle; t: 0 to 1.
const pointOf = ({from, middle, to}, t) => {
  const [a, m, b] = [(1 - t) ** 2, 2 * t * (1 - t), t * t];
  return {x: a * from.x + m * middle.x + b * to.x, y: a * from.y + m * middle.y + b * to.y};
};
const overlap = (a, b) =>
  Math.abs(a.x - b.x) < a.w + (b.w || 0) && Math.abs(a.y - b.y) < a.h + (b.h || 0);

// The two directions bend opposite ways, and drops bend more than flows. A line avoids other cards.
function curveOf(a, b, kind, others) {
  let best,
    fewest = Infinity;
  for (const more of [0, 0.25, -0.4, 0.6, -0.75, 0.9, -1]) {
    const bend = {pass: 0.1, move: 0.18, drop: 0.26}[kind] + more;
    const middle = {
      x: (a.x + b.x) / 2 + (b.y - a.y) * bend,
      y: (a.y + b.y) / 2 - (b.x - a.x) * bend
    };
    const curve = {from: border(a, middle), middle, to: border(b, middle)};
    const crossed = others.filter(box =>
      [0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9].some(t => overlap(box, pointOf(curve, t)))
    );
    if (crossed.length < fewest) [best, fewest] = [curve, crossed.length];
    if (!fewest) break;
  }
  return best;
}
// The line from a card to itself, at its right side.
function loopOf({x, y, w}, kind) {
  const from = {x: x + w, y: y + (kind === 'drop' ? 8 : -24)};
  return {from, middle: {x: from.x + 60, y: from.y + 8}, to: {x: from.x, y: from.y + 16}};
}

function drawEdges() {
  const svg = $('edges'),
    picture = $('picture'),
    origin = picture.getBoundingClientRect(),
    shapes = [];
  const boxOf = node => {
    const r = node.getBoundingClientRect();
    return {
      x: r.x + r.width / 2 - origin.x + picture.scrollLeft,
      y: r.y + r.height / 2 - origin.y + picture.scrollTop,
      w: r.width / 2 + 3,
      h: r.height / 2 + 3
    };
  };
  const boxes = new Map([...cards].map(([id, card]) => [id, boxOf(card)]));
  // Areas that labels must avoid. If there are very many, labels go anywhere.
  const taken = [...boxes.values(), ...[...document.querySelectorAll('.host > b')].map(boxOf)];
  svg.setAttribute('width', picture.scrollWidth);
  svg.setAttribute('height', picture.scrollHeight);
  for (const edge of edges.values()) {
    const a = boxes.get(edge.from),
      b = boxes.get(edge.to);
    if (!a || !b) continue;
    const others =
      boxes.size > MOST_GROUPS ? [] : [...boxes.values()].filter(box => box !== a && box !== b);
    const curve = a === b ? loopOf(a, edge.kind) : curveOf(a, b, edge.kind, others),
      {from, middle, to} = curve;
    const path = document.createElementNS(svg.namespaceURI, 'path'),
      text = document.createElementNS(svg.namespaceURI, 'text');
    const rules = [...edge.rules].sort((x, y) => y[1] - x[1]);
    path.setAttribute('d', `M${from.x},${from.y} Q${middle.x},${middle.y} ${to.x},${to.y}`);
    path.setAttribute('class', edge.kind + (edge.key === chosen ? ' chosen' : ''));
    path.setAttribute('stroke-width', 1.5 + Math.log10(edge.items.length));
    path.setAttribute('marker-end', `url(#to-${edge.kind})`);
    path.setAttribute('tabindex', 0);
    path.dataset.edge = edge.key;
    path.onclick = () => showEdge(edge);
    path.onkeydown = event => event.key === 'Enter' && showEdge(edge);
    text.textContent = rules[0][0] + (rules.length > 1 ? ` +${rules.length - 1}` : '');
    const places = [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8].map(t => ({
      ...pointOf(curve, t),
      w: text.textContent.length * 3,
      h: 7
    }));
    const place =
      (taken.length < 400 && places.find(one => !taken.some(box => overlap(box, one)))) ||
      places[0];
    taken.push(place);
    text.setAttribute('x', place.x);
    text.setAttribute('y', place.y + 4);
    shapes.push(path, text);
  }
  svg.replaceChildren(
    ...shapes.filter(shape => shape.tagName === 'path'),
    ...shapes.filter(shape => shape.tagName === 'text')
  );
}

function draw() {
  if (!vports) return;
  const picture = [shape, $('group').value, $('hosts').checked, $('find').value, [...moved].join()];
  const same = picture.every((part, i) => part === drawn[i]);
  if (!same)
    groups = new Set(
      sizesOf(vports.map(tagOf))
        .slice(0, MOST_GROUPS)
        .map(([value]) => value)
    );
  collectEdges();
  if (!same) drawBoxes();
  drawn = picture;
  drawEdges();
}

// ---- The side -----------------------------------------------------------------------------------

function table(heads, rows) {
  return make(
    'table',
    {},
    make('tr', {}, ...heads.map(head => make('th', {}, head))),
    ...rows.slice(0, 200).map(row => make('tr', {}, ...row.map(cell => make('td', {}, cell ?? ''))))
  );
}
const nameOf = address => byAddress.get(address)?.name || address;
const serviceOf = f => `${nameOf(f.dst)} ${f.proto}${f.dport ? ' ' + f.dport : ''}`;
const dropRow = d => [
  new Date(d.time).toLocaleTimeString(),
  nameOf(d.src),
  serviceOf(d),
  ruleOf(d)
];
const dropTable = list => table(['time', 'from', 'to', 'by'], [...list].reverse().map(dropRow));
// Flows that differ in nothing but the client's port are one row.
function flowTable(list) {
  const rows = new Map();
  for (const f of list) {
    const cells = [nameOf(f.src), serviceOf(f), f.rule],
      key = cells.join();
    const row = rows.get(key) || {cells, flows: 0, orig: 0, reply: 0};
    rows.set(key, row);
    row.flows++;
    row.orig += f.packets?.orig || 0;
    row.reply += f.packets?.reply || 0;
  }
  return table(
    ['from', 'to', 'rule', 'flows', 'packets'],
    [...rows.values()].map(row => [...row.cells, row.flows, `${row.orig} / ${row.reply}`])
  );
}

function show(title, ...nodes) {
  $('detail').replaceChildren(make('h2', {}, title), ...nodes);
}

async function rulesOf(name, only) {
  const rules = (await ask('rules', name)).filter(rule => !only || only.has(rule.name));
  return table(
    ['', 'rule', 'text', 'packets'],
    rules.map(r => [r.direction, r.name, r.text, r.packets])
  );
}

async function showEdge(edge) {
  if (edge.kind === 'move') return showVport(byName.get(edge.items[0].vport));
  history.replaceState(null, '', '#edge=' + edge.key);
  const passes = edge.kind === 'pass',
    titles = [edge.from, edge.to].map(id => id.replace(/^\//, ''));
  chosen = edge.key;
  drawEdges();
  const place = make('div', {});
  const amount = passes ? count(edge.items, 'flow') : edge.items.length + ' blocked';
  show(
    `${titles[0]} → ${titles[1]}: ${amount}`,
    place,
    passes ? flowTable(edge.items) : dropTable(edge.items)
  );
  const vport = edge.items
    .map(i => i.vport || byAddress.get(i.dst)?.name || byAddress.get(i.src)?.name)
    .find(name => name);
  if (vport) place.replaceChildren(await rulesOf(vport, edge.rules).catch(() => ''));
}

async function showVport(v) {
  history.replaceState(null, '', '#vport=' + v.name);
  const place = make('div', {}),
    of = f => byAddress.get(f.src) === v || byAddress.get(f.dst) === v;
  const tags = Object.entries(v.tags || {})
    .map(([key, value]) => `${key}=${value}`)
    .join(' ');
  $('trace').elements.from.value = v.name;
  show(
    'vport ' + v.name,
    make(
      'p',
      {className: 'dim'},
      [v.host && 'host ' + v.host, v.dev, (v.ips || []).join(' '), tags].filter(Boolean).join(' · ')
    ),
    v.open ? make('p', {className: 'drop'}, `open (${v.open}): frames pass without a verdict`) : '',
    place,
    make('h2', {}, 'Flows'),
    flowTable((flows || []).filter(of).map(f => ({...(f.source || f.destination || f), ...f}))),
    make('h2', {}, 'Blocked'),
    dropTable((drops || []).filter(d => d.vport === v.name))
  );
  place.replaceChildren(
    await rulesOf(v.name).catch(error => make('p', {className: 'none'}, error.message))
  );
}

function showGroup(title, members) {
  show(`${title}: ${count(members, 'vport')}`, ...members.slice(0, 500).map(vportButton));
}

$('trace').onsubmit = async event => {
  event.preventDefault();
  const form = event.target;
  show('asking …');
  try {
    const hops = await ask(
      'trace',
      form.elements.from.value,
      form.elements.to.value,
      form.elements.service.value
    );
    show(
      `${form.elements.from.value} → ${form.elements.to.value}, ${form.elements.service.value}`,
      ...hops.flatMap(hop =>
        hop.frames.map(frame =>
          make(
            'div',
            {},
            make(
              'p',
              {},
              `${frame.direction === 'out' ? 'out of' : 'into'} ${hop.vport}` +
                `${hop.host ? ' on ' + hop.host : ''}: `,
              make('b', {className: frame.verdict === 'pass' ? 'pass' : 'drop'}, frame.verdict),
              frame.would_drop ? ' in monitor mode, but would drop' : '',
              frame.rule ? ` by ${frame.rule}` : ` (${frame.reason})`,
              hop.open ? make('b', {className: 'drop'}, ', but the vport is open') : ''
            ),
            make(
              'ol',
              {},
              ...(frame.steps || []).map(step =>
                make('li', {}, make('span', {className: 'dim'}, step.step + ': '), step.said)
              )
            )
          )
        )
      )
    );
  } catch (error) {
    show('no answer', make('p', {className: 'drop'}, error.message));
  }
};

// Shows the item in the page's URL: #vport=web1, #edge=a/web|b/db|pass, #trace=web1,db1,tcp 5432
// Returns true if the item exists, or the URL names none.
function follow() {
  const [, kind, value] = decodeURIComponent(location.hash).match(/^#(\w+)=(.*)$/) || [];
  if (kind === 'vport' && byName.has(value)) showVport(byName.get(value));
  else if (kind === 'edge' && edges.has(value)) showEdge(edges.get(value));
  else if (kind === 'trace') {
    const form = $('trace');
    [form.elements.from.value, form.elements.to.value, form.elements.service.value] =
      value.split(',');
    form.requestSubmit();
  } else return !kind;
  return true;
}
addEventListener('hashchange', () => {
  followed = follow();
});

// ---- Polling ------------------------------------------------------------------------------------

const notes = new Map(),
  tags = new Map();
// dfwctl's note on hidden drops is no trouble.
const HIDDEN = /(\d+) hidden as harmless IPv6 start-up[^.]*\.\s*/;
function tell() {
  const hidden = HIDDEN.exec(notes.get('drops') || '');
  const told = [
    vports && count(vports, 'vport'),
    flows && count(flows, 'flow'),
    drops && drops.length + ' blocked lately',
    hidden && hidden[1] + ' of IPv6 start-up hidden'
  ];
  const others = [...notes.values()].map(note => note?.replace(HIDDEN, '').trim());
  const wrong = [...new Set(others.filter(Boolean))];
  $('state').textContent = [told.filter(Boolean).join(', '), ...wrong].filter(Boolean).join(' · ');
  $('state').className = wrong.length ? 'bad' : '';
}

// Polls, and passes each changed answer to take().
async function watch(wordsOf, everyMs, take) {
  const words = wordsOf();
  try {
    const answer = await answerOf(words, {'If-None-Match': tags.get(words.join()) || ''});
    notes.set(words[0], answer.headers.get('Dfw-Note'));
    if (answer.status === 200) {
      take(await answer.json());
      draw();
      tags.set(words.join(), answer.headers.get('ETag'));
    }
    followed ||= follow();
  } catch (error) {
    notes.set(words[0], error.message);
  }
  tell();
  setTimeout(watch, everyMs, wordsOf, everyMs, take);
}

function takeVports(list) {
  vports = list;
  shape = JSON.stringify(vports.map(v => [v.name, v.host, v.tags, v.state]));
  index();
  offerTags();
  if (hostOf === null && new Set(vports.map(v => v.host)).size > MOST_HOSTS)
    $('hosts').checked = false;
  noteMoves();
}
// The more hosts, the fewer flows from each. A power of two keeps the question cacheable when a
// host joins.
const flowsOfEach = () =>
  String(
    2 **
      Math.max(4, Math.floor(Math.log2(MOST_FLOWS / Math.max(1, new Set(hostOf?.values()).size))))
  );

watch(() => ['vports'], VPORTS_MS, takeVports).then(() => {
  watch(
    () => ['flows', flowsOfEach()],
    OTHERS_MS,
    list => {
      flows = list;
    }
  );
  watch(
    () => ['drops'],
    OTHERS_MS,
    list => {
      drops = list;
    }
  );
});
for (const id of ['group', 'hosts', 'find']) $(id).oninput = draw;
addEventListener('resize', drawEdges);
