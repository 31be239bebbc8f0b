import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { BackupState } from '@quorate/core/cluster-backups/snapshots/catalog';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { describe, expect, it } from 'vitest';
import type { MutationContext } from '../../../platform/store/txn';
import { type BackupsDeps, createBackups } from './backups';
import { chooseFetchReplica, chooseSnapshotReplica, chooseVerifyReplica } from './choose-replica';
import type { FoundSnapshot } from './store';
import { makeCatalogRecord } from './testing/backup-fixtures';

const signal = new AbortController().signal;
const mutation: MutationContext = {
  actor: { name: 'ada' },
  idempotency: { seed: (label) => Buffer.from(label), isRetry: false },
  signal,
};
const name = (index: number): string => formatSnapshotName(Date.UTC(2026, 5, 6) + index * 1_000);

const state = (
  replica: string,
  overrides: { readonly dir?: string; readonly enabled?: boolean; readonly freeBytes?: number } = {},
): BackupState => ({
  v: 1,
  replica,
  policy: {
    enabled: overrides.enabled ?? true,
    intervalMs: 1,
    dir: overrides.dir ?? '/b',
    retention: { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    each: false,
    copies: true,
    targetAgeMs: 1,
  },
  fileRules: toRulesText(BackupRulesSchema.parse({})),
  explicitKeys: {},
  freeBytes: overrides.freeBytes ?? null,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
});
const reachableReplicas = (...names: string[]) =>
  names.map((entry, index) => ({ name: entry, isReachable: true, isLeader: index === 0 }));

describe('chooseSnapshotReplica', () => {
  const choose = (
    states: readonly BackupState[],
    requested: string | null = null,
    replicas = reachableReplicas('n1', 'n2', 'n3'),
  ) => chooseSnapshotReplica(states, { replicas, requested });

  it('prefers a follower, then a replica with backups enabled, then the most free space', () => {
    expect(choose([state('n1'), state('n2', { enabled: false })])).toBe('n2');
    expect(choose([state('n2', { enabled: false }), state('n3')])).toBe('n3');
    expect(choose([state('n2', { freeBytes: 5 }), state('n3', { freeBytes: 9 })])).toBe('n3');
    expect(choose([state('n1')])).toBe('n1');
  });

  it('uses the requested replica if it has a backup directory', () => {
    expect(choose([state('n1'), state('n2')], 'n1')).toBe('n1');
    expect(() => choose([state('n1'), state('n2', { dir: '' })], 'n2')).toThrow(
      'n2 has not yet reported that it is ready to create backups; hosts that can create backups: n1',
    );
  });

  it('throws if no reachable replica has a backup directory', () => {
    expect(() => choose([state('n1', { dir: '' })])).toThrow('no host has reported yet');
    expect(() => choose([state('n3')], null, reachableReplicas('n1'))).toThrow(
      'is reachable; hosts that can create backups: n3',
    );
  });
});

describe('choosing a replica for an existing snapshot', () => {
  const copies = (
    ...entries: readonly (readonly [string, boolean, Snapshot['state']])[]
  ): Pick<Snapshot, 'name' | 'copies'> => ({
    name: name(1),
    copies: entries.map(([replica, isReachable, verified]) => ({
      replica,
      copiedFrom: null,
      isReachable,
      verification: { state: verified, at: null, checks: [], restoreMs: null },
    })),
  });

  it('verifies on the requested replica, or else prefers a reachable, unverified copy', () => {
    const all = copies(['n1', true, 'verified'], ['n2', false, 'pending'], ['n3', true, 'pending']);
    expect([chooseVerifyReplica(all as Snapshot, null), chooseVerifyReplica(all as Snapshot, 'n2')]).toEqual([
      'n3',
      'n2',
    ]);
    expect(chooseVerifyReplica(copies(['n1', false, 'failed'], ['n2', true, 'verified']) as Snapshot, null)).toBe('n2');
    expect(() => chooseVerifyReplica(all as Snapshot, 'n9')).toThrow('n9 has no copy');
  });

  it('never verifies a copy in an object store', () => {
    const both = copies(['s3:b', true, 'pending'], ['n1', true, 'verified']);
    expect(chooseVerifyReplica(both as Snapshot, null)).toBe('n1');
    expect(() => chooseVerifyReplica(both as Snapshot, 's3:b')).toThrow('s3:b has no copy');
    expect(() => chooseVerifyReplica(copies(['s3:b', true, 'verified']) as Snapshot, null)).toThrow(
      'it is stored only in s3:b',
    );
  });

  describe('chooseFetchReplica', () => {
    const stateWithBucket = (replica: string, failuresInRow = 0): BackupState => ({
      ...state(replica),
      offSite: { place: 's3:b', lastSuccessAtMs: null, lastFailure: null, failuresInRow },
    });
    const choose = (states: readonly BackupState[], requested: string | null = null) =>
      chooseFetchReplica(copies(['n1', true, 'verified'], ['s3:b', true, 'verified']), {
        states,
        replicas: reachableReplicas('n1', 'n2', 'n3'),
        requested,
      });

    it('chooses the requested replica, or else a reachable replica with working bucket access', () => {
      expect(choose([stateWithBucket('n2', 1), stateWithBucket('n3'), state('n1'), stateWithBucket('n4')])).toBe('n3');
      expect(choose([stateWithBucket('n2', 1), stateWithBucket('n3')], 'n2')).toBe('n2');
    });

    it('considers every object store that has a copy', () => {
      const snapshot = copies(['s3:a', true, 'verified'], ['s3:b', true, 'verified']);
      const options = { states: [stateWithBucket('n2')], replicas: reachableReplicas('n1', 'n2'), requested: null };
      expect(chooseFetchReplica(snapshot, options)).toBe('n2');
    });

    it('throws if no replica has access or the snapshot is not in the object store', () => {
      expect(() => choose([state('n1'), stateWithBucket('n4')])).toThrow('no reachable host has access to s3:b');
      expect(() => choose([stateWithBucket('n2')], 'n1')).toThrow('n1 has no access to s3:b; hosts with access: n2');
      expect(() =>
        chooseFetchReplica(copies(['n1', true, 'verified']), {
          states: [stateWithBucket('n1')],
          replicas: reachableReplicas('n1'),
          requested: null,
        }),
      ).toThrow('is not in the object store');
    });
  });
});

const setUp = (found: readonly FoundSnapshot[], replicas = reachableReplicas('n1', 'n2')) => {
  let records = [...found];
  let nowMs = 0;
  const jobs: { readonly job: EnqueueJob; readonly key: string }[] = [];
  const deletionRequests: string[] = [];
  const deps: BackupsDeps = {
    store: {
      list: async () => records,
      readCached: async () => records,
      states: async () => [
        { ...state('n2'), offSite: { place: 's3:b', lastSuccessAtMs: null, lastFailure: null, failuresInRow: 0 } },
      ],
      requestDeletion: async ({ replica, name: deletedName }) => {
        deletionRequests.push(replica);
        // Reachable replicas execute the deletion immediately.
        if (replicas.some((entry) => entry.name === replica && entry.isReachable))
          records = records.filter((entry) => entry.replica !== replica || entry.name !== deletedName);
      },
      removeRecord: async ({ replica, name: deletedName }) => {
        records = records.filter((entry) => entry.replica !== replica || entry.name !== deletedName);
      },
    },
    clock: {
      now: () => nowMs,
      sleep: async (ms) => {
        nowMs += ms;
      },
    },
    getLineage: () => ({ clusterId: 'c1', generation: 1 }),
    replicas: () => replicas,
    enqueue: async (enqueued, { idempotencyKey }) => {
      jobs.push({ job: enqueued, key: idempotencyKey });
      return { job: { id: `job${jobs.length - 1}` } };
    },
    findEnqueued: async ({ idempotencyKey }) => {
      const index = jobs.findIndex(({ key }) => key === idempotencyKey);
      return index === -1 ? null : { id: `job${index}` };
    },
  };
  return { backups: createBackups(deps), jobs, wishes: deletionRequests };
};
const found = (replica: string, index: number, sha = 'ab'): FoundSnapshot => ({
  replica,
  name: name(index),
  modRevision: 1n,
  record: makeCatalogRecord({ name: name(index), sha256: sha.repeat(32) }),
});

describe('createBackups', () => {
  it('paginates without splitting two files that have the same name', async () => {
    const { backups } = setUp([
      found('n1', 1),
      found('n1', 2),
      found('n2', 2, 'cd'),
      found('n1', 3),
      { ...found('n1', 4), record: null },
    ]);
    const first = await backups.list({ limit: 2 }, signal);
    expect([first.snapshots.map((entry) => entry.name), first.nextCursor]).toEqual([
      [name(3), name(2), name(2)],
      name(2),
    ]);
    const rest = await backups.list({ limit: 2, cursor: name(2) }, signal);
    expect([rest.snapshots.map((entry) => entry.name), rest.nextCursor]).toEqual([[name(1)], null]);
  });

  it('enqueues snapshot and verification jobs for the chosen replica, with idempotency keys', async () => {
    const { backups, jobs } = setUp([found('n1', 1)]);
    await backups.create({ replica: null }, mutation);
    await backups.verify({ name: name(1), replica: null }, mutation);
    expect(
      jobs.map(({ job: enqueued, key }) => [
        enqueued.kind,
        enqueued.payload,
        enqueued.replica,
        Buffer.from(key, 'hex').toString(),
      ]),
    ).toEqual([
      ['backup.snapshot', { origin: 'on-demand' }, 'n2', 'backup.snapshot'],
      ['backup.verify', { name: name(1) }, 'n1', 'backup.verify'],
    ]);
    await expect(backups.verify({ name: name(9), replica: null }, mutation)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  it('returns the first job to a retry, although the chosen replica has been removed', async () => {
    const replicas = reachableReplicas('n1', 'n2');
    const { backups, jobs } = setUp([found('n2', 1), found('s3:b', 1)], replicas);
    const input = { name: name(1), replica: null };
    // The first call also counts as a retry, of an attempt that failed before it enqueued the job.
    const retry = { ...mutation, idempotency: { ...mutation.idempotency, isRetry: true } };
    const send = async () => [
      await backups.create(input, retry),
      await backups.verify(input, retry),
      await backups.fetch(input, retry),
    ];
    const first = await send();
    replicas.pop();
    expect([await send(), jobs.length]).toEqual([first, 3]);
  });

  it('deletes on all replicas without waiting for unreachable ones', async () => {
    const replicas = [...reachableReplicas('n1'), { name: 'n2', isReachable: false, isLeader: false }];
    const { backups, wishes: deletionRequests } = setUp([found('n1', 1), found('n2', 1)], replicas);
    expect((await backups.planRemoval(name(1), mutation.signal)).effects.join()).toContain('n2 is offline');
    expect(await backups.remove({ name: name(1), replica: null, force: false }, mutation)).toEqual({
      deleted: ['n1'],
      waiting: ['n2'],
    });
    expect(deletionRequests).toEqual(['n1', 'n2']);
    await expect(backups.remove({ name: name(1), replica: 'n3', force: false }, mutation)).rejects.toThrow(
      'n3 has no copy',
    );
    // The record of a removed replica is deleted directly, without a deletion request.
    const gone = setUp([found('old', 2)], replicas);
    expect([await gone.backups.remove({ name: name(2), replica: null, force: false }, mutation), gone.wishes]).toEqual([
      { deleted: ['old'], waiting: [] },
      [],
    ]);
    await expect(backups.remove({ name: name(7), replica: null, force: false }, mutation)).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });
});
