/** Names of files, and which bytes were deleted on purpose: a replica removes no others, so that no restore costs a file. */
import { type FileContent, FilePhaseSchema, Sha256Schema } from '@quorate/core/api/files';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysIn } from '../../../platform/store/keys';
import { createCodec, createSharedLease, type RecordsEtcd, readable } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

const NAMES = keysIn('files/names');
const DELETED = keysIn('files/deleted');
/** A replica that is away for longer brings the file back. */
const DELETED_SECONDS = 90 * 86_400;

const RowSchema = z.object({
  v: z.literal(1),
  sha256: Sha256Schema,
  sizeBytes: z.number().int().min(0),
  phase: FilePhaseSchema,
  atMs: z.number(),
  by: z.string(),
});
type FileRow = z.infer<typeof RowSchema>;
export const fileCodec = createCodec(RowSchema);

export type FileRecord = FileContent & { readonly row: FileRow; readonly modRevision: bigint };
/** All of it at one revision. */
export type FilesNow = {
  readonly files: readonly FileRecord[];
  /** Names whose record cannot be read. */
  readonly unreadable: ReadonlyMap<string, bigint>;
  /** SHA-256 of what was deleted; another name may still lead to it. */
  readonly deleted: ReadonlySet<string>;
  readonly revision: bigint;
};

/** Writes resolve to false when somebody else was faster. `generation`: what was deleted in another counts for nothing, for what followed it may be lost. */
export const createFilesStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>, generation: number) => {
  const lease = createSharedLease(etcd, DELETED_SECONDS);
  const deletedHere = DELETED.keyOf(`${generation}-`);
  const unchanged = (name: string, equals: bigint): Compare => ({
    kind: 'mod-revision',
    key: NAMES.keyOf(name),
    equals,
  });
  const put = (name: string, row: FileRow): Op => ({
    kind: 'put',
    key: NAMES.keyOf(name),
    value: fileCodec.encode(row),
  });
  return {
    /** `serializable`: as this member alone has it. */
    read: async (signal: AbortSignal, serializable = false): Promise<FilesNow> => {
      const { kvs, revision } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.files, serializable }, { signal }),
      );
      const named = kvs
        .filter(({ key }) => key.startsWith(NAMES.prefix))
        .map((kv) => ({
          name: kv.key.slice(NAMES.prefix.length),
          row: readable(fileCodec, kv),
          modRevision: kv.modRevision,
        }));
      return {
        files: named.flatMap(({ row, ...rest }) =>
          row === null ? [] : [{ ...rest, row, sha256: row.sha256, sizeBytes: row.sizeBytes }],
        ),
        unreadable: new Map(named.flatMap(({ name, row, modRevision }) => (row === null ? [[name, modRevision]] : []))),
        deleted: new Set(
          kvs.flatMap(({ key }) => (key.startsWith(deletedHere) ? [key.slice(deletedHere.length)] : [])),
        ),
        revision,
      };
    },
    /** Only while nothing was added since `seen`: so the quota is exact. */
    create: async (
      { name, row, seen }: { readonly name: string; readonly row: FileRow; readonly seen: FilesNow },
      write: CommitOptions,
    ): Promise<boolean> => {
      const compares: Compare[] = [
        unchanged(name, 0n),
        { kind: 'none-created-after', prefix: keys.files, revision: seen.revision },
      ];
      return (await commit({ etcd }, { compares, then: [put(name, row)] }, write)).ok;
    },
    setPhase: async (
      { name, row, modRevision }: FileRecord,
      phase: FileRow['phase'],
      write: CommitOptions,
    ): Promise<boolean> =>
      (
        await commit(
          { etcd },
          { compares: [unchanged(name, modRevision)], then: [put(name, { ...row, phase })] },
          write,
        )
      ).ok,
    /** Without `sha256` the bytes stay. */
    remove: async (
      { name, modRevision, sha256 }: Pick<FileRecord, 'name' | 'modRevision'> & { readonly sha256?: string },
      write: CommitOptions,
    ): Promise<boolean> => {
      const then: Op[] = [{ kind: 'delete', key: NAMES.keyOf(name) }];
      if (sha256 !== undefined)
        then.push({
          kind: 'put',
          key: deletedHere + sha256,
          value: Buffer.from('{"v":1}'),
          lease: await lease.now(write),
        });
      const { ok } = await commit({ etcd }, { compares: [unchanged(name, modRevision)], then }, write).catch(
        (error: unknown) => {
          lease.forget();
          throw error;
        },
      );
      return ok;
    },
    /** An item at once, and after each change. Throws as `watch` does. */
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
