// Tests how a replica resumes an interrupted restore at startup. Small text files stand in for etcd's data directories,
// and a failpoint that throws simulates a crash.

import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RestoreOperation, RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { resumeRestoreAtBoot } from './boot';
import { type Journal, openJournal } from './journal';

const ID = '00112233445566aa';
const UNDO = '00112233445566bb';
let dataDir: string;
let etcdDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-restore-'));
  etcdDir = join(dataDir, 'etcd');
  await writeDataDir('member', 'live');
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const writeDataDir = async (name: string, text: string): Promise<void> => {
  await mkdir(join(etcdDir, name), { recursive: true });
  await writeFile(join(etcdDir, name, 'db'), text);
};
const readActiveData = () => readFile(join(etcdDir, 'member', 'db'), 'utf8');

const operation = (overrides: Partial<RestoreOperation> = {}): RestoreOperation => ({
  id: ID,
  kind: 'restore',
  undoes: null,
  coordinator: 'n0',
  by: 'ada',
  requester: null,
  startedAtMs: 1,
  source: { name: 's', sha256: 'ab'.repeat(32), sizeBytes: 1, revision: null, keys: null },
  voters: ['n0', 'n1', 'n2'].map((name) => ({
    name,
    peerUrl: `https://${name}:2380`,
    replicaUrl: `https://${name}:8443`,
  })),
  clusterToken: 'token',
  fromGeneration: 1,
  fromGenerationSinceMs: 7,
  toGeneration: 2,
  ...overrides,
});

class SimulatedCrash extends Error {}
const open = (crashAt: string | null = null): Promise<Journal> =>
  openJournal({
    dataDir,
    clock: { now: () => 1 },
    failpoint: (name) => {
      if (name === crashAt) throw new SimulatedCrash(name);
    },
  });

const writeJournalInPhase = async (phase: RestorePhase, overrides: Partial<RestoreOperation> = {}): Promise<void> => {
  const journal = await open();
  await journal.begin(operation(overrides));
  await journal.advance(overrides.id ?? ID, phase, { text: phase });
};

/** The start time that the last startup gave to its generation. */
let sinceMs: number | null;

/** Simulates one startup of the replica. If `crashAt` names a failpoint, the startup crashes there. */
const boot = async (selfName: string, crashAt: string | null = null) => {
  let generation: number | null = null;
  sinceMs = null;
  const journal = await open(crashAt);
  await resumeRestoreAtBoot({
    journal,
    etcdDir,
    selfName,
    failpoint: (name) => {
      if (name === crashAt) throw new SimulatedCrash(name);
    },
    setGeneration: async (next, nextSinceMs) => {
      generation = next;
      sinceMs = nextSinceMs;
    },
    report: () => undefined,
  });
  return { phase: journal.current()?.phase, generation };
};

describe('resumeRestoreAtBoot', () => {
  it('switches to the restored data after a commit, regardless of where an earlier startup crashed', async () => {
    for (const point of ['restore:aside', 'restore:moved', 'restore:identity', null]) {
      await rm(etcdDir, { recursive: true, force: true });
      await writeDataDir('member', 'live');
      await writeDataDir(`restored-${ID}/member`, 'restored');
      await writeJournalInPhase('committed');
      if (point !== null) await expect(boot('n1', point)).rejects.toThrow(SimulatedCrash);
      expect(await boot('n1')).toEqual({ phase: 'switched', generation: 2 });
      expect(await readActiveData()).toBe('restored');
      expect(await readFile(join(etcdDir, `member.before-${ID}`, 'db'), 'utf8')).toBe('live');
    }
  });

  it('aborts the restore if this replica had not finished preparing', async () => {
    for (const name of ['n0', 'n1']) {
      await writeDataDir(`restored-${ID}/member`, 'restored');
      await writeJournalInPhase('preparing');
      expect(await boot(name)).toEqual({ phase: 'aborted', generation: null });
      expect([await readActiveData(), await readdir(etcdDir)]).toEqual(['live', ['member']]);
    }
  });

  it('changes nothing on a prepared replica, including the coordinator, because the outcome is unknown', async () => {
    for (const name of ['n0', 'n1']) {
      await writeDataDir(`restored-${ID}/member`, 'restored');
      await writeJournalInPhase('prepared');
      expect(await boot(name)).toEqual({ phase: 'prepared', generation: null });
      expect(await readActiveData()).toBe('live');
    }
  });

  it('rolls back a restore that the other replicas aborted, and keeps both data directories', async () => {
    await writeDataDir(`restored-${ID}/member`, 'restored');
    await writeJournalInPhase('committed');
    await boot('n1');
    await writeJournalInPhase('returning');
    expect(await boot('n1')).toEqual({ phase: 'aborted', generation: 1 });
    expect(sinceMs).toBe(7);
    expect(await readActiveData()).toBe('live');
    expect(await readFile(join(etcdDir, `restored-${ID}`, 'member', 'db'), 'utf8')).toBe('restored');
  });

  it('switches to the previous data for an undo', async () => {
    await writeDataDir(`member.before-${ID}`, 'before');
    await writeJournalInPhase('committed', { id: UNDO, kind: 'undo', undoes: ID, fromGeneration: 2, toGeneration: 3 });
    expect(await boot('n2')).toEqual({ phase: 'switched', generation: 3 });
    expect(await readActiveData()).toBe('before');
    expect(await readFile(join(etcdDir, `member.before-${UNDO}`, 'db'), 'utf8')).toBe('live');
  });

  it('throws DATA_DIR_CORRUPT if both data directories are missing or the journal is unreadable', async () => {
    await writeJournalInPhase('committed');
    await rm(join(etcdDir, 'member'), { recursive: true });
    await expect(boot('n1')).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
    await writeFile(join(dataDir, 'restore.json'), '{');
    await expect(open()).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
