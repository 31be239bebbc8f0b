// Tests which copy of the backup a replica prepares from. A short text stands in for the snapshot file.

import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openJournal } from './journal';
import { createParticipant } from './participant';
import { restoreOperation } from './testing/records';

const NAME = 'quorate-20260606T031500Z.db';
const CONTENT = 'what the coordinator has';
const sha256 = createHash('sha256').update(CONTENT).digest('hex');
let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-participant-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

/**
 * Writes a local copy of the backup with the given content, and a manifest that identifies it as the backup to restore.
 */
const writeLocalCopy = async (content: string): Promise<void> => {
  const versions = { quorate: '0.2.1', etcd: '3.6.0' };
  const metadata = {
    takenAtMs: 1,
    origin: 'scheduled',
    revision: null,
    keys: null,
    cluster: null,
    durationMs: 1,
    signature: null,
  } as const;
  const manifest: Manifest = { v: 1, name: NAME, sizeBytes: CONTENT.length, sha256, versions, ...metadata };
  await writeFile(join(dir, NAME), content);
  await writeFile(join(dir, `${NAME}.json`), JSON.stringify(manifest));
};

/**
 * Prepares the restore. Returns the file contents that were restored, and the number of downloads from the coordinator.
 */
const prepare = async () => {
  const journal = await openJournal({ dataDir: dir, clock: createFakeClock(5_000), failpoint: () => undefined });
  const restoredFrom: string[] = [];
  let fetched = 0;
  const participant = createParticipant({
    journal,
    etcdDir: dir,
    selfName: 'n1',
    generation: 1,
    failpoint: () => undefined,
    logger: silentLogger,
    fetch: async function* () {
      fetched += 1;
      yield Buffer.from(CONTENT);
    },
    getSnapshotPath: (name) => join(dir, name),
    inspect: () => Promise.reject(new Error('the file must not be read in full')),
    createMember: async ({ file }) => {
      restoredFrom.push(await readFile(file, 'utf8'));
      if (restoredFrom.at(-1) !== CONTENT) throw new AppError('SNAPSHOT_CORRUPT', { message: 'expected another hash' });
    },
    clock: createFakeClock(0),
    restartSoon: () => undefined,
    signal: new AbortController().signal,
  });
  await participant.prepare(
    restoreOperation({ source: { name: NAME, sha256, sizeBytes: CONTENT.length, revision: '7', keys: null } }),
  );
  await participant.waitUntilPrepared();
  expect(journal.current()?.phase).toBe('prepared');
  return { restoredFrom, fetched };
};

it('restores from the local copy of the backup', async () => {
  await writeLocalCopy(CONTENT);
  expect(await prepare()).toEqual({ restoredFrom: [CONTENT], fetched: 0 });
});

it('downloads the backup from the coordinator if the local copy is corrupt or missing', async () => {
  await writeLocalCopy(CONTENT.replace('has', 'h4s'));
  expect(await prepare()).toEqual({ restoredFrom: [expect.stringContaining('h4s'), CONTENT], fetched: 1 });
  await rm(join(dir, 'restore.json'));
  await rm(join(dir, NAME));
  expect(await prepare()).toEqual({ restoredFrom: [CONTENT], fetched: 1 });
});

it('aborts a failed preparation as soon as the journal can be written again', async () => {
  const journal = await openJournal({ dataDir: dir, clock: createFakeClock(5_000), failpoint: () => undefined });
  const advance = vi.fn(journal.advance).mockRejectedValueOnce(new AppError('DISK_FULL', { message: 'no space' }));
  const reject = () => Promise.reject(new Error('not expected'));
  const participant = createParticipant({
    ...{ journal: { ...journal, advance }, etcdDir: dir, selfName: 'n1', generation: 1, logger: silentLogger },
    ...{ failpoint: vi.fn(), fetch: vi.fn(), getSnapshotPath: vi.fn(), restartSoon: vi.fn() },
    inspect: reject,
    createMember: reject,
    clock: { sleep: () => Promise.resolve() },
    signal: new AbortController().signal,
  });
  await participant.prepare(restoreOperation({ source: null }));
  await participant.waitUntilPrepared();
  await expect.poll(() => journal.current()?.phase).toBe('aborted');
});
