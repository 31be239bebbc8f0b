// Tests the steps that complete a restore, with a real journal file and a fake etcd store.

import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RestoreOperation } from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { RestoreCompletion } from './completion';
import { type FinishDeps, finalizeRestoredData, finishRestore } from './finish';
import { openJournal } from './journal';
import { isUnfinalized, isUnreviewed } from './journal-status';
import type { OutcomeRecord } from './store';
import { RESTORE_ID, restoreOperation } from './testing/records';

const SIGNAL = new AbortController().signal;
const clock = { now: () => 7 };
const source = { name: 's.db', sha256: 'ab'.repeat(32), sizeBytes: 1, revision: '7', keys: { jobs: 3, access: 2 } };
let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-finish-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

type Scenario = {
  readonly count?: FinishDeps['store']['count'];
  /** By kind, the number of records that already existed at the backup's revision. */
  readonly countsAtBackup?: Record<string, number>;
  /** The outcome record that another replica has already written. */
  readonly existing?: OutcomeRecord;
};

const setUpSwitchedReplica = async (
  overrides: Partial<RestoreOperation>,
  { count = async () => ({ jobs: 3, access: 2 }), countsAtBackup = {}, existing }: Scenario = {},
) => {
  const journal = await openJournal({ dataDir, clock, failpoint: () => undefined });
  await journal.begin(restoreOperation({ source, ...overrides }));
  await journal.advance(RESTORE_ID, 'switched', { text: 'switched' });
  const completions: RestoreCompletion[] = [];
  const reported: string[] = [];
  const register: FinishDeps['register'] = {
    close: async (completion) => {
      completions.push(completion);
      return existing ?? completion.outcomeRecord;
    },
  };
  const deps: FinishDeps = {
    journal,
    store: {
      count,
      countUpTo: async (kind) => countsAtBackup[kind] ?? 0,
      preserveHistory: async () => ({ entries: 2, events: 3 }),
    },
    register,
    beginReview: async () => undefined,
    waitForLeaderToFinalize: async () => false,
    etcdDir: dataDir,
    selfName: 'n1',
    clock,
    logger: silentLogger,
    report: (line) => reported.push(line),
  };
  return { deps, journal, completions, reported };
};

