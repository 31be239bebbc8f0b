#!/usr/bin/env bash
# @xterm/xterm 6.0.0 (npm) creates one of its three style elements with the window's document, regardless of
# `documentOverride`.
#
# Expected: With this option, the given document creates all elements of a terminal.
# Observed: The window's document creates the style element of the scroll bar. A page that intercepts styles through the
#           given document, because its content security policy forbids style elements, misses this element.
# Output:
#> styles made by the document that was given: 2
#> styles made by the window's document: 1
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

npm install --silent --no-audit --no-fund --ignore-scripts @xterm/xterm@6.0.0 jsdom@26.1.0 > npm.log
cat > try.cjs <<'JS'
const { JSDOM, VirtualConsole } = require('jsdom');
const { window } = new JSDOM('<div></div>', { pretendToBeVisual: true, runScripts: 'outside-only', virtualConsole: new VirtualConsole() });
window.matchMedia = () => ({ addListener() {}, removeListener() {}, addEventListener() {}, removeEventListener() {} });
window.HTMLCanvasElement.prototype.getContext = () => null;
window.eval(require('node:fs').readFileSync(require.resolve('@xterm/xterm'), 'utf8'));
const given = window.document.implementation.createHTMLDocument();
const counts = [given, window.document].map((document) => {
  const [count, make] = [{ styles: 0 }, document.createElement.bind(document)];
  document.createElement = (tag) => ((count.styles += tag === 'style'), make(tag));
  return count;
});
new window.Terminal({ documentOverride: given }).open(window.document.querySelector('div'));
console.log(`styles made by the document that was given: ${counts[0].styles}`);
console.log(`styles made by the window's document: ${counts[1].styles}`);
window.close();
JS
node try.cjs | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
