import { expect, it } from 'vitest';
import { findMissing } from './fixed-stack.mjs';

it('names the fixed dependencies and paths that are missing, and no others', () => {
  const manifests = [{ dependencies: { zod: '4' }, devDependencies: { '@types/node-forge': '1', typescript: '7' } }];
  const missing = findMissing(manifests, (path) => path !== 'docker-compose.yml').map((text) => text.split(' ')[0]);
  expect(missing).toEqual(expect.arrayContaining(['node-forge', 'docker-compose.yml']));
  expect(missing.filter((name) => ['zod', 'typescript', 'turbo.json'].includes(name))).toEqual([]);
});
