/**
 * Stores the snapshot catalog, the replicas' backup states and the pending deletion requests in etcd. Several tasks of
 * a replica can update the same record, so every update is a compare-and-swap.
 */

import { isDeepStrictEqual } from 'node:util';
import {
  type BackupState,
  BackupStateSchema,
  type CatalogRecord,
  CatalogRecordSchema,
} from '@quorate/core/cluster-backups/snapshots/catalog';
import { type DeletedCopy, DeletedCopySchema } from '@quorate/core/cluster-backups/snapshots/deleted';
import type { Compare, EtcdClient, KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { type EtcdLock, type LockEtcd, tryLock } from '../../../platform/store/lock';
import { createMirror } from '../../../platform/store/mirror';
import { createCodec, modifyRecord, readAll, tryDecode } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { type CommitOptions, commit } from '../../../platform/store/txn';

// @stored etcd/backups/deletions
export const DeletionSchema = z.object({ v: z.literal(1), by: z.string(), atMs: z.number() });
/** A request to delete a snapshot copy: who made it, and when. */
export type SnapshotDeletion = z.output<typeof DeletionSchema>;

type BackupsEtcd = LockEtcd & Pick<EtcdClient, 'range' | 'watch'>;
/** A catalog entry with its etcd revision. `record` is null if the stored value is unreadable. */
export type FoundSnapshot = {
  readonly replica: string;
  readonly name: string;
  readonly modRevision: bigint;
  readonly record: CatalogRecord | null;
};
export type FoundDeletion = {
  readonly replica: string;
  readonly name: string;
  readonly deletion: SnapshotDeletion | null;
};

/** The record of a deleted copy. `record` is null if the stored value is unreadable. */
export type FoundDeleted = {
  readonly replica: string;
  readonly id: string;
  readonly modRevision: bigint;
  readonly record: DeletedCopy | null;
};

const recordCodec = createCodec(CatalogRecordSchema);
const states = createCodec(BackupStateSchema);
const deletions = createCodec(DeletionSchema);
const deletedCodec = createCodec(DeletedCopySchema);

/** The number of records per read. A manifest with its verification result is about 3 KB. */
const PAGE_SIZE = 200;

/** Creates the list operations. They use an in-memory mirror, because there can be thousands of records. */
const createLists = (etcd: BackupsEtcd) => {
  const mirror = createMirror(etcd, { prefix: keys.snapshots, pageSize: PAGE_SIZE, keep: decodeSnapshot });
  const lists = {
    /** Returns all records, sorted by replica and then oldest first. Returns the same array until a record changes. */
    list: mirror.read,
    listByReplica: async (replica: string, signal: AbortSignal): Promise<FoundSnapshot[]> =>
      (await mirror.read(signal)).filter((entry) => entry.replica === replica),
    /** Like `list`, but may lag behind other replicas' changes. Use it for display and copying, never for deletion. */
    readCached: mirror.readCached,
    /** Runs the watch that makes `readCached` cheap, until the signal aborts. Watch errors are passed on. */
    follow: (signal: AbortSignal): Promise<void> => mirror.follow(etcd.watch, signal),
  };
  const commitRecord = async (txn: Parameters<typeof commit>[1], options: CommitOptions): Promise<boolean> => {
    const result = await commit({ etcd }, txn, options);
    if (result.ok) mirror.recordWrite(result.revision);
    return result.ok;
  };
  return { lists, commitRecord };
};

const createStateStore = (etcd: BackupsEtcd) => {
  const readState = async (replica: string, signal: AbortSignal) => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.backupState(replica), { signal }));
    return kv === null ? null : { state: tryDecode(states, kv), modRevision: kv.modRevision };
  };

  return {
    /** Returns the backup states of all replicas, skipping unreadable records. */
    states: async (signal: AbortSignal): Promise<BackupState[]> =>
      (await readAll(etcd, { prefix: keys.backupStates, pageSize: PAGE_SIZE, signal })).flatMap(
        (kv) => tryDecode(states, kv) ?? [],
      ),
    /** Returns a replica's backup state, or null if the record is missing or unreadable. */
    state: async (replica: string, signal: AbortSignal): Promise<BackupState | null> =>
      (await readState(replica, signal))?.state ?? null,
    /** Like `change`, for a replica's backup state. `edit` returns undefined to leave the state unchanged. */
    changeState: async (
      replica: string,
      edit: (state: BackupState | null) => BackupState | undefined,
      options: CommitOptions & { readonly signal: AbortSignal },
    ): Promise<BackupState | null> => {
      const key = keys.backupState(replica);
      const { after } = await modifyRecord(etcd, { key, codec: states, ifUnreadable: null, ...options }, (before) => {
        const value = edit(before);
        return value === undefined ? null : { value };
      });
      return after;
    },

    /** Deletes the backup state of a removed replica. */
    forgetReplica: async (replica: string, options: CommitOptions): Promise<void> => {
      const key = keys.backupState(replica);
      const found = await readState(replica, options.signal ?? new AbortController().signal);
      if (found === null) return;
      await commit(
        { etcd },
        { compares: [unchanged(key, found.modRevision)], then: [{ kind: 'delete', key }] },
        options,
      );
    },
  };
};

