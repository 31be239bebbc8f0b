import type { Snapshot } from '@quorate/core/api/backups';
import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { BackupState } from '@quorate/core/backup/catalogue';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { describe, expect, it } from 'vitest';
import type { Change } from '../../../platform/store/txn';
import { type BackupsDeps, createBackups } from './backups';
import { chooseCopy, chooseFetcher, chooseTaker } from './choose-replica';
import type { FoundSnapshot } from './store';
import { makeCatalogueRecord } from './testing/backup-fixtures';

const signal = new AbortController().signal;
const changing: Change = {
  actor: { name: 'ada' },
  once: { seed: (label) => Buffer.from(label), isRepeat: false },
  signal,
};
const name = (at: number): string => snapshotNameAt(Date.UTC(2026, 5, 6) + at * 1_000);

const state = (
  replica: string,
  part: { readonly dir?: string; readonly enabled?: boolean; readonly freeBytes?: number } = {},
): BackupState => ({
  v: 1,
  replica,
  policy: {
    enabled: part.enabled ?? true,
    intervalMs: 1,
    dir: part.dir ?? '/b',
    retention: { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    each: false,
    copies: true,
    targetAgeMs: 1,
  },
  freeBytes: part.freeBytes ?? null,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
});
const there = (...names: string[]) => names.map((one, at) => ({ name: one, isReachable: true, isLeader: at === 0 }));

describe('the replica that takes a snapshot', () => {
  const choose = (states: readonly BackupState[], wished: string | null = null, replicas = there('n1', 'n2', 'n3')) =>
    chooseTaker(states, { replicas, wished });

  it('is a follower sooner than the leader, one with backups on sooner than one with copies only, and the one with most room', () => {
    expect(choose([state('n1'), state('n2', { enabled: false })])).toBe('n2');
    expect(choose([state('n2', { enabled: false }), state('n3')])).toBe('n3');
    expect(choose([state('n2', { freeBytes: 5 }), state('n3', { freeBytes: 9 })])).toBe('n3');
    expect(choose([state('n1')])).toBe('n1');
  });

  it('is the one that was asked for, if it has a directory', () => {
    expect(choose([state('n1'), state('n2')], 'n1')).toBe('n1');
    expect(() => choose([state('n1'), state('n2', { dir: '' })], 'n2')).toThrow(
      'n2 has not yet reported that it is ready to create backups; replicas that can create backups: n1',
    );
  });

  it('is none where none has a directory, or none of those is there', () => {
    expect(() => choose([state('n1', { dir: '' })])).toThrow('no replica has reported yet');
    expect(() => choose([state('n3')], null, there('n1'))).toThrow(
      'is reachable; replicas that can create backups: n3',
    );
  });
});

describe('the copy that is verified', () => {
  const copies = (
    ...given: readonly (readonly [string, boolean, Snapshot['state']])[]
  ): Pick<Snapshot, 'name' | 'copies'> => ({
    name: name(1),
    copies: given.map(([replica, isReachable, verified]) => ({
      replica,
      copiedFrom: null,
      isReachable,
      verification: { state: verified, at: null, checks: [], restoreMs: null },
    })),
  });

  it('is one that is there and not verified yet, or the one that was asked for', () => {
    const all = copies(['n1', true, 'verified'], ['n2', false, 'not-yet'], ['n3', true, 'not-yet']);
    expect([chooseCopy(all as Snapshot, null), chooseCopy(all as Snapshot, 'n2')]).toEqual(['n3', 'n2']);
    expect(chooseCopy(copies(['n1', false, 'failed'], ['n2', true, 'verified']) as Snapshot, null)).toBe('n2');
    expect(() => chooseCopy(all as Snapshot, 'n9')).toThrow('n9 has no copy');
  });

  it('is never the one in an object store: that is brought back first', () => {
    const both = copies(['s3:b', true, 'not-yet'], ['n1', true, 'verified']);
    expect(chooseCopy(both as Snapshot, null)).toBe('n1');
    expect(() => chooseCopy(both as Snapshot, 's3:b')).toThrow('s3:b has no copy');
    expect(() => chooseCopy(copies(['s3:b', true, 'verified']) as Snapshot, null)).toThrow('it is stored only in s3:b');
  });

  describe('that is brought back from an object store', () => {
    const known = (replica: string, failuresInRow = 0): BackupState => ({
      ...state(replica),
      offSite: { place: 's3:b', lastSuccessAtMs: null, lastFailure: null, failuresInRow },
    });
    const choose = (states: readonly BackupState[], wished: string | null = null) =>
      chooseFetcher(copies(['n1', true, 'verified'], ['s3:b', true, 'verified']), {
        states,
        replicas: there('n1', 'n2', 'n3'),
        wished,
      });

    it('goes to a replica that is there and reaches it, or to the one that was asked for', () => {
      expect(choose([known('n2', 1), known('n3'), state('n1'), known('n4')])).toBe('n3');
      expect(choose([known('n2', 1), known('n3')], 'n2')).toBe('n2');
    });

    it('goes nowhere when none has access, and when there is no such copy', () => {
      expect(() => choose([state('n1'), known('n4')])).toThrow('no reachable replica has access to s3:b');
      expect(() => choose([known('n2')], 'n1')).toThrow('n1 has no access to s3:b; replicas with access: n2');
      expect(() =>
        chooseFetcher(copies(['n1', true, 'verified']), { states: [known('n1')], replicas: there('n1'), wished: null }),
      ).toThrow('is not in the object store');
    });
  });
});

const setUp = (found: readonly FoundSnapshot[], replicas = there('n1', 'n2')) => {
  let records = [...found];
  let nowMs = 0;
  const jobs: { readonly job: EnqueueJob; readonly key: string }[] = [];
  const wishes: string[] = [];
  const deps: BackupsDeps = {
    store: {
      list: async () => records,
      known: async () => records,
      states: async () => [state('n2')],
      wishDeletion: async ({ replica, name: gone }) => {
        wishes.push(replica);
        // Those that are there carry it out at once.
        if (replicas.some((one) => one.name === replica && one.isReachable))
          records = records.filter((one) => one.replica !== replica || one.name !== gone);
      },
      forget: async ({ replica, name: gone }) => {
        records = records.filter((one) => one.replica !== replica || one.name !== gone);
      },
    },
    clock: {
      now: () => nowMs,
      sleep: async (ms) => {
        nowMs += ms;
      },
    },
    view: () => ({ clusterId: 'c1', generation: 1 }),
    replicas: () => replicas,
    enqueue: async (wanted, { idempotencyKey }) => {
      jobs.push({ job: wanted, key: idempotencyKey });
      return { job: { id: 'jobone01' } };
    },
  };
  return { backups: createBackups(deps), jobs, wishes };
};
const found = (replica: string, at: number, sha = 'ab'): FoundSnapshot => ({
  replica,
  name: name(at),
  modRevision: 1n,
  record: makeCatalogueRecord({ name: name(at), sha256: sha.repeat(32) }),
});

describe('backups', () => {
  it('are listed page by page, never cut between two files of one name', async () => {
    const { backups } = setUp([
      found('n1', 1),
      found('n1', 2),
      found('n2', 2, 'cd'),
      found('n1', 3),
      { ...found('n1', 4), record: null },
    ]);
    const first = await backups.list({ limit: 2 }, signal);
    expect([first.snapshots.map((one) => one.name), first.nextCursor]).toEqual([[name(3), name(2), name(2)], name(2)]);
    const rest = await backups.list({ limit: 2, cursor: name(2) }, signal);
    expect([rest.snapshots.map((one) => one.name), rest.nextCursor]).toEqual([[name(1)], null]);
  });

  it('are taken and verified by jobs that only the chosen replica runs, once for a repeated request', async () => {
    const { backups, jobs } = setUp([found('n1', 1)]);
    await backups.create({ replica: null }, changing);
    await backups.verify({ name: name(1), replica: null }, changing);
    expect(
      jobs.map(({ job: wanted, key }) => [
        wanted.kind,
        wanted.payload,
        wanted.replica,
        Buffer.from(key, 'hex').toString(),
      ]),
    ).toEqual([
      ['backup.snapshot', { origin: 'on-demand' }, 'n2', 'backup.snapshot'],
      ['backup.verify', { name: name(1) }, 'n1', 'backup.verify'],
    ]);
    await expect(backups.verify({ name: name(9), replica: null }, changing)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  it('are deleted on all replicas; those that are away are waited for no longer than the others', async () => {
    const replicas = [...there('n1'), { name: 'n2', isReachable: false, isLeader: false }];
    const { backups, wishes } = setUp([found('n1', 1), found('n2', 1)], replicas);
    expect(await backups.remove({ name: name(1), replica: null, force: false }, changing)).toEqual({
      deleted: ['n1'],
      waiting: ['n2'],
    });
    expect(wishes).toEqual(['n1', 'n2']);
    await expect(backups.remove({ name: name(1), replica: 'n3', force: false }, changing)).rejects.toThrow(
      'n3 has no copy',
    );
    // Nobody waits for a host that is a member no more.
    const gone = setUp([found('old', 2)], replicas);
    expect([await gone.backups.remove({ name: name(2), replica: null, force: false }, changing), gone.wishes]).toEqual([
      { deleted: ['old'], waiting: [] },
      [],
    ]);
    await expect(backups.remove({ name: name(7), replica: null, force: false }, changing)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });
});
