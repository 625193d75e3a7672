// SPDX-License-Identifier: GPL-2.0
// Helpers that the tests of the console load into the page.

// Both also look into the editor, which has a shadow tree.
const shadowIn = parent => parent.querySelector('.editor')?.shadowRoot;
const all = selector => [document, shadowIn(document)]
  .flatMap(root => [...root?.querySelectorAll(selector) ?? []]);
const the = (selector, text = '') => all(selector).find(element =>
  element.textContent.includes(text) || shadowIn(element)?.textContent.includes(text));
const card = name => the(`.node[data-name="${name}"] > rect`);
const cards = (state = '') =>
  all(`.node${state}`).map(node => node.dataset.name).sort().join(' ');
const ready = () => Boolean(the('main[aria-busy=false]'));
const leftToRight = (...names) => names.map(name => card(name).getBBox().x)
  .every((x, i, list) => !i || x > list[i - 1]);

const cell = (from, to) => the(`[data-from="${from}"][data-to="${to}"]`);
// The cells of the matrix that have one of these signs.
const pathsWith = signs => all('[role=gridcell]').filter(one => one.textContent &&
  signs.includes(one.textContent[0])).map(({dataset}) => `${dataset.from} ${dataset.to}`)
  .sort().join();
// Whether nothing covers the middle of the element.
function isUncovered(element) {
  const {x, y, width, height} = element?.getBoundingClientRect() ?? {};
  return Boolean(element?.contains(document.elementFromPoint(x + width / 2, y + height / 2)));
}

const places = () => all('.node > rect').map(rect => rect.getBBox())
  .map(({x, y, width}) => `${Math.round(x + width / 2)} ${Math.round(y)}`);
// The size on the screen, in pixels, of the smallest name of a card or label of a line.
const smallestType = () => the('.canvas svg').getScreenCTM().a * Math.min(
  ...all('.node .name, .edge text').map(text => parseFloat(getComputedStyle(text).fontSize)));
const rule = name => document.getElementById(`seen/${name}`);

function drag(source, target) {
  for (const [element, type] of [[source, 'dragstart'], [target, 'dragover'], [target, 'drop']])
    element.dispatchEvent(new DragEvent(type, {bubbles: true, cancelable: true}));
  return true;
}

// From now on, collects in `tops` each offset that the element has within the panel.
function watchTop(find) {
  const top = element => element.getBoundingClientRect().top;
  window.tops = new Set();
  new MutationObserver(() => find() && tops.add(Math.round(top(find()) - top(the('.panel')))))
    .observe(document, {subtree: true, childList: true});
  return true;
}

const inSight = element => element?.getBoundingClientRect().bottom < innerHeight;
const requests = name => performance.getEntriesByType('resource')
  .filter(entry => entry.name.endsWith(`/${name}`));
const calls = name => requests(name).length;
const answerSizes = name => requests(name).map(entry => entry.decodedBodySize);
const asksToLeave = () => !dispatchEvent(new Event('beforeunload', {cancelable: true}));
// From now on, the operations that match the pattern get no answer.
function withhold(pattern) {
  const send = fetch.bind(window);
  window.fetch = (url, options) => (pattern.test(url) ? new Promise(() => {}) : send(url, options));
  return true;
}
const isDark = () => getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 128;

// CodeMirror draws only the lines in sight, so the text is read from its state. Lines count from 1.
const editor = () => the('.cm-content').cmTile.root.view;
const draftText = () => editor().state.doc.toString();
const draftLine = number => editor().state.doc.line(number).text;
function cursorAt(anchor) {
  editor().focus();
  editor().dispatch({selection: {anchor}, scrollIntoView: true});
  return true;
}
const cursorAfter = number => cursorAt(editor().state.doc.line(number).to);
// Puts the editor's cursor at the end of the line that opens the first tier.
const intoTier = () => cursorAfter(1 + draftText().split('\n').findIndex(text =>
  text.startsWith('tier ') && !text.startsWith('tier resolvers')));
// Presses Ctrl-Z until the editor's history is empty.
function undoAll() {
  for (let text; text !== draftText();) {
    text = draftText();
    editor().contentDOM.dispatchEvent(new KeyboardEvent('keydown', {key: 'z', ctrlKey: true}));
  }
  return true;
}

