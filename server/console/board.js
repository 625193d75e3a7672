// SPDX-License-Identifier: GPL-2.0
// Draws the matrix. Only the cells in sight exist, so its cost does not grow with the zones.
import {Component, createRef} from 'preact';
import {KINDS, cellText, serviceNames} from './cells.js';
import {h} from './page.js';
import {count, some} from './words.js';

const ROW_HEAD = 124; // the width of the rows' names, in pixels
const SCROLLBAR = 18;
const ROOMY = 72; // a cell of this width names its services
const BLOCK = 8; // cells come into being in blocks of this size, so most scrolling draws nothing
const STEPS = {ArrowUp: [-1, 0], ArrowDown: [1, 0], ArrowLeft: [0, -1], ArrowRight: [0, 1]};

const clamp = (value, low, high) => Math.max(low, Math.min(high, value));

function sizesFor(box, rows, columns) {
  const width = clamp(Math.floor((box.width - ROW_HEAD - SCROLLBAR) / columns.length), 13, 132);
  const roomy = width >= ROOMY;
  const head = roomy ? 34 : 92;
  const fitting = Math.floor((box.height - head - 2) / rows.length);
  return {width, roomy, head, height: clamp(fitting, roomy ? 26 : 14, clamp(width, 14, 40))};
}

// Returns the first index in sight, and the one after the last.
function inSight(offset, length, size, nr) {
  const first = Math.floor(offset / size / BLOCK) * BLOCK;
  return [Math.min(first, nr), Math.min(nr, first + BLOCK + Math.ceil(length / size))];
}

function zoneText({name, vms, machines, addresses}) {
  const members = [
    vms && count(vms, 'VM'),
    machines && `${count(machines, 'machine')} outside`,
    addresses && some(addresses, 4),
  ].filter(Boolean);
  return members.length ? `${name}: ${members.join(', ')}` : name;
}

function cellContent({cell, denial, kind}, roomy) {
  const names = denial?.services ?? serviceNames(cell);
  if (!roomy || kind === 'empty') return KINDS[kind][0];
  return names.length ? `${KINDS[kind][0]} ${some(names, 1)}` : kind;
}

class Board extends Component {
  scroller = createRef();
  state = {box: null, top: 0, left: 0, cursor: null, pointed: null};

  componentDidMount() {
    this.observer = new ResizeObserver(([{target}]) =>
      this.setState({box: {width: target.offsetWidth, height: target.offsetHeight}}),
    );
    this.observer.observe(this.scroller.current);
  }

  componentWillUnmount() {
    this.observer.disconnect();
  }

  // Follows a cell that was chosen elsewhere, or that a filter has moved.
  componentDidUpdate() {
    const place = this.placeOf(this.props.chosen);
    const shown = this.sizes && place && `${place} ${this.sizes.width}`;
    if (shown === this.shown) return;
    this.shown = shown;
    if (shown) this.moveTo(place);
  }

  // Cells are remembered by their zones' names, since a filter or a new zone renumbers them.
  placeOf(names) {
    const row = this.props.rows.findIndex(({name}) => name === names?.[0]);
    const column = this.props.columns.findIndex(({name}) => name === names?.[1]);
    return row >= 0 && column >= 0 ? [row, column] : null;
  }

  namesAt([row, column]) {
    return [this.props.rows[row].name, this.props.columns[column].name];
  }

  moveTo([wantedRow, wantedColumn]) {
    const {width, height, head} = this.sizes;
    const element = this.scroller.current;
    const row = clamp(wantedRow, 0, this.props.rows.length - 1);
    const column = clamp(wantedColumn, 0, this.props.columns.length - 1);
    const bottom = head + (row + 1) * height - element.clientHeight;
    const right = ROW_HEAD + (column + 1) * width - element.clientWidth;
    element.scrollTop = clamp(element.scrollTop, bottom, row * height);
    element.scrollLeft = clamp(element.scrollLeft, right, column * width);
    this.setState({
      cursor: this.namesAt([row, column]),
      pointed: null,
      top: element.scrollTop,
      left: element.scrollLeft,
    });
  }

  // Returns the next cell in this direction that is not closed, or else the last one.
  nextNotable([row, column], [down, right]) {
    const {rows, columns, at} = this.props;
    const next = [row + down, column + right];
    while (rows[next[0]] && columns[next[1]]) {
      if (!['closed', 'empty'].includes(at(...this.namesAt(next)).kind)) break;
      next[0] += down;
      next[1] += right;
    }
    return next;
  }

  onKeyDown = event => {
    const [row, column] = this.placeOf(this.state.cursor) ?? [0, 0];
    const page = Math.floor((this.state.box.height - this.sizes.head) / this.sizes.height) - 1;
    const step = STEPS[event.key];
    const jump = {
      Home: [event.ctrlKey ? 0 : row, 0],
      End: [event.ctrlKey ? Infinity : row, Infinity],
      PageUp: [row - page, column],
      PageDown: [row + page, column],
    }[event.key];
    if (event.altKey || event.metaKey) return;
    if (step && (event.ctrlKey || event.shiftKey))
      this.moveTo(this.nextNotable([row, column], step));
    else if (step) this.moveTo([row + step[0], column + step[1]]);
    else if (jump) this.moveTo(jump);
    else if (['Enter', ' '].includes(event.key))
      this.props.choose(this.namesAt([row, column]), event.currentTarget);
    else return;
    event.preventDefault();
  };

  onClick = ({target}) => {
    const {from, to, zone} = target.closest('[role]').dataset;
    if (zone) this.props.chooseZone(zone);
    if (!from) return;
    this.setState({cursor: [from, to]});
    this.props.choose([from, to]);
  };

