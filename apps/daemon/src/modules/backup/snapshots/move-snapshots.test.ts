import { createHash, randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { manifestNameOf, snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { silentLogger } from '@quorate/kit/logger';
import { beforeEach, expect, it } from 'vitest';
import { moveSnapshots } from './move-snapshots';

let root: string;
beforeEach(async () => {
  const made = await mkdtemp(join(tmpdir(), 'quorate-move-'));
  root = made;
  for (const name of ['from', 'to']) await mkdir(join(made, name));
  return () => rm(made, { recursive: true, force: true });
});
const whole = (): Buffer => {
  const content = randomBytes(100_000);
  return Buffer.concat([content, createHash('sha256').update(content).digest()]);
};

it('snapshots go along to another directory, with what is told of them; what is broken, foreign or has its name taken stays', async () => {
  const from = join(root, 'from');
  const to = join(root, 'to');
  const [good, broken, taken] = [0, 1, 2].map((at) => snapshotNameAt(at * 1_000)) as [string, string, string];
  const content = whole();
  await writeFile(join(from, good), content);
  await writeFile(join(from, manifestNameOf(good)), '{}');
  await writeFile(join(from, broken), content.subarray(1));
  await writeFile(join(from, taken), whole());
  await writeFile(join(to, taken), 'another one');
  await writeFile(join(from, 'notes.txt'), '');
  await moveSnapshots({ from, to, replica: 'n1', logger: silentLogger }, new AbortController().signal);
  expect((await readdir(from)).sort()).toEqual(['notes.txt', broken, taken].sort());
  expect((await readdir(to)).sort()).toEqual([good, manifestNameOf(good), taken].sort());
  expect((await readFile(join(to, good))).equals(content)).toBe(true);
  expect(await readFile(join(to, taken), 'utf8')).toBe('another one');
});