const createDeletedStore = (etcd: BackupsEtcd) => {
  const keep = (kv: KeyValue): FoundDeleted => {
    const { replica, name: id } = parseCopyKey(kv, keys.deletedSnapshots);
    return { replica, id, modRevision: kv.modRevision, record: tryDecode(deletedCodec, kv) };
  };
  const mirror = createMirror(etcd, { prefix: keys.deletedSnapshots, pageSize: PAGE_SIZE, keep });
  /** Replaces a record, or deletes it if `record` is null. Returns false if the record has changed since its read. */
  const writeDeleted = async ({ replica, id, modRevision, record }: FoundDeleted, signal: AbortSignal) => {
    const key = `${keys.deletedSnapshots}${replica}/${id}`;
    const op =
      record === null
        ? ({ kind: 'delete', key } as const)
        : ({ kind: 'put', key, value: deletedCodec.encode(record) } as const);
    return (await commit({ etcd }, { compares: [unchanged(key, modRevision)], then: [op] }, { signal })).ok;
  };
  return {
    listDeleted: mirror.read,
    writeDeleted,
    /** Updates a location's records to match its deleted copies, which are given by ID. Keeps undelete requests. */
    publishDeleted: async (replica: string, copies: ReadonlyMap<string, DeletedCopy>, signal: AbortSignal) => {
      const own = (await mirror.read(signal)).filter((found) => found.replica === replica);
      const known = new Map(own.map((found) => [found.id, found]));
      for (const found of own) if (!copies.has(found.id)) await writeDeleted({ ...found, record: null }, signal);
      for (const [id, copy] of copies) {
        const { record: before = null, modRevision = 0n } = known.get(id) ?? {};
        const record = { ...before, ...copy };
        if (!isDeepStrictEqual(before, record)) await writeDeleted({ replica, id, modRevision, record }, signal);
      }
    },
    /** Withdraws a deletion request that the location has not executed yet. */
    cancelDeletion: async ({ replica, name }: Pick<FoundDeletion, 'replica' | 'name'>, signal: AbortSignal) => {
      const key = keys.snapshotDeletion(replica, name);
      const found = await etcd.get(key, { signal });
      if (found === null) return;
      const txn = { compares: [unchanged(key, found.modRevision)], then: [{ kind: 'delete', key } as const] };
      await commit({ etcd }, txn, { signal });
    },
  };
};

