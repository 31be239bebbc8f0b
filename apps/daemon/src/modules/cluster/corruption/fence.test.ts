import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { readFence, removeFence, writeFence } from './fence';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-fence-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

const found = {
  v: 1 as const,
  memberId: 'a1',
  name: 'n1',
  revision: '7',
  hash: '00000001',
  majorityHash: '00000002',
  majority: ['n0', 'n2'],
  foundAtMs: 1,
  foundBy: 'n0',
};

it('persists a fence until it is removed', async () => {
  expect(await readFence(directory)).toBeNull();
  await writeFence(directory, found, 9);
  expect(await readFence(directory)).toEqual({ v: 1, found, fencedAtMs: 9 });
  await removeFence(directory);
  await removeFence(directory);
  expect(await readFence(directory)).toBeNull();
});

it('treats an unparsable file as a fence', async () => {
  await writeFile(join(directory, 'fenced.json'), '{');
  expect(await readFence(directory)).toMatchObject({ found: { memberId: '0' } });
});