describe('the first startup with restored data', () => {
  it('counts the restored records and saves the counts in etcd and in the journal', async () => {
    const { deps, journal, completions } = await setUpSwitchedReplica({});
    await finalizeRestoredData(deps, SIGNAL);
    const counts = { kinds: 2, records: 5, differences: [] };
    expect(completions.map(({ outcomeRecord }) => [outcomeRecord.outcome, outcomeRecord.counts])).toEqual([
      ['restored', counts],
    ]);
    expect(journal.current()).toMatchObject({ isReported: true, counts, phase: 'switched' });
    expect(journal.current()?.steps.at(-1)?.text).toBe('5 records of 2 kinds; all counts match the backup');
  });

  it("does not count records that were created after the backup's revision", async () => {
    const { deps, journal } = await setUpSwitchedReplica(
      {},
      { count: async () => ({ jobs: 5, access: 2, restored: 1 }), countsAtBackup: { jobs: 3 } },
    );
    await finalizeRestoredData(deps, SIGNAL);
    expect(journal.current()?.counts).toEqual({ kinds: 2, records: 5, differences: [] });
  });

  it('reports the kinds that have fewer records than the backup', async () => {
    const { deps, journal } = await setUpSwitchedReplica(
      {},
      { count: async () => ({ jobs: 5 }), countsAtBackup: { jobs: 2 } },
    );
    await finalizeRestoredData(deps, SIGNAL);
    expect(journal.current()?.counts?.differences).toEqual([
      { kind: 'access', inSnapshot: 2, restored: 0 },
      { kind: 'jobs', inSnapshot: 3, restored: 2 },
    ]);
  });

  it('uses the counts that another replica has already recorded', async () => {
    const counts = { kinds: 1, records: 1, differences: [{ kind: 'jobs', inSnapshot: 3, restored: 2 }] };
    const existing: OutcomeRecord = {
      v: 1,
      id: RESTORE_ID,
      outcome: 'restored',
      snapshot: 's.db',
      coordinator: 'n0',
      by: 'ada',
      requester: null,
      reason: null,
      startedAtMs: 1,
      atMs: 2,
      counts,
    };
    const { deps, journal } = await setUpSwitchedReplica({}, { existing });
    await finalizeRestoredData(deps, SIGNAL);
    expect(journal.current()?.counts).toEqual(counts);
  });

  it('continues if the records cannot be counted', async () => {
    const failing = await setUpSwitchedReplica(
      {},
      { count: () => Promise.reject(new AppError('TIMEOUT', { message: 'slow' })) },
    );
    await finalizeRestoredData(failing.deps, SIGNAL);
    expect(failing.journal.current()).toMatchObject({ isReported: true, counts: null });
  });

  it('does not count records for an undo', async () => {
    const { deps, completions, journal } = await setUpSwitchedReplica({
      kind: 'undo',
      undoes: 'ffeeddccbbaa9988',
      source: null,
    });
    await finalizeRestoredData(deps, SIGNAL);
    expect(completions.map(({ outcomeRecord }) => [outcomeRecord.outcome, outcomeRecord.counts])).toEqual([
      ['undone', null],
    ]);
    expect(journal.current()?.isReported).toBe(true);
  });

  it('preserves events and audit entries from the set-aside data', async () => {
    const { deps, journal } = await setUpSwitchedReplica({});
    await mkdir(join(dataDir, `member.before-${RESTORE_ID}`, 'snap'), { recursive: true });
    await writeFile(join(dataDir, `member.before-${RESTORE_ID}`, 'snap', 'db'), '');
    await finalizeRestoredData(deps, SIGNAL);
    expect(journal.current()?.steps.map(({ text }) => text)).toContain(
      'preserved 2 audit log entries and 3 events recorded after the backup',
    );
  });

  it('continues if the set-aside data is unreadable, and notes its path', async () => {
    const { deps, journal, completions } = await setUpSwitchedReplica({});
    await mkdir(join(dataDir, `member.before-${RESTORE_ID}`, 'snap'), { recursive: true });
    await writeFile(join(dataDir, `member.before-${RESTORE_ID}`, 'snap', 'db'), '');
    const preserveHistory = () => Promise.reject(new AppError('DATA_DIR_CORRUPT', { message: 'torn' }));
    await finalizeRestoredData({ ...deps, store: { ...deps.store, preserveHistory } }, SIGNAL);
    expect(completions).toHaveLength(1);
    expect(
      journal
        .current()
        ?.steps.map(({ text }) => text)
        .join(),
    ).toMatch(/failed to preserve .* \(torn\); they remain in .*snap\/db/);
  });

  it('completes the restore, deletes the directories of earlier restores, and keeps the data for an undo', async () => {
    const { deps, journal, reported } = await setUpSwitchedReplica({});
    for (const name of [
      'member',
      `member.before-${RESTORE_ID}`,
      'member.before-ffeeddccbbaa9988',
      `restored-${RESTORE_ID}`,
    ])
      await mkdir(join(dataDir, name), { recursive: true });
    await finishRestore(deps);
    expect(journal.current()?.phase).toBe('done');
    expect((await readdir(dataDir)).filter((name) => name !== 'restore.json').toSorted()).toEqual([
      'member',
      `member.before-${RESTORE_ID}`,
    ]);
    expect(reported).toEqual([`restore ${RESTORE_ID} completed`]);
  });

  it('finalizes a restore that was completed while the database was full', async () => {
    const { deps, journal, completions } = await setUpSwitchedReplica({});
    await finishRestore(deps);
    await finalizeRestoredData(deps, SIGNAL);
    expect([completions.length, journal.current()?.isReported]).toEqual([1, true]);
  });

  it('stores a provisional review before the outcome, and then admits nodes but no credentials', async () => {
    const { deps, journal, completions } = await setUpSwitchedReplica({});
    const outcomesAtBegin: number[] = [];
    const beginReview = async () => void outcomesAtBegin.push(completions.length);
    await finalizeRestoredData({ ...deps, beginReview }, SIGNAL);
    await finishRestore(deps);
    expect(outcomesAtBegin).toEqual([0]);
    expect([isUnfinalized(journal.current()), isUnreviewed(journal.current())]).toEqual([false, true]);
  });

  it('does nothing if the restore has already completed', async () => {
    const { deps, journal, completions } = await setUpSwitchedReplica({});
    await journal.markRecorded(RESTORE_ID, {});
    await journal.advance(RESTORE_ID, 'done', { text: 'done' });
    await finalizeRestoredData(deps, SIGNAL);
    await finishRestore(deps);
    expect(completions).toEqual([]);
  });
});
