/**
 * What the cluster knows of snapshots: a record for each file on each replica, how backups go on each replica, and files that a replica shall delete
 * when it comes back. Records of a replica are written by that replica alone, but by several of its parts: each change compares what it has read.
 */

import {
  type BackupState,
  BackupStateSchema,
  type CatalogueRecord,
  CatalogueRecordSchema,
} from '@quorate/core/backup/catalogue';
import { withCurrentRuleNamesIn, withLegacyRuleNames } from '@quorate/core/versions/legacy-names';
import type { Compare, EtcdClient, KeyValue } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { type Held, type HoldingEtcd, holdKey } from '../../../platform/store/held-key';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { createCodec, readAll, readable } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

export const DeletionSchema = z.object({ v: z.literal(1), by: z.string(), atMs: z.number() });
/** Who wished that a file goes, and when. */
export type SnapshotDeletion = z.output<typeof DeletionSchema>;

type BackupsEtcd = HoldingEtcd & Pick<EtcdClient, 'range' | 'watch'>;
/** `record` null: it cannot be read. */
export type FoundSnapshot = {
  readonly replica: string;
  readonly name: string;
  readonly modRevision: bigint;
  readonly record: CatalogueRecord | null;
};
export type FoundDeletion = {
  readonly replica: string;
  readonly name: string;
  readonly deletion: SnapshotDeletion | null;
};

const records = createCodec(CatalogueRecordSchema);
const states = createCodec(
  BackupStateSchema,
  (state) => ({
    ...state,
    fileRules: withLegacyRuleNames(state.fileRules),
    said: withLegacyRuleNames(state.said),
  }),
  withCurrentRuleNamesIn('fileRules', 'said'),
);
const deletions = createCodec(DeletionSchema);

/** Records read at once; a manifest with its verification is some 3 KB. */
const PAGE = 200;

/** The records of all replicas, of which there may be thousands: kept in memory. */
const createLists = (etcd: BackupsEtcd) => {
  const mirror = createMirror(etcd, { prefix: keys.snapshots, pageSize: PAGE, keep: foundSnapshot });
  const lists = {
    /** Every record there is, by replica and then by name, oldest first. The same array while none has changed. */
    list: mirror.read,
    listOf: async (replica: string, signal: AbortSignal): Promise<FoundSnapshot[]> =>
      (await mirror.read(signal)).filter((one) => one.replica === replica),
    /** As `list`, for what is shown or pulled, never for what is deleted: a change of another replica may be missing for as long as a watch takes. */
    known: mirror.known,
    /** Makes `known` cheap, until the signal aborts. Throws as `watch` does. */
    follow: (signal: AbortSignal): Promise<void> => mirror.follow(etcd.watch, signal),
  };
  const commitRecord = async (txn: Parameters<typeof commit>[1], write: CommitOptions): Promise<boolean> => {
    const result = await commit({ etcd }, txn, write);
    if (result.ok) mirror.wrote(result.revision);
    return result.ok;
  };
  return { lists, commitRecord };
};

