// SPDX-License-Identifier: GPL-2.0
// The text of a policy in CodeMirror, with the server's errors in their places.
import CodeMirror from 'codemirror';
import {Component, createRef} from 'preact';
import {editsOf, tooDifferent} from './lines.js';
import {h} from './page.js';

const words = list => new RegExp(`^(${list.replaceAll(' ', '|')})$`);
const STYLES = Object.entries({
  def: /:$/,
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

CodeMirror.defineMode('dfw', () => ({
  token(stream) {
    if (stream.match(/#.*/)) return 'comment';
    if (stream.match(/"(\\.|[^"\\])*"?/)) return 'string';
    const [word] = stream.match(/[\w./-]+(:[\w:./]*)?(=[^\s,;}]*)?/) || [stream.next()];
    return STYLES.find(([, pattern]) => pattern.test(word))?.[0] ?? null;
  },
}));

class Editor extends Component {
  box = createRef();

  componentDidMount() {
    // Tab leaves the editor, as it leaves every other control.
    this.editor = CodeMirror(this.box.current, {
      mode: 'dfw',
      lineNumbers: true,
      lineWrapping: true,
      tabSize: 4,
      indentUnit: 4,
      screenReaderLabel: 'The text of the policy',
      extraKeys: {Tab: false, 'Shift-Tab': false},
    });
    this.editor.getScrollerElement().tabIndex = 0; // for scrolling with the keyboard
    this.editor.on(
      'change',
      (editor, {origin}) =>
        ['setValue', 'merge'].includes(origin) || this.props.onEdit(editor.getValue()),
    );
    this.marks = [];
    this.show(this.props);
  }

  shouldComponentUpdate(props) {
    this.show(props);
    return false;
  }

  // Changes only the lines that differ, so that the cursor stays with its text. A change that comes
  // from a linked document shifts the undo history, and is itself no step of it.
  merge(text) {
    const own = this.editor.getDoc();
    const linked = own.linkedDoc({sharedHist: false});
    for (const {start, end, lines} of editsOf(own.getValue().split('\n'), text).toReversed()) {
      const [from, to, written] =
        end < linked.lineCount()
          ? [{line: start, ch: 0}, {line: end, ch: 0}, [...lines, '']]
          : [{line: start - 1}, {line: end - 1}, start ? ['', ...lines] : lines];
      linked.replaceRange(written.join('\n'), from, to, 'merge');
    }
    own.unlinkDoc(linked);
  }

  show({file, text, remarks, line, readOnly}) {
    const {editor} = this;
    const replaced = text !== editor.getValue() && text !== this.text;
    this.text = text;
    editor.setOption('readOnly', Boolean(readOnly));
    if (replaced && file === this.file && !tooDifferent(editor.getValue(), text)) this.merge(text);
    else if (replaced) {
      editor.setValue(text);
      editor.clearHistory(); // or Undo would bring the text of another file
    }
    this.file = file;
    if (replaced || JSON.stringify(remarks) !== this.remarks) {
      this.remarks = JSON.stringify(remarks);
      for (const mark of this.marks) mark.clear();
      this.marks = remarks.flatMap(remark => this.mark(remark));
    }
    if (line && line !== this.line) {
      editor.setCursor(line - 1, 0);
      editor.scrollTo(null, editor.heightAtLine(line - 1, 'local') - 60);
      editor.focus();
    }
    this.line = line;
  }

  // Underlines the word, and writes the remark below its line. The server's columns count bytes.
  mark({line: number, column, text, tone}) {
    const line = Math.min(number, this.editor.lineCount()) - 1;
    const source = this.editor.getLine(line);
    const ch = new TextDecoder().decode(
      new TextEncoder().encode(source).slice(0, column - 1),
    ).length;
    const end = ch + source.slice(ch).match(/^\S*/)[0].length;
    const box = Object.assign(document.createElement('div'), {
      className: `remark ${tone}`,
      textContent: text,
    });
    return [
      this.editor.addLineWidget(line, box),
      this.editor.markText({line, ch}, {line, ch: end}, {className: `marked ${tone}`}),
    ];
  }

  render() {
    return h('div.editor', {ref: this.box});
  }
}

// props: {file, text, onEdit(text), remarks: [{line, column, text, tone}], line: to go to,
// readOnly}
export const editor = props => h(Editor, props);