export const createBackupsStore = (etcd: BackupsEtcd) => {
  const { lists, commitRecord } = createLists(etcd);
  const find = async (replica: string, name: string, signal: AbortSignal): Promise<FoundSnapshot | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.snapshot(replica, name), { signal }));
    return kv === null ? null : decodeSnapshot(kv);
  };

  return {
    find,
    ...lists,

    /**
     * Updates a catalog record, retrying on conflicts, and returns the resulting record.
     *
     * `edit` receives the current record, or null if it is missing or unreadable. It returns the new record, null to
     * delete the record, or undefined to leave it unchanged. Throws the errors of `commit`.
     */
    change: async (
      copy: { readonly replica: string; readonly name: string },
      edit: (record: CatalogRecord | null) => CatalogRecord | null | undefined,
      options: CommitOptions & { readonly signal: AbortSignal },
    ): Promise<CatalogRecord | null> => {
      const key = keys.snapshot(copy.replica, copy.name);
      return retryOnConflict({ signal: options.signal }, async () => {
        const found = await find(copy.replica, copy.name, options.signal);
        const before = found?.record ?? null;
        const after = edit(before);
        if (after === undefined || (after === null && found === null)) return before;
        const op =
          after === null
            ? ({ kind: 'delete', key } as const)
            : ({ kind: 'put', key, value: recordCodec.encode(after) } as const);
        const txn = { compares: [unchanged(key, found?.modRevision ?? 0n)], then: [op] };
        return (await commitRecord(txn, options)) ? after : RETRY;
      });
    },

    ...createStateStore(etcd),
    ...createDeletedStore(etcd),

    /** Tries to acquire the cluster-wide backup lock. Returns null if another replica holds it. */
    tryLockBackup: (
      lockOptions: { readonly ttlSeconds: number; readonly by: string },
      signal: AbortSignal,
    ): Promise<EtcdLock | null> => tryLock(etcd, { key: keys.backupLock, ...lockOptions }, signal),

    /** Stores a deletion request, unless the copy already has one. */
    requestDeletion: async (
      copy: { readonly replica: string; readonly name: string },
      deletion: SnapshotDeletion,
      options: CommitOptions,
    ): Promise<void> => {
      const key = keys.snapshotDeletion(copy.replica, copy.name);
      await commit(
        { etcd },
        { compares: [unchanged(key, 0n)], then: [{ kind: 'put', key, value: deletions.encode(deletion) }] },
        options,
      );
    },
    deletions: async (signal: AbortSignal): Promise<FoundDeletion[]> =>
      (await readAll(etcd, { prefix: keys.snapshotDeletions, pageSize: PAGE_SIZE, signal })).map((kv) => ({
        ...parseCopyKey(kv, keys.snapshotDeletions),
        deletion: tryDecode(deletions, kv),
      })),
    /** Deletes the catalog record and the deletion request of a copy in one transaction, after its file is gone. */
    removeRecord: async (
      copy: { readonly replica: string; readonly name: string },
      options: CommitOptions & { readonly signal: AbortSignal },
    ): Promise<void> => {
      const requestKey = keys.snapshotDeletion(copy.replica, copy.name);
      const key = keys.snapshot(copy.replica, copy.name);
      return retryOnConflict({ signal: options.signal }, async () => {
        const found = await find(copy.replica, copy.name, options.signal);
        const then = [{ kind: 'delete', key } as const, { kind: 'delete', key: requestKey } as const];
        const txn = { compares: [unchanged(key, found?.modRevision ?? 0n)], then };
        return (await commitRecord(txn, options)) ? undefined : RETRY;
      });
    },

    /** Yields the locations whose catalog records or deletion requests change, until the signal aborts. */
    changes: async function* (signal: AbortSignal): AsyncGenerator<readonly string[]> {
      for await (const { events } of etcd.watch({ prefix: keys.backups, signal })) {
        const replicas = events.flatMap(({ kv }) =>
          [keys.snapshots, keys.snapshotDeletions, keys.deletedSnapshots]
            .filter((prefix) => kv.key.startsWith(prefix))
            .map((prefix) => parseCopyKey(kv, prefix).replica),
        );
        if (replicas.length > 0) yield [...new Set(replicas)];
      }
    },
  };
};
export type BackupsStore = ReturnType<typeof createBackupsStore>;

const unchanged = (key: string, expected: bigint): Compare => ({ kind: 'mod-revision', key, equals: expected });

/** Splits a key into the replica and the file name. Neither can contain a slash. */
const parseCopyKey = ({ key }: KeyValue, prefix: string): { readonly replica: string; readonly name: string } => {
  const [replica = '', name = ''] = key.slice(prefix.length).split('/');
  return { replica, name };
};

const decodeSnapshot = (kv: KeyValue): FoundSnapshot => {
  const copy = parseCopyKey(kv, keys.snapshots);
  const record = tryDecode(recordCodec, kv);
  // A manifest with a different name describes another file, so treat the record as unreadable.
  return { ...copy, modRevision: kv.modRevision, record: record?.manifest.name === copy.name ? record : null };
};
