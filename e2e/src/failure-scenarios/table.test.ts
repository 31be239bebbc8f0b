import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { childEnv } from '../harness/paths';
import { TOPICS } from './all-topics';
import { renderScenarioDocs } from './table';

it('keeps docs/concepts/failure-scenarios.md up to date (UPDATE_DOCS=1 regenerates it)', async () => {
  const file = fileURLToPath(new URL('../../../docs/concepts/failure-scenarios.md', import.meta.url));
  if (childEnv().UPDATE_DOCS === '1') await writeFile(file, renderScenarioDocs(TOPICS));
  expect(await readFile(file, 'utf8')).toBe(renderScenarioDocs(TOPICS));
});

it('gives every topic and scenario a unique kebab-case name', () => {
  const names = TOPICS.flatMap(({ name, scenarios }) => [name, ...scenarios.map((scenario) => scenario.name)]);
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
  for (const name of names) expect(name).toMatch(/^[a-z0-9]+(-[a-z0-9]+)*$/);
});
