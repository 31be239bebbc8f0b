import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { childEnv } from '../harness/paths';
import { renderBadDays } from './table';
import { TOPICS } from './topics';

it('docs/concepts/failure-scenarios.md is what the rows say (UPDATE_DOCS=1 writes it)', async () => {
  const file = fileURLToPath(new URL('../../../docs/concepts/failure-scenarios.md', import.meta.url));
  if (childEnv().UPDATE_DOCS === '1') await writeFile(file, renderBadDays(TOPICS));
  expect(await readFile(file, 'utf8')).toBe(renderBadDays(TOPICS));
});

it('each day has a name of its own', () => {
  const names = TOPICS.flatMap(({ name, rows }) => [name, ...rows.map((row) => row.name)]);
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
  for (const name of names) expect(name).toMatch(/^[a-z0-9]+(-[a-z0-9]+)*$/);
});
