import { createHash, randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatSnapshotName, manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { silentLogger } from '@quorate/kit/logger';
import { beforeEach, expect, it } from 'vitest';
import { moveSnapshots } from './move-snapshots';
import { removeSnapshot, temporaryFileName } from './snapshot-dir';
import { makeManifest } from './testing/backup-fixtures';

let root: string;
beforeEach(async () => {
  const tempDir = await mkdtemp(join(tmpdir(), 'quorate-move-'));
  root = tempDir;
  for (const name of ['from', 'to']) await mkdir(join(tempDir, name));
  return () => rm(tempDir, { recursive: true, force: true });
});
const options = { clusterId: 'c1', replica: 'n1', logger: silentLogger, discard: removeSnapshot };
const writeManifest = (dir: string, name: string, clusterId = 'c1') => {
  const cluster = { clusterId, generation: 1, caFingerprint: 'ff', replica: 'n1', memberId: 'a1' };
  return writeFile(join(dir, manifestFileName(name)), JSON.stringify(makeManifest({ name, cluster })));
};
const makeSnapshotBytes = (): Buffer => {
  const content = randomBytes(100_000);
  return Buffer.concat([content, createHash('sha256').update(content).digest()]);
};

it('moveSnapshots moves snapshots with their metadata, and leaves corrupt files, unrelated files and name conflicts', async () => {
  const from = join(root, 'from');
  const to = join(root, 'to');
  const [good, corrupt, conflicting] = [0, 1, 2].map((seconds) => formatSnapshotName(seconds * 1_000)) as [
    string,
    string,
    string,
  ];
  const content = makeSnapshotBytes();
  await writeFile(join(from, good), content);
  for (const name of [good, corrupt, conflicting]) await writeManifest(from, name);
  await writeFile(join(from, corrupt), content.subarray(1));
  await writeFile(join(from, conflicting), makeSnapshotBytes());
  await writeFile(join(to, conflicting), 'another one');
  await writeFile(join(from, 'notes.txt'), '');
  await moveSnapshots({ ...options, from, to }, new AbortController().signal);
  const remaining = [corrupt, conflicting].flatMap((name) => [name, manifestFileName(name)]);
  expect((await readdir(from)).sort()).toEqual(['notes.txt', ...remaining].sort());
  expect((await readdir(to)).sort()).toEqual([good, manifestFileName(good), conflicting].sort());
  expect((await readFile(join(to, good))).equals(content)).toBe(true);
  expect(await readFile(join(to, conflicting), 'utf8')).toBe('another one');
});

it('moveSnapshots keeps the snapshot and the temporary file if another transfer is writing the same snapshot', async () => {
  const from = join(root, 'from');
  const to = join(root, 'to');
  const name = formatSnapshotName(0);
  const temporary = join(to, temporaryFileName(name, 'n1'));
  await writeFile(join(from, name), makeSnapshotBytes());
  await writeManifest(from, name);
  await writeFile(temporary, 'in progress');
  await moveSnapshots({ ...options, from, to }, new AbortController().signal);
  expect(await readFile(temporary, 'utf8')).toBe('in progress');
  expect(await readdir(from)).toContain(name);
});

it('moveSnapshots leaves the backups of other clusters, and files without a manifest', async () => {
  const from = join(root, 'from');
  const foreign = formatSnapshotName(0);
  for (const name of [foreign, formatSnapshotName(1_000)]) await writeFile(join(from, name), makeSnapshotBytes());
  await writeManifest(from, foreign, 'c2');
  await moveSnapshots({ ...options, from, to: join(root, 'to') }, new AbortController().signal);
  expect(await readdir(from)).toHaveLength(3);
});
