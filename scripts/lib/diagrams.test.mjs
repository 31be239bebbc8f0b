import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { renderDiagrams } from './diagrams.mjs';

it('every SVG in docs/diagrams matches its source ("npm run diagrams" updates them)', async () => {
  const diagrams = await renderDiagrams();
  const stale = diagrams.filter(({ file, svg }) => readFileSync(file, 'utf8') !== svg);
  expect(diagrams.length).toBeGreaterThan(0);
  expect(stale.map(({ file }) => file)).toEqual([]);
});
