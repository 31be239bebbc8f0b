import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { applyMutation, mutations } from './mutations.mjs';
import { root } from './paths.mjs';

const scenarioDir = join(root, 'sim/src/scenarios');
const readScenarios = () =>
  readdirSync(scenarioDir)
    .map((name) => readFileSync(join(scenarioDir, name), 'utf8'))
    .join('');

it.each(Object.entries(mutations))('the code and the test of the mutation %s exist', (name, mutation) => {
  const { file, test, scenario } = mutation;
  const path = join(root, file);
  const source = readFileSync(path, 'utf8');
  expect(applyMutation(name, path, source)).not.toBe(source);
  if (scenario === undefined) expect(existsSync(join(root, test)), test).toBe(true);
  else expect(readScenarios().includes(`'${scenario}'`), scenario).toBe(true);
});

it('changes no other file, and rejects a source without the original text', () => {
  const [name, { file, original }] = Object.entries(mutations)[0];
  expect(applyMutation(name, join(root, 'other.ts'), original)).toBe(original);
  expect(() => applyMutation(name, join(root, file), '')).toThrow('requires exactly one');
});
