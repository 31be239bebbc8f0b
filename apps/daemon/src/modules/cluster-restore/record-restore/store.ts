/**
 * Stores record restores in etcd. A restore is written in parts. Each part is one transaction that writes the records
 * (if they still have the expected revisions), their previous values, and the overall progress. After an interruption
 * at any point, exactly the written records can therefore be undone. An undo removes the parts in the same way.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type Stored } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { type CommitOptions, type CommitResult, commit, grantLease } from '../../../platform/store/txn';
import { adminsCodec } from '../../access/definitions/user';
import type { AdminChange, KeyWrite } from './evaluation';

// @stored etcd/backups/record-restores
export const RestoreProgressRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  snapshot: z.string(),
  selection: z.string(),
  by: z.string(),
  atMs: z.number().int(),
  /** Record counts: `planned` in total, `written` so far, `undone` of those, and `left` to undo. */
  planned: z.number().int(),
  written: z.number().int(),
  undone: z.number().int(),
  left: z.number().int(),
  /** The number of parts that have been written. */
  parts: z.number().int(),
});
export type RestoreProgressRecord = z.infer<typeof RestoreProgressRecordSchema>;
export type StoredRestore = Stored<RestoreProgressRecord>;

// @stored etcd/backups/record-undos
export const PartSchema = z.object({
  v: z.literal(1),
  records: z.array(
    z.object({
      /**
       * The written keys, starting with the record's own. `before` is the previous value in base64, or null if the key
       * did not exist.
       */
      keys: z.array(z.object({ path: z.string(), before: z.string().nullable() })),
      /**
       * The edit fingerprint of the written record. While the live record has the same fingerprint, no user has changed
       * it.
       */
      fingerprint: z.string(),
      admin: z.object({ id: z.string(), isAdmin: z.boolean() }).nullable(),
    }),
  ),
});
export type UndoRecord = z.infer<typeof PartSchema>['records'][number];
export type StoredPart = {
  readonly key: string;
  readonly modRevision: bigint;
  readonly records: readonly UndoRecord[];
};

/**
 * The input for writing or undoing one part. `stored` is the restore as it was read, or null for the first part.
 * `progress` is the restore after this part. `part` is either the undo data to add or a stored part to delete.
 */
export type PartWrite = {
  readonly stored: StoredRestore | null;
  readonly progress: RestoreProgressRecord;
  readonly lease: bigint;
  readonly part: readonly UndoRecord[] | StoredPart;
  readonly writes: readonly KeyWrite[];
  readonly adminChanges: readonly AdminChange[];
};

/** How long a restore is kept and can be undone. */
export const UNDO_SECONDS = 24 * 3_600;
/** The maximum number of restores that are kept. */
const MAX_RESTORES = 20;
const MAX_RETRIES = 5;
const MAX_KEY_CHAR = '\u{10ffff}';
/** The number of keys that one transaction reads. */
const READ_BATCH_SIZE = 32;
/** The number of parts that one request reads. A part can be half a megabyte. */
const PART_PAGE_SIZE = 2;

const progressCodec = createCodec(RestoreProgressRecordSchema);
const partCodec = createCodec(PartSchema);

type RestoresEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'range' | 'leaseGrant'>;

