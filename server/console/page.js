// SPDX-License-Identifier: GPL-2.0
// Drawing, and the address bar. A view is a function of the address and of the server's answers.
import * as preact from 'preact';

const elements = new WeakSet();

// h('td.dim.wide', {title}, ...children) describes an element; the attributes are optional.
// A child that h() has not made becomes text, so data can never turn into markup.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split?.('.') ?? [selector];
  const plain = children[0]?.constructor === Object && !elements.has(children[0]);
  const attributes = plain ? {...children.shift()} : {};
  attributes.class = [...classes, attributes.class].flat().filter(Boolean).join(' ') || undefined;
  const element = preact.h(
    tag,
    attributes,
    children
      .flat(Infinity)
      .map(child => (elements.has(child) ? child : child || child === 0 ? String(child) : null)),
  );
  elements.add(element);
  return element;
}

let draw;
let scheduled = false;

// Draws view() into the page, now and after each redraw().
export function mount(view) {
  draw = () => preact.render(view(), document.body);
  draw();
}

export function redraw() {
  if (scheduled) return;
  scheduled = true;
  queueMicrotask(() => {
    scheduled = false;
    draw?.();
  });
}

// The address is #VIEW?NAME=VALUE&... It holds all filters and choices, so it can be shared.
export function address() {
  const [, view, query] = location.hash.match(/^#?([^?]*)\??(.*)/);
  return {...Object.fromEntries(new URLSearchParams(query)), view: view || 'matrix'};
}

// Returns the address of a view. Empty values are left out.
export function link({view, ...values}) {
  const query = String(new URLSearchParams(Object.entries(values).filter(([, value]) => value)));
  return `#${view}${query && '?'}${query.replaceAll('%3A', ':').replaceAll('%3D', '=')}`;
}

export function go(values) {
  history.pushState(null, '', link(values));
  redraw();
}

// Changes some values of the address, and keeps the others.
export const change = values => go({...address(), ...values});

addEventListener('hashchange', redraw);

// Offers a Blob as a file to download.
export function save(blob, download) {
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement('a'), {href, download}).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}