export const createBackupsStore = (etcd: BackupsEtcd) => {
  const { lists, commitRecord } = createLists(etcd);
  const find = async (replica: string, name: string, signal: AbortSignal): Promise<FoundSnapshot | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.snapshot(replica, name), { signal }));
    return kv === null ? null : foundSnapshot(kv);
  };
  const stateOf = async (replica: string, signal: AbortSignal) => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.backupState(replica), { signal }));
    return kv === null ? null : { state: readable(states, kv), modRevision: kv.modRevision };
  };

  return {
    find,
    ...lists,

    /**
     * Writes what `edit` makes of the record as it is (null: there is none, or none that can be read); null from it deletes the record, `undefined`
     * leaves it as it is. Begins again when somebody else was faster. Resolves to what stands afterwards. Throws as `commit` does.
     */
    change: async (
      at: { readonly replica: string; readonly name: string },
      edit: (record: CatalogueRecord | null) => CatalogueRecord | null | undefined,
      write: CommitOptions & { readonly signal: AbortSignal },
    ): Promise<CatalogueRecord | null> => {
      const key = keys.snapshot(at.replica, at.name);
      for (;;) {
        const found = await find(at.replica, at.name, write.signal);
        const before = found?.record ?? null;
        const after = edit(before);
        if (after === undefined || (after === null && found === null)) return before;
        const op =
          after === null
            ? ({ kind: 'delete', key } as const)
            : ({ kind: 'put', key, value: records.encode(after) } as const);
        if (await commitRecord({ compares: [unchanged(key, found?.modRevision ?? 0n)], then: [op] }, write))
          return after;
      }
    },

    /** How backups go, of every replica that has told; those that cannot be read are left out. */
    states: async (signal: AbortSignal): Promise<BackupState[]> =>
      (await readAll(etcd, { prefix: keys.backupStates, pageSize: PAGE, signal })).flatMap(
        (kv) => readable(states, kv) ?? [],
      ),
    /** Null: it has told nothing, or nothing that can be read. */
    state: async (replica: string, signal: AbortSignal): Promise<BackupState | null> =>
      (await stateOf(replica, signal))?.state ?? null,
    /** As `change`, for the state of one replica; `undefined` leaves it as it is. */
    changeState: async (
      replica: string,
      edit: (state: BackupState | null) => BackupState | undefined,
      write: CommitOptions & { readonly signal: AbortSignal },
    ): Promise<BackupState | null> => {
      const key = keys.backupState(replica);
      for (;;) {
        const found = await stateOf(replica, write.signal);
        const after = edit(found?.state ?? null);
        if (after === undefined) return found?.state ?? null;
        const op = { kind: 'put', key, value: states.encode(after) } as const;
        if ((await commit({ etcd }, { compares: [unchanged(key, found?.modRevision ?? 0n)], then: [op] }, write)).ok)
          return after;
      }
    },

    /** The turn to take the one snapshot for the cluster. Null: another replica has it. Throws as `commit` does. */
    turn: (of: { readonly ttlSeconds: number; readonly by: string }, signal: AbortSignal): Promise<Held | null> =>
      holdKey(etcd, { key: keys.backupTurn, ...of }, signal),

    /** Wishes that a file goes; a wish that is there already stands. */
    wishDeletion: async (
      at: { readonly replica: string; readonly name: string },
      deletion: SnapshotDeletion,
      write: CommitOptions,
    ): Promise<void> => {
      const key = keys.snapshotDeletion(at.replica, at.name);
      await commit(
        { etcd },
        { compares: [unchanged(key, 0n)], then: [{ kind: 'put', key, value: deletions.encode(deletion) }] },
        write,
      );
    },
    deletions: async (signal: AbortSignal): Promise<FoundDeletion[]> =>
      (await readAll(etcd, { prefix: keys.snapshotDeletions, pageSize: PAGE, signal })).map((kv) => ({
        ...placeOf(kv, keys.snapshotDeletions),
        deletion: readable(deletions, kv),
      })),
    /** The file is gone: its record and the wish go together. */
    forget: async (
      at: { readonly replica: string; readonly name: string },
      write: CommitOptions & { readonly signal: AbortSignal },
    ): Promise<void> => {
      const wish = keys.snapshotDeletion(at.replica, at.name);
      const key = keys.snapshot(at.replica, at.name);
      for (;;) {
        const found = await find(at.replica, at.name, write.signal);
        const then = [{ kind: 'delete', key } as const, { kind: 'delete', key: wish } as const];
        if (await commitRecord({ compares: [unchanged(key, found?.modRevision ?? 0n)], then }, write)) return;
      }
    },

    /** What a replica that is no member any more had told: its state and its wishes. */
    forgetReplica: async (replica: string, write: CommitOptions): Promise<void> => {
      const key = keys.backupState(replica);
      const found = await stateOf(replica, write.signal ?? new AbortController().signal);
      if (found === null) return;
      await commit({ etcd }, { compares: [unchanged(key, found.modRevision)], then: [{ kind: 'delete', key }] }, write);
    },

    /** Tells, with the names of replicas, that records or wishes have changed since the call; ends with the signal. Throws as `watch` does. */
    changes: async function* (signal: AbortSignal): AsyncGenerator<readonly string[]> {
      for await (const { events } of etcd.watch({ prefix: keys.backups, signal })) {
        const replicas = events.flatMap(({ kv }) =>
          [keys.snapshots, keys.snapshotDeletions]
            .filter((prefix) => kv.key.startsWith(prefix))
            .map((prefix) => placeOf(kv, prefix).replica),
        );
        if (replicas.length > 0) yield [...new Set(replicas)];
      }
    },
  };
};
export type BackupsStore = ReturnType<typeof createBackupsStore>;

const unchanged = (key: string, expected: bigint): Compare => ({ kind: 'mod-revision', key, equals: expected });

/** Neither names of replicas nor of files have a slash. */
const placeOf = ({ key }: KeyValue, prefix: string): { readonly replica: string; readonly name: string } => {
  const [replica = '', name = ''] = key.slice(prefix.length).split('/');
  return { replica, name };
};

const foundSnapshot = (kv: KeyValue): FoundSnapshot => {
  const place = placeOf(kv, keys.snapshots);
  const record = readable(records, kv);
  // Under another name it would be another file.
  return { ...place, modRevision: kv.modRevision, record: record?.manifest.name === place.name ? record : null };
};
