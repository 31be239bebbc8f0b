import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { readEnvironment } from '@quorate/kit/environment';
import { expect, it } from 'vitest';
import { renderApiReference } from './api-reference';

it('matches docs/reference/api.md (run with UPDATE_DOCS=1 to regenerate the page)', async () => {
  const path = fileURLToPath(new URL('../../../../../docs/reference/api.md', import.meta.url));
  if (readEnvironment().UPDATE_DOCS === '1') await writeFile(path, renderApiReference());
  expect(await readFile(path, 'utf8')).toBe(renderApiReference());
});
