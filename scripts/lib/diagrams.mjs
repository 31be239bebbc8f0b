// Renders the Graphviz sources in docs/diagrams. Graphviz runs as WebAssembly, so the output is the same on every host.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './paths.mjs';

const DIAGRAMS_DIR = join(root, 'docs/diagrams');

/** The Graphviz color names that a source may use, each with its replacement in the light and in the dark theme. */
const PALETTE = {
  white: { light: '#ffffff', dark: '#13181e' },
  black: { light: '#161f28', dark: '#e6eaed' },
  gray: { light: '#5c6670', dark: '#9aa4ad' },
  whitesmoke: { light: '#f0f3f6', dark: '#222931' },
  lightblue: { light: '#d8eef4', dark: '#12363e' },
  lightgreen: { light: '#daf2e2', dark: '#173a28' },
  lightyellow: { light: '#fdeec6', dark: '#423414' },
  pink: { light: '#fde0dd', dark: '#4b1f1e' },
};

const DEFAULTS = {
  graphAttributes: { fontname: 'Helvetica', fontsize: 13, bgcolor: 'white', color: 'gray', pad: 0.25 },
  nodeAttributes: {
    fontname: 'Helvetica',
    fontsize: 12,
    shape: 'box',
    style: 'rounded,filled',
    color: 'gray',
    fillcolor: 'whitesmoke',
    margin: '0.2,0.1',
  },
  edgeAttributes: { fontname: 'Helvetica', fontsize: 11, color: 'gray', arrowsize: 0.8 },
};

/**
 * Renders all diagrams. Each SVG follows the reader's light or dark theme.
 *
 * @returns {Promise<{ file: string, svg: string }[]>} `file` is the absolute path where the SVG belongs.
 * @throws {Error} If a source has a syntax error or uses a color that is not in the palette.
 */
export async function renderDiagrams() {
  const { instance } = await import('@viz-js/viz');
  const graphviz = await instance();
  const sources = readdirSync(DIAGRAMS_DIR).filter((name) => name.endsWith('.dot'));
  return sources.sort().map((name) => {
    const svg = graphviz.renderString(readFileSync(join(DIAGRAMS_DIR, name), 'utf8'), { ...DEFAULTS, format: 'svg' });
    return { file: join(DIAGRAMS_DIR, name.replace(/\.dot$/, '.svg')), svg: applyTheme(svg, name) };
  });
}

function applyTheme(svg, sourceName) {
  const darkRules = Object.values(PALETTE).map(
    ({ light, dark }) => `[fill="${light}"]{fill:${dark}} [stroke="${light}"]{stroke:${dark}}`,
  );
  const style = `<style>@media (prefers-color-scheme: dark) {\n${darkRules.join('\n')}\n}</style>`;
  const body = svg
    .slice(svg.indexOf('<svg'))
    // Graphviz adds internal node names as comments and tooltips, and omits the color of black text.
    .replace(/<!--.*?-->\n|<title>.*?<\/title>\n/gs, '')
    .replace(/<text (?![^>]*fill=)/g, '<text fill="black" ')
    .replace(/(fill|stroke)="(?!none)([^"]+)"/g, (_match, attribute, color) => {
      if (!(color in PALETTE))
        throw new Error(`${sourceName} uses the color ${color}. Use one of: ${Object.keys(PALETTE).join(', ')}.`);
      return `${attribute}="${PALETTE[color].light}"`;
    })
    .replace('<g ', `${style}\n<g `);
  return `<!-- Generated from ${sourceName} by "npm run diagrams". Do not edit. -->\n${body}`;
}
