/**
 * Stores the records of replicated files in etcd, and a tombstone for content that was deleted. Replicas remove
 * complete content only if it has a tombstone, so a restore never loses a file.
 */
import { type FileContent, FilePhaseSchema } from '@quorate/core/api/files';
import { Sha256Schema } from '@quorate/core/text/checksums';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysForKind } from '../../../platform/store/keys';
import { createCodec, createSharedLease, type RecordsEtcd, tryDecode } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

const NAMES = keysForKind('files/names');
const TOMBSTONES = keysForKind('files/deleted');
/** The lifetime of a tombstone. A replica that is offline for longer brings the deleted file back. */
const TOMBSTONE_TTL_SECONDS = 90 * 86_400;

// @stored etcd/files/names
export const StoredRecordSchema = z.object({
  v: z.literal(1),
  sha256: Sha256Schema,
  sizeBytes: z.number().int().min(0),
  phase: FilePhaseSchema,
  atMs: z.number(),
  by: z.string(),
});
type StoredRecord = z.infer<typeof StoredRecordSchema>;
export const fileCodec = createCodec(StoredRecordSchema);
// @stored etcd/files/deleted
export const tombstoneCodec = createCodec(StoredRecordSchema.pick({ v: true }));

/** A file with its stored record and the revision that the next write compares. */
export type FileRecord = FileContent & { readonly record: StoredRecord; readonly modRevision: bigint };
/** All file records and tombstones at one revision. */
export type FilesSnapshot = {
  readonly files: readonly FileRecord[];
  /** The mod revisions of unreadable records, by file name. */
  readonly unreadable: ReadonlyMap<string, bigint>;
  /** The SHA-256 hashes of deleted content. Another file may still refer to the same content. */
  readonly deleted: ReadonlySet<string>;
  readonly revision: bigint;
};

/**
 * Creates the store. Its writes resolve to false on a conflict.
 * @param generation - Tombstones of other generations are ignored, because a later upload of the same content may have
 *   been lost in the restore or recovery.
 */
export const createFilesStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>, generation: number) => {
  const lease = createSharedLease(etcd, TOMBSTONE_TTL_SECONDS);
  const tombstonePrefix = TOMBSTONES.getKey(`${generation}-`);
  const unchanged = (name: string, equals: bigint): Compare => ({
    kind: 'mod-revision',
    key: NAMES.getKey(name),
    equals,
  });
  const put = (name: string, record: StoredRecord): Op => ({
    kind: 'put',
    key: NAMES.getKey(name),
    value: fileCodec.encode(record),
  });
  return {
    /** Reads all records. With `serializable`, it reads from the local member only. */
    read: async (signal: AbortSignal, serializable = false): Promise<FilesSnapshot> => {
      const { kvs, revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.files, serializable }, { signal }),
      );
      const entries = kvs
        .filter(({ key }) => key.startsWith(NAMES.prefix))
        .map((kv) => ({
          name: kv.key.slice(NAMES.prefix.length),
          record: tryDecode(fileCodec, kv),
          modRevision: kv.modRevision,
        }));
      return {
        files: entries.flatMap(({ record, ...rest }) =>
          record === null ? [] : [{ ...rest, record, sha256: record.sha256, sizeBytes: record.sizeBytes }],
        ),
        unreadable: new Map(
          entries.flatMap(({ name, record, modRevision }) => (record === null ? [[name, modRevision]] : [])),
        ),
        deleted: new Set(
          kvs.flatMap(({ key }) => (key.startsWith(tombstonePrefix) ? [key.slice(tombstonePrefix.length)] : [])),
        ),
        revision,
      };
    },
    /** Creates a record only if no key was added since `snapshot` was read, which keeps the quota exact. */
    create: async (
      {
        name,
        record,
        snapshot,
      }: { readonly name: string; readonly record: StoredRecord; readonly snapshot: FilesSnapshot },
      write: CommitOptions,
    ): Promise<boolean> => {
      const compares: Compare[] = [
        unchanged(name, 0n),
        { kind: 'none-created-after', prefix: keys.files, revision: snapshot.revision },
      ];
      return (await commit({ etcd }, { compares, then: [put(name, record)] }, write)).ok;
    },
    setPhase: async (
      { name, record, modRevision }: FileRecord,
      phase: StoredRecord['phase'],
      write: CommitOptions,
    ): Promise<boolean> =>
      (
        await commit(
          { etcd },
          {
            compares: [unchanged(name, modRevision)],
            then: [put(name, { ...record, phase })],
          },
          write,
        )
      ).ok,
    /** Deletes a record. Without `sha256`, no tombstone is written, so the content stays on disk. */
    remove: async (
      { name, modRevision, sha256 }: Pick<FileRecord, 'name' | 'modRevision'> & Partial<FileRecord>,
      write: CommitOptions,
    ): Promise<boolean> => {
      const then: Op[] = [{ kind: 'delete', key: NAMES.getKey(name) }];
      if (sha256 !== undefined)
        then.push({
          kind: 'put',
          key: tombstonePrefix + sha256,
          value: tombstoneCodec.encode({ v: 1 }),
          lease: await lease.now(write),
        });
      const { ok } = await commit({ etcd }, { compares: [unchanged(name, modRevision)], then }, write).catch(
        (error: unknown) => {
          lease.invalidate();
          throw error;
        },
      );
      return ok;
    },
    /** Yields immediately, and then after each change. Throws the same errors as `watch`. */
    changes: async function* (signal: AbortSignal): AsyncGenerator<unknown> {
      const { revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.files, limit: 1, keysOnly: true }, { signal }),
      );
      yield null;
      yield* etcd.watch({ prefix: keys.files, fromRevision: revision + 1n, signal });
    },
  };
};
export type FilesStore = ReturnType<typeof createFilesStore>;
