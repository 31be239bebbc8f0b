import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/backup/manifest';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openJournal } from './journal';
import { createParticipant } from './participant';
import { restoreOperation } from './testing/records';

const NAME = 'quorate-20260606T031500Z.db';
const WHOLE = 'what the coordinator has';
const sha256 = createHash('sha256').update(WHOLE).digest('hex');
let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-participant-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

/** Puts a file into the snapshots of this replica, which is said to be the one that is restored. */
const keepCopy = async (content: string): Promise<void> => {
  const versions = { quorate: '0.2.1', etcd: '3.6.0' };
  const told = {
    takenAtMs: 1,
    origin: 'scheduled',
    revision: null,
    keys: null,
    cluster: null,
    durationMs: 1,
    signature: null,
  } as const;
  const manifest: Manifest = { v: 1, name: NAME, sizeBytes: WHOLE.length, sha256, versions, ...told };
  await writeFile(join(dir, NAME), content);
  await writeFile(join(dir, `${NAME}.json`), JSON.stringify(manifest));
};

/** Prepares; resolves to what was restored from, and how often the coordinator was asked for it. */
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
      yield Buffer.from(WHOLE);
    },
    fileOf: (name) => join(dir, name),
    inspect: () => Promise.reject(new Error('a whole file is read for nothing')),
    makeMember: async ({ file }) => {
      restoredFrom.push(await readFile(file, 'utf8'));
      if (restoredFrom.at(-1) !== WHOLE) throw new AppError('SNAPSHOT_CORRUPT', { message: 'expected another hash' });
    },
    clock: createFakeClock(0),
    restartSoon: () => undefined,
    signal: new AbortController().signal,
  });
  await participant.prepare(
    restoreOperation({ source: { name: NAME, sha256, sizeBytes: WHOLE.length, revision: '7', keys: null } }),
  );
  await participant.settled();
  expect(journal.current()?.phase).toBe('prepared');
  return { restoredFrom, fetched };
};

it('a replica restores from its own copy of the snapshot', async () => {
  await keepCopy(WHOLE);
  expect(await prepare()).toEqual({ restoredFrom: [WHOLE], fetched: 0 });
});

it('it is sent the one of the coordinator where its own is damaged, or it has none', async () => {
  await keepCopy(WHOLE.replace('has', 'h4s'));
  expect(await prepare()).toEqual({ restoredFrom: [expect.stringContaining('h4s'), WHOLE], fetched: 1 });
  await rm(join(dir, 'restore.json'));
  await rm(join(dir, NAME));
  expect(await prepare()).toEqual({ restoredFrom: [WHOLE], fetched: 1 });
});
