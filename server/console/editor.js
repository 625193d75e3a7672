// SPDX-License-Identifier: GPL-2.0
// The text of a policy in CodeMirror, with the server's errors in their places.
import {history, historyKeymap, standardKeymap} from '@codemirror/commands';
import {Compartment, EditorState, StateEffect, StateField, Transaction} from '@codemirror/state';
import {
  Decoration,
  EditorView,
  keymap,
  lineNumbers,
  MatchDecorator,
  ViewPlugin,
  WidgetType,
} from '@codemirror/view';
import {Component, createRef} from 'preact';
import {editsOf, tooDifferent} from './lines.js';
import {h} from './page.js';

const words = list => new RegExp(`^(${list.replaceAll(' ', '|')})$`);
const STYLES = Object.entries({
  comment: /^#/,
  string: /^"/,
  name: /:$/,
  good: words('allow pass'),
  bad: words('drop reject'),
  keyword: words(
    'group service tier profile default include assert in out from to applied-to log not only ' +
      'and or tag vport vm nocase fqdn network any any-vport stateless on-change limit max-flows ' +
      'schedule for until server-name private-addresses dscp vlan delegated disabled mirror ' +
      'inspect same different',
  ),
  number: /^\d/,
});

const tokens = new MatchDecorator({
  regexp: /#.*|"(\\.|[^"\\])*"?|[\w./-]+(:[\w:./]*)?(=[^\s,;}]*)?/g,
  decoration([token]) {
    const [style] = STYLES.find(([, pattern]) => pattern.test(token)) ?? [];
    return style ? Decoration.mark({class: `cm-${style}`}) : null;
  },
});
const highlighting = ViewPlugin.define(
  view => ({
    marks: tokens.createDeco(view),
    update(update) {
      this.marks = tokens.updateDeco(update, this.marks);
    },
  }),
  {decorations: plugin => plugin.marks},
);

const THEME = EditorView.theme({
  '&': {height: '100%'},
  '&.cm-focused': {outline: 'none'},
  '.cm-scroller': {font: 'var(--mono)'},
  '.cm-content': {caretColor: 'var(--ink)'},
  '.cm-gutters': {color: 'var(--dim)', background: 'var(--card)', borderColor: 'var(--line)'},
  '.cm-comment': {color: 'var(--dim)'},
  '.cm-keyword': {color: 'var(--accent)'},
  '.cm-name': {fontWeight: 700},
  '.cm-string, .cm-number': {color: 'var(--warn)'},
  '.cm-good': {color: 'var(--good)'},
  '.cm-bad': {color: 'var(--bad)'},
  '.warn': {'--tone': 'var(--warn)'},
  '.bad': {'--tone': 'var(--bad)'},
  '.marked': {textDecoration: 'underline wavy var(--tone)'},
  '.below': {display: 'flow-root'}, // CodeMirror measures a widget without its margins
});

class Remark extends WidgetType {
  constructor({text, tone}) {
    super();
    Object.assign(this, {text, tone});
  }

  toDOM() {
    const element = properties => Object.assign(document.createElement('div'), properties);
    const box = element({className: 'below'});
    box.append(element({className: `remark ${this.tone}`, part: 'remark', textContent: this.text}));
    return box;
  }
}

// Underlines the word, and writes the remark below its line. The server's columns count bytes.
function marksOf(doc, remark) {
  const line = doc.line(Math.min(remark.line, doc.lines));
  const bytes = new TextEncoder().encode(line.text).slice(0, remark.column - 1);
  const from = Math.min(line.from + new TextDecoder().decode(bytes).length, line.to);
  const [word] = doc.sliceString(from, line.to).match(/^\S*/);
  const below = Decoration.widget({widget: new Remark(remark), block: true, side: 1});
  const underline = Decoration.mark({class: `marked ${remark.tone}`});
  return [below.range(line.to), ...(word ? [underline.range(from, from + word.length)] : [])];
}

const setRemarks = StateEffect.define();
const remarkMarks = StateField.define({
  create: () => Decoration.none,
  update(marks, {effects, changes, newDoc}) {
    const remarks = effects.find(effect => effect.is(setRemarks))?.value;
    const fresh = remarks?.flatMap(remark => marksOf(newDoc, remark));
    return fresh ? Decoration.set(fresh, true) : marks.map(changes);
  },
  provide: field => EditorView.decorations.from(field),
});

const permission = new Compartment();

class Editor extends Component {
  box = createRef();

  // Outside a shadow tree, CodeMirror would add a style element, which the server's content
  // security policy forbids.
  componentDidMount() {
    this.view = new EditorView({parent: this.box.current.attachShadow({mode: 'open'})});
    this.open('');
    this.show(this.props);
  }

  componentWillUnmount() {
    this.view?.destroy();
  }

  shouldComponentUpdate(props) {
    this.show(props);
    return false;
  }

  // Begins a new history, or Undo would bring the text of another file. Tab is not bound, so it
  // leaves the editor as it leaves every other control.
  open(doc) {
    const extensions = [
      THEME,
      highlighting,
      remarkMarks,
      permission.of([]),
      history(),
      lineNumbers(),
      keymap.of([...standardKeymap, ...historyKeymap]),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({'aria-label': 'The text of the policy', tabindex: 0}),
      EditorView.updateListener.of(({transactions, state}) => {
        if (transactions.some(one => one.docChanged && !one.annotation(Transaction.remote)))
          this.props.onEdit(state.doc.toString());
      }),
    ];
    this.view.setState(EditorState.create({doc, extensions}));
  }

  // Changes only the lines that differ, so that the cursor stays with its text. The change shifts
  // the undo history, and is itself no step of it.
  merge(text) {
    const {doc} = this.view.state;
    const changes = editsOf(doc.toJSON(), text).map(({start, end, lines}) => {
      const [from, to, written] =
        end < doc.lines
          ? [doc.line(start + 1).from, doc.line(end + 1).from, [...lines, '']]
          : [start && doc.line(start).to, doc.length, start ? ['', ...lines] : lines];
      return {from, to, insert: written.join('\n')};
    });
    const annotations = [Transaction.remote.of(true), Transaction.addToHistory.of(false)];
    this.view.dispatch({changes, annotations});
  }

  show({file, text, remarks, line, readOnly}) {
    const {view} = this;
    const replaced = text !== this.text && text !== view.state.doc.toString();
    this.text = text;
    if (replaced && file === this.file && !tooDifferent(view.state.doc.toString(), text))
      this.merge(text);
    else if (replaced) this.open(text);
    this.file = file;
    if (view.state.readOnly !== readOnly)
      view.dispatch({effects: permission.reconfigure(EditorState.readOnly.of(readOnly))});
    if (replaced || JSON.stringify(remarks) !== this.remarks) {
      this.remarks = JSON.stringify(remarks);
      view.dispatch({effects: setRemarks.of(remarks)});
    }
    if (line && line !== this.line) this.goTo(line);
    this.line = line;
  }

  goTo(line) {
    const {doc} = this.view.state;
    const {from} = doc.line(Math.max(1, Math.min(Math.trunc(line), doc.lines)));
    const effects = EditorView.scrollIntoView(from, {y: 'start', yMargin: 60});
    this.view.dispatch({selection: {anchor: from}, effects});
    this.view.focus();
  }

  render() {
    return h('div.editor', {ref: this.box});
  }
}

// props: {file, text, onEdit(text), remarks: [{line, column, text, tone}], line: to go to,
// readOnly}
export const editor = props => h(Editor, props);