/** Creates the store for the progress and the undo data of record restores. */
export const createRecordRestoresStore = (etcd: RestoresEtcd) => {
  const list = async (signal: AbortSignal): Promise<readonly StoredRestore[]> => {
    const { kvs } = await confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.recordRestores, limit: MAX_RESTORES * 10 }, { signal }),
    );
    return kvs.flatMap(decodeOrSkip).toSorted((a, b) => b.value.atMs - a.value.atMs);
  };
  return {
    /** Lists the restores, newest first. */
    list,
    find: async (id: string, signal: AbortSignal): Promise<StoredRestore | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.recordRestore(id), { signal }));
      return kv === null ? null : progressCodec.decode(kv);
    },
    /** Deletes the oldest restores, so that one more can be added within the limit. */
    pruneOldest: async (signal: AbortSignal): Promise<void> => {
      for (const { value, modRevision } of (await list(signal)).slice(MAX_RESTORES - 1)) {
        const parts: Op = {
          kind: 'delete',
          key: keys.recordUndos(value.id),
          through: `${keys.recordUndos(value.id)}${MAX_KEY_CHAR}`,
        };
        const key = keys.recordRestore(value.id);
        await commit(
          { etcd },
          { compares: [hasModRevision(key, modRevision)], then: [{ kind: 'delete', key }, parts] },
          { signal },
        );
      }
    },
    /** Grants the lease that expires a restore's progress and undo data. */
    lease: (signal: AbortSignal): Promise<bigint> => grantLease({ etcd }, UNDO_SECONDS, { signal }),
    /** Yields the parts that have not been undone, oldest first. */
    parts: async function* (id: string, signal: AbortSignal): AsyncGenerator<StoredPart> {
      const prefix = keys.recordUndos(id);
      for (let from: string | null = prefix; from !== null;) {
        const range: Parameters<RestoresEtcd['range']>[0] = { prefix, from, limit: PART_PAGE_SIZE };
        const page = await confirmedRead(etcd, () => etcd.range(range, { signal }));
        for (const kv of page.kvs)
          yield { key: kv.key, modRevision: kv.modRevision, records: partCodec.decode(kv).value.records };
        const last = page.kvs.at(-1);
        from = page.more && last ? `${last.key}\0` : null;
      }
    },
    /** Reads the live records of the keys. Keys that do not exist are omitted. */
    read: async (keysToRead: readonly string[], signal: AbortSignal): Promise<ReadonlyMap<string, KeyValue>> => {
      const found = new Map<string, KeyValue>();
      for (let offset = 0; offset < keysToRead.length; offset += READ_BATCH_SIZE) {
        const then = keysToRead.slice(offset, offset + READ_BATCH_SIZE).map((key): Op => ({ kind: 'get', key }));
        const { gets } = await confirmedRead(etcd, () => etcd.txn({ compares: [], then }, { signal }));
        for (const kv of gets) if (kv !== null) found.set(kv.key, kv);
      }
      return found;
    },
    /**
     * Writes or undoes one part. Returns `{ ok: false }` and writes nothing if a revision has changed.
     * @throws AppError `LAST_ADMIN` or `SETUP_NEEDED`.
     */
    write: (
      { stored, progress, lease, part, writes, adminChanges }: PartWrite,
      signal: AbortSignal,
    ): Promise<CommitResult> => {
      const progressKey = keys.recordRestore(progress.id);
      const { compares, op } = buildPartOp(part, { progress, lease });
      return commitWithAdmins(
        etcd,
        {
          compares: [
            hasModRevision(progressKey, stored?.modRevision ?? 0n),
            ...compares,
            ...writes.map(({ key, expected }) => hasModRevision(key, expected)),
          ],
          then: [
            { kind: 'put', key: progressKey, value: progressCodec.encode(progress), lease },
            op,
            ...writes.map(
              ({ key, value }): Op => (value === null ? { kind: 'delete', key } : { kind: 'put', key, value }),
            ),
          ],
          adminChanges,
        },
        { signal },
      );
    },
  };
};
export type RecordRestoresStore = ReturnType<typeof createRecordRestoresStore>;

const buildPartOp = (
  part: PartWrite['part'],
  { progress, lease }: Pick<PartWrite, 'progress' | 'lease'>,
): { readonly compares: readonly Compare[]; readonly op: Op } => {
  if ('key' in part)
    return { compares: [hasModRevision(part.key, part.modRevision)], op: { kind: 'delete', key: part.key } };
  const value = partCodec.encode({ v: 1, records: [...part] });
  return { compares: [], op: { kind: 'put', key: keys.recordUndo(progress.id, progress.parts), value, lease } };
};

type AdminTxn = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly adminChanges: readonly AdminChange[];
};

/**
 * Commits the transaction together with its changes to the list of administrators. The list itself is never restored,
 * only adjusted for the restored users. It is read again for each attempt, because other requests may change it.
 */
const commitWithAdmins = async (
  etcd: RestoresEtcd,
  { compares, then, adminChanges }: AdminTxn,
  options: CommitOptions,
): Promise<CommitResult> => {
  if (adminChanges.length === 0) return commit({ etcd }, { compares, then }, options);
  return retryOnConflict({ signal: options.signal }, async (attempt) => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.admins, options.signal ? { signal: options.signal } : {}));
    if (kv === null)
      throw new AppError('SETUP_NEEDED', {
        message: 'the initial setup must be completed before users can be restored',
      });
    const ids = applyAdminChanges(adminsCodec.decode(kv).value.ids, adminChanges);
    if (ids.length === 0)
      throw new AppError('LAST_ADMIN', {
        message: 'this operation would remove the last administrator who can sign in',
      });
    const op: Op = { kind: 'put', key: keys.admins, value: adminsCodec.encode({ v: 1, ids }) };
    const txn = {
      compares: [...compares, hasModRevision(keys.admins, kv.modRevision)],
      then: [...then, op],
      reads: [keys.admins],
    };
    const result = await commit({ etcd }, txn, options);
    const haveAdminsChanged = !result.ok && result.reads[0]?.modRevision !== kv.modRevision;
    return haveAdminsChanged && attempt <= MAX_RETRIES ? RETRY : result;
  });
};

const applyAdminChanges = (ids: readonly string[], adminChanges: readonly AdminChange[]): string[] => {
  const changedIds = new Set(adminChanges.map(({ id }) => id));
  return [
    ...ids.filter((id) => !changedIds.has(id)),
    ...adminChanges.flatMap(({ id, isAdmin }) => (isAdmin ? [id] : [])),
  ];
};

/** Compares the key's mod revision. A revision of 0 requires that the key does not exist. */
const hasModRevision = (key: string, equals: bigint): Compare => ({ kind: 'mod-revision', key, equals });

/** Decodes a restore, or returns an empty list if it is unreadable. An unreadable record expires with its lease. */
const decodeOrSkip = (kv: KeyValue): StoredRestore[] => {
  try {
    return [progressCodec.decode(kv)];
  } catch {
    return [];
  }
};
