import { type GivenProgram, GivenProgramSchema } from '@quorate/core/cluster/programs';
import { type Upgrade, UpgradeSchema } from '@quorate/core/cluster/upgrade';
import type { EtcdClient } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

/** An item for each change of it, or of the program that was given for it, until the signal aborts. */
export const watchUpgrade = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  etcd.watch({ prefix: keys.upgrade, signal });

/** The newest upgrade: one record that whoever leads goes on with. */
export const createUpgradeStore = (etcd: RecordsEtcd) => {
  const upgrades = createRecords(etcd, { schema: UpgradeSchema, prefix: keys.upgrade, keyOf: () => keys.upgrade });
  return {
    get: (read: ReadOptions = {}): Promise<Stored<Upgrade> | null> => upgrades.get('', read),
    /** In place of the one before. False: somebody else was faster, or a replica is being admitted. */
    begin: async (upgrade: Upgrade, before: Stored<Upgrade> | null, write: CommitOptions = {}): Promise<boolean> => {
      const compares = [
        { kind: 'mod-revision' as const, key: keys.upgrade, equals: before?.modRevision ?? 0n },
        { kind: 'create-revision' as const, key: keys.admission, equals: 0n },
      ];
      return (
        await commit(
          { etcd },
          { compares, then: [{ kind: 'put', key: keys.upgrade, value: upgrades.codec.encode(upgrade) }] },
          write,
        )
      ).ok;
    },
    /** False: it has changed meanwhile. */
    change: (next: Upgrade, before: Stored<Upgrade>, write: CommitOptions = {}): Promise<boolean> =>
      upgrades.replace('', { value: next, expected: before.modRevision }, write),
  };
};
export type UpgradeStore = ReturnType<typeof createUpgradeStore>;

/** Another Quorate for the next upgrade: the newest that was given. */
export const createGivenProgramStore = (etcd: RecordsEtcd) => {
  const given = createRecords(etcd, {
    schema: GivenProgramSchema,
    prefix: keys.givenProgram,
    keyOf: () => keys.givenProgram,
  });
  return {
    get: async (read: ReadOptions = {}): Promise<GivenProgram | null> => (await given.get('', read))?.value ?? null,
    /** In place of the one before. */
    put: async (program: GivenProgram, write: CommitOptions = {}): Promise<void> => {
      for (let isDone = false; !isDone; ) {
        const before = await given.get('', { signal: write.signal });
        isDone = await (before === null
          ? given.create('', program, write)
          : given.replace('', { value: program, expected: before.modRevision }, write));
      }
    },
    /** Unless another version was given meanwhile. */
    remove: async (version: string, write: CommitOptions = {}): Promise<void> => {
      const before = await given.get('', { signal: write.signal });
      if (before?.value.version !== version) return;
      const compares = [{ kind: 'mod-revision' as const, key: keys.givenProgram, equals: before.modRevision }];
      await commit({ etcd }, { compares, then: [{ kind: 'delete', key: keys.givenProgram }] }, write);
    },
  };
};
export type GivenProgramStore = ReturnType<typeof createGivenProgramStore>;