  onPointerOver = ({target}) => {
    const {from, to} = target.dataset;
    this.setState({pointed: from ? [from, to] : null});
  };

  drawRow(index, [first, end]) {
    const {rows, columns, at} = this.props;
    const zone = rows[index];
    const label = this.sizes.roomy ? 'aria-description' : 'aria-label';
    return h(
      'div',
      {role: 'row', key: zone.name, 'aria-rowindex': index + 2},
      h(
        'div',
        {
          role: 'rowheader',
          class: !zone.vports.length && 'external',
          title: zoneText(zone),
          'data-zone': zone.name,
        },
        zone.name,
      ),
      columns.slice(first, end).map(({name}, i) => {
        const entry = at(zone.name, name);
        const {draft} = entry.cell;
        return h(
          'div',
          {
            role: 'gridcell',
            key: name,
            id: `cell-${index}-${first + i}`,
            class: ['sign', entry.kind, draft && (draft.opens ? 'gains' : 'loses')],
            'aria-colindex': first + i + 2,
            [label]: `${zone.name} to ${name}: ${cellText(entry)}`,
            'data-from': zone.name,
            'data-to': name,
          },
          cellContent(entry, this.sizes.roomy),
        );
      }),
    );
  }

  drawHead([first, end]) {
    return h(
      'div.head',
      {role: 'row', 'aria-rowindex': 1},
      h('div.corner', {role: 'columnheader'}, 'from ↓  to →'),
      this.props.columns.slice(first, end).map((zone, i) =>
        h(
          'div',
          {
            role: 'columnheader',
            key: zone.name,
            class: !zone.vports.length && 'external',
            title: zoneText(zone),
            'aria-colindex': first + i + 2,
            'data-zone': zone.name,
          },
          h('span', zone.name),
        ),
      ),
    );
  }

  // Preact skips an element that it has drawn already, so moving the cursor draws no cell.
  drawCells(down, across) {
    const {rows, columns, at} = this.props;
    const inputs = [rows, columns, at, `${down} ${across} ${Object.values(this.sizes)}`];
    if (this.inputs?.every((input, i) => input === inputs[i])) return this.cells;
    this.inputs = inputs;
    this.cells = h(
      'div',
      {role: 'rowgroup', style: {'--skipped': across[0]}},
      this.drawHead(across),
      h('div', {key: 'above', style: {height: `${down[0] * this.sizes.height}px`}}),
      rows.slice(...down).map((_zone, i) => this.drawRow(down[0] + i, across)),
      h('div', {key: 'below', style: {height: `${(rows.length - down[1]) * this.sizes.height}px`}}),
    );
    return this.cells;
  }

  // The bands lead the eye from a cell to the names of its zones.
  drawMarks(cursor, pointed) {
    const {width, height, head} = this.sizes;
    const top = ([row]) => `${head + row * height}px`;
    const left = ([, column]) => `${ROW_HEAD + column * width}px`;
    const lit = pointed ?? cursor;
    return h(
      'div.marks',
      {'aria-hidden': 'true'},
      lit && h('div.across', {style: {top: top(lit)}}),
      lit && h('div.down', {style: {left: left(lit)}}),
      cursor && h('div.cursor', {style: {top: top(cursor), left: left(cursor)}}),
    );
  }

  drawGrid(cursor, pointed) {
    const {rows, columns} = this.props;
    const {box, top, left} = this.state;
    this.sizes = sizesFor(box, rows, columns);
    const {width, height, head, roomy} = this.sizes;
    return h(
      'div.cells',
      {
        role: 'none',
        class: roomy ? 'roomy' : 'dense',
        style: {
          width: `${ROW_HEAD + columns.length * width}px`,
          '--width': `${width}px`,
          '--height': `${height}px`,
          '--head': `${head}px`,
          '--names': `${ROW_HEAD}px`,
        },
      },
      this.drawCells(
        inSight(top, box.height, height, rows.length),
        inSight(left, box.width, width, columns.length),
      ),
      this.drawMarks(cursor, pointed),
    );
  }

  render({rows, columns, at}, state) {
    const cursor = this.placeOf(state.cursor);
    const pointed = this.placeOf(state.pointed);
    const told = (pointed && state.pointed) || (cursor && state.cursor);
    return h(
      'div.grid',
      h(
        'div.scroller',
        {
          ref: this.scroller,
          role: 'grid',
          tabIndex: 0,
          'aria-label': 'Who can reach whom',
          'aria-rowcount': rows.length + 1,
          'aria-colcount': columns.length + 1,
          'aria-activedescendant': cursor && `cell-${cursor.join('-')}`,
          onScroll: ({target}) => this.setState({top: target.scrollTop, left: target.scrollLeft}),
          onFocus: ({target}) => cursor || !target.matches(':focus-visible') || this.moveTo([0, 0]),
          onKeyDown: this.onKeyDown,
          onClick: this.onClick,
          onPointerOver: this.onPointerOver,
          onPointerLeave: () => this.setState({pointed: null}),
        },
        state.box && this.drawGrid(cursor, pointed),
      ),
      h(
        'p.told',
        told
          ? [h('b', told.join(' → ')), ' ', cellText(at(...told))]
          : h('span.dim', 'Each row begins flows, and each column receives them. Click a cell.'),
      ),
    );
  }
}

// props: {rows, columns: zones of a report, at(from, to), chosen: [from, to], choose([from, to],
// the element if by keyboard), chooseZone(name)}
export const board = props => h(Board, props);
