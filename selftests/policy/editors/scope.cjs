// SPDX-License-Identifier: GPL-2.0
// scope.cjs EXTENSION FILE TEXT: prints the scope that VS Code gives to the first TEXT in FILE.
const {readFileSync} = require('node:fs');
const oniguruma = require('vscode-oniguruma');
const {Registry} = require('vscode-textmate');

const [extension, file, text] = process.argv.slice(2);
const [{scopeName, path}] = require(`${extension}/package.json`).contributes.grammars;
const wasm = readFileSync(require.resolve('vscode-oniguruma/release/onig.wasm'));
const registry = new Registry({
  onigLib: oniguruma.loadWASM(wasm).then(() => oniguruma),
  loadGrammar: async () => require(`${extension}/${path}`),
});

registry.loadGrammar(scopeName).then(grammar => {
  const line = readFileSync(file, 'utf8').split('\n').find(line => line.includes(text));
  const token = grammar.tokenizeLine(line).tokens.find(each => each.endIndex > line.indexOf(text));
  console.log(token.scopes.at(-1));
});
