import { readFile, writeFile } from 'node:fs/promises';
import { readEnvironment } from '@quorate/kit/environment';
import { expect, it } from 'vitest';
import { renderQuoratedReference } from './quorated-reference';

const reference = await renderQuoratedReference();

it('docs/reference/quorated.md matches the command definitions (UPDATE_DOCS=1 regenerates it)', async () => {
  const page = new URL('../../../../docs/reference/quorated.md', import.meta.url);
  if (readEnvironment().UPDATE_DOCS === '1') await writeFile(page, reference);
  expect(await readFile(page, 'utf8')).toBe(reference);
});
