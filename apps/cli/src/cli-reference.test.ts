import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { readEnvironment } from '@quorate/kit/environment';
import { expect, it } from 'vitest';
import { renderCliReference } from './cli-reference';

const reference = await renderCliReference();

it('docs/reference/cli.md matches the command definitions (UPDATE_DOCS=1 regenerates it)', async () => {
  const path = fileURLToPath(new URL('../../../docs/reference/cli.md', import.meta.url));
  if (readEnvironment().UPDATE_DOCS === '1') await writeFile(path, reference);
  expect(await readFile(path, 'utf8')).toBe(reference);
});
