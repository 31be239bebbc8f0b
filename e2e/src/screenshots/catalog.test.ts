import { readdirSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { readDocuments } from '../../../scripts/lib/documents.mjs';
import { repoRoot } from '../harness/paths';
import { SCREENSHOTS } from './catalog';

describe('"npm run screenshots"', () => {
  const generated = SCREENSHOTS.map(({ name }) => `docs/images/${name}.webp`).sort();
  const embedded = [...readDocuments()].flatMap(([file, text]) =>
    [...text.matchAll(/!\[([^\]]*)\]\(([^)]+)\)/g)].map(([, altText, target = '']) => ({
      altText,
      image: path.posix.join(path.posix.dirname(file), target),
    })),
  );

  it('generates every file in docs/images', () => {
    const files = readdirSync(path.join(repoRoot(), 'docs/images')).map((name) => `docs/images/${name}`);
    expect(files.sort()).toEqual(generated);
  });

  it('generates exactly the images that the documentation embeds, except for the diagrams', () => {
    const screenshots = embedded.map(({ image }) => image).filter((image) => !image.startsWith('docs/diagrams/'));
    expect([...new Set(screenshots)].sort()).toEqual(generated);
  });

  it('has alt text wherever an image is embedded', () => {
    expect(embedded.filter(({ altText }) => altText === '')).toEqual([]);
  });
});
