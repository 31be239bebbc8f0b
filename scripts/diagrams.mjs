// `npm run diagrams`: renders each Graphviz source in docs/diagrams to an SVG file next to it.
import { writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { renderDiagrams } from './lib/diagrams.mjs';

for (const { file, svg } of await renderDiagrams()) {
  writeFileSync(file, svg);
  process.stdout.write(`Wrote ${relative(process.cwd(), file)}\n`);
}