// The time from the start of the page's request until the view has drawn all its answers.
let readyMs = 0;
new MutationObserver(() => {
  if (!readyMs && ready()) requestAnimationFrame(() => (readyMs ||= Math.round(performance.now())));
}).observe(document, {subtree: true, childList: true, attributes: true});

// Counts the pairs of labels and cards that overlap, and texts that leave their own box.
function overlaps() {
  const boxes = all('.node > rect, .edge rect').map(rect => rect.getBoundingClientRect());
  const meet = (a, b) =>
    a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const outside = all('.node text, .edge text').filter(text => text.getBoundingClientRect().right >
    text.parentNode.querySelector('rect').getBoundingClientRect().right);
  return outside.length + boxes.flatMap((a, i) => boxes.slice(0, i).filter(b => meet(a, b))).length;
}

// Counts the pairs of lines that cross, and the lines that run through a card.
function crossings() {
  const pieces = path => {
    const points = [];
    for (let at = 1; at < path.getTotalLength() - 1; at += 6)
      points.push(path.getPointAtLength(at));
    return points.slice(1).map((point, i) => [points[i], point]);
  };
  const side = ([a, b], c) => Math.sign((b.x - a.x) * (c.y - a.y) - (b.y - a.y) * (c.x - a.x));
  const parts = (one, [c, d]) => side(one, c) !== side(one, d);
  const cross = (a, b) => a.some(one => b.some(other => parts(one, other) && parts(other, one)));
  const lines = all('.edge .line').map(pieces), rects = all('.node > rect');
  return lines.flatMap((a, i) => lines.slice(0, i).filter(b => cross(a, b))).length +
    lines.filter(line => line.some(([point]) => rects.some(rect => rect.isPointInFill(point))))
      .length;
}

// Counts the lines that run through a card, a frame's title or another line's label.
function piercings() {
  const boxes = all('.node > rect, .edge rect, .frame text')
    .map(shape => [shape.parentNode, shape.getBoundingClientRect()]);
  return all('.edge .line').filter(path => {
    const others = boxes.filter(([owner]) => !owner.contains(path));
    const matrix = path.getScreenCTM();
    for (let at = path.getTotalLength() - 4; at > 6; at -= 6) {
      const {x, y} = path.getPointAtLength(at).matrixTransform(matrix);
      if (others.some(([, box]) => x > box.left && x < box.right && y > box.top && y < box.bottom))
        return true;
    }
    return false;
  }).length;
}

// Whether the pointer finds a line from three pixels away, anywhere along it.
function isEasyToPointAt(edge) {
  const path = edge.querySelector('.line');
  return [0.25, 0.5, 0.75].every(part => {
    const {x, y} = path.getPointAtLength(part * path.getTotalLength())
      .matrixTransform(path.getScreenCTM());
    return document.elementsFromPoint(x + 2, y + 2).some(shape => edge.contains(shape));
  });
}

// The names on the cards within a frame.
const framed = title => all('.node .name').filter(name =>
  the('.frame', title).firstChild.isPointInFill(name.getStartPositionOfChar(0)))
  .map(name => name.textContent).sort().join(' ');

// Puts the text of the next download into `downloaded`, and not into a file.
function catchDownload() {
  URL.createObjectURL = blob => blob.text().then(text => (window.downloaded = text));
  HTMLAnchorElement.prototype.click = () => {};
  return true;
}

// Like catchDownload(), for a binary file. `downloaded` is its content in base64.
function catchBinaryDownload() {
  catchDownload();
  URL.createObjectURL = async blob => {
    const bytes = new Uint8Array(await blob.arrayBuffer());
    window.downloaded = btoa(Array.from(bytes, byte => String.fromCharCode(byte)).join(''));
  };
  return true;
}

// Whether nothing must be scrolled sideways.
const fitsWidth = () => all('html, .content, .table, .panel, .top nav')
  .every(box => box.scrollWidth <= box.clientWidth + 1);

// Runs axe-core. When it is done, `violations` lists the serious and critical ones, or is "none".
function startAxe() {
  const describe = ({id, nodes}) => `${id} at ${nodes.slice(0, 3).map(node => node.target)}`;
  window.violations = null;
  axe.run({resultTypes: ['violations'], preload: false})
    .then(result => result.violations.filter(({impact}) => /serious|critical/.test(impact)))
    .then(serious => serious.map(describe).join('; ') || 'none', String)
    .then(text => (window.violations = text));
  return true;
}
