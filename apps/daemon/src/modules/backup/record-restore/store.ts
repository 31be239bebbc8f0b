/**
 * Records that are put back, part by part. One transaction writes a part: the records, each compared with what it was judged at, what was there before, and
 * how far the whole is. So whenever it is cut off, exactly what was written can be undone. An undo takes the parts away in the same manner.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit, grantLease } from '../../../platform/store/txn';
import { adminsCodec } from '../../access/users/store';
import type { AdminShift, KeyWrite } from './judged-record';

const RecordRestoreRowSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  snapshot: z.string(),
  selection: z.string(),
  by: z.string(),
  atMs: z.number().int(),
  /** Records to write; written; of these put back again; of these still to be undone if somebody wishes. */
  planned: z.number().int(),
  written: z.number().int(),
  undone: z.number().int(),
  left: z.number().int(),
  /** Transactions that were written; each left a part. */
  parts: z.number().int(),
});
export type RecordRestoreRow = z.infer<typeof RecordRestoreRowSchema>;
export type StoredRestore = Stored<RecordRestoreRow>;

const PartRowSchema = z.object({
  v: z.literal(1),
  records: z.array(
    z.object({
      /** The record's own path first. `before`: base64; null: there was none. */
      keys: z.array(z.object({ path: z.string(), before: z.string().nullable() })),
      /** What people said, as it was written: while it is still that, nobody has changed it. */
      said: z.string(),
      admin: z.object({ id: z.string(), isAdmin: z.boolean() }).nullable(),
    }),
  ),
});
export type PartRecord = z.infer<typeof PartRowSchema>['records'][number];
export type StoredPart = {
  readonly key: string;
  readonly modRevision: bigint;
  readonly records: readonly PartRecord[];
};

/** `stored`: the restore as it was read, null for its first part; `row`: as it is after this part. `part`: one more, or one that is done with. */
export type PartWrite = {
  readonly stored: StoredRestore | null;
  readonly row: RecordRestoreRow;
  readonly lease: bigint;
  readonly part: readonly PartRecord[] | StoredPart;
  readonly writes: readonly KeyWrite[];
  readonly shifts: readonly AdminShift[];
};

/** How long a restore is remembered, and can be undone. */
export const UNDO_SECONDS = 24 * 3_600;
/** And how many are. */
const KEPT = 20;
const TRIES = 5;
const LAST = '\u{10ffff}';
/** Values read at once. */
const READS = 32;
/** Parts read at once: each may be half a megabyte. */
const PART_PAGE = 2;

const rowCodec = createCodec(RecordRestoreRowSchema);
const partCodec = createCodec(PartRowSchema);

type RestoresEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'range' | 'leaseGrant'>;

export const createRecordRestoresStore = (etcd: RestoresEtcd) => {
  const list = async (signal: AbortSignal): Promise<readonly StoredRestore[]> => {
    const { kvs } = await confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.recordRestores, limit: KEPT * 10 }, { signal }),
    );
    return kvs.flatMap(decoded).toSorted((one, other) => other.value.atMs - one.value.atMs);
  };
  return {
    /** Newest first. */
    list,
    find: async (id: string, signal: AbortSignal): Promise<StoredRestore | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.recordRestore(id), { signal }));
      return kv === null ? null : rowCodec.decode(kv);
    },
    /** Forgets the oldest, so that there is room for one more. */
    makeRoom: async (signal: AbortSignal): Promise<void> => {
      for (const { value, modRevision } of (await list(signal)).slice(KEPT - 1)) {
        const parts: Op = {
          kind: 'delete',
          key: keys.recordUndos(value.id),
          through: `${keys.recordUndos(value.id)}${LAST}`,
        };
        const key = keys.recordRestore(value.id);
        await commit(
          { etcd },
          { compares: [sameAs(key, modRevision)], then: [{ kind: 'delete', key }, parts] },
          { signal },
        );
      }
    },
    /** For all that one restore leaves behind. */
    lease: (signal: AbortSignal): Promise<bigint> => grantLease({ etcd }, UNDO_SECONDS, { signal }),
    /** What was written and not undone yet, oldest first. */
    parts: async function* (id: string, signal: AbortSignal): AsyncGenerator<StoredPart> {
      const prefix = keys.recordUndos(id);
      for (let from: string | null = prefix; from !== null; ) {
        const range: Parameters<RestoresEtcd['range']>[0] = { prefix, from, limit: PART_PAGE };
        const page = await confirmedRead(etcd, () => etcd.range(range, { signal }));
        for (const kv of page.kvs)
          yield { key: kv.key, modRevision: kv.modRevision, records: partCodec.decode(kv).value.records };
        const last = page.kvs.at(-1);
        from = page.more && last ? `${last.key}\0` : null;
      }
    },
    /** The live records of these keys; those that are not there are left out. */
    read: async (wanted: readonly string[], signal: AbortSignal): Promise<ReadonlyMap<string, KeyValue>> => {
      const found = new Map<string, KeyValue>();
      for (let at = 0; at < wanted.length; at += READS) {
        const then = wanted.slice(at, at + READS).map((key): Op => ({ kind: 'get', key }));
        const { gets } = await confirmedRead(etcd, () => etcd.txn({ compares: [], then }, { signal }));
        for (const kv of gets) if (kv !== null) found.set(kv.key, kv);
      }
      return found;
    },
    /** `{ ok: false }`: something is not as it was read, nothing was written. Throws LAST_ADMIN. */
    write: ({ stored, row, lease, part, writes, shifts }: PartWrite, signal: AbortSignal): Promise<CommitResult> => {
      const own = keys.recordRestore(row.id);
      const { compares, op } = partStep(part, { row, lease });
      return commitWithAdmins(
        etcd,
        {
          compares: [
            sameAs(own, stored?.modRevision ?? 0n),
            ...compares,
            ...writes.map(({ key, expected }) => sameAs(key, expected)),
          ],
          then: [
            { kind: 'put', key: own, value: rowCodec.encode(row), lease },
            op,
            ...writes.map(
              ({ key, value }): Op => (value === null ? { kind: 'delete', key } : { kind: 'put', key, value }),
            ),
          ],
          shifts,
        },
        { signal },
      );
    },
  };
};
export type RecordRestoresStore = ReturnType<typeof createRecordRestoresStore>;

const partStep = (
  part: PartWrite['part'],
  { row, lease }: Pick<PartWrite, 'row' | 'lease'>,
): { readonly compares: readonly Compare[]; readonly op: Op } => {
  if ('key' in part) return { compares: [sameAs(part.key, part.modRevision)], op: { kind: 'delete', key: part.key } };
  const value = partCodec.encode({ v: 1, records: [...part] });
  return { compares: [], op: { kind: 'put', key: keys.recordUndo(row.id, row.parts), value, lease } };
};

type AdminTxn = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly shifts: readonly AdminShift[];
};

/** The list of administrators is not set back: it changes by those that the records are about. Others may change it meanwhile, so it is read each time. */
const commitWithAdmins = async (
  etcd: RestoresEtcd,
  { compares, then, shifts }: AdminTxn,
  write: CommitOptions,
): Promise<CommitResult> => {
  if (shifts.length === 0) return commit({ etcd }, { compares, then }, write);
  for (let tries = 0; ; tries += 1) {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.admins, write.signal ? { signal: write.signal } : {}));
    if (kv === null)
      throw new AppError('SETUP_NEEDED', {
        message: 'the initial setup must be completed before users can be restored',
      });
    const ids = shiftAdmins(adminsCodec.decode(kv).value.ids, shifts);
    if (ids.length === 0)
      throw new AppError('LAST_ADMIN', {
        message: 'this operation would remove the last administrator who can sign in',
      });
    const op: Op = { kind: 'put', key: keys.admins, value: adminsCodec.encode({ v: 1, ids }) };
    const all = {
      compares: [...compares, sameAs(keys.admins, kv.modRevision)],
      then: [...then, op],
      reads: [keys.admins],
    };
    const result = await commit({ etcd }, all, write);
    if (result.ok || tries >= TRIES || result.reads[0]?.modRevision === kv.modRevision) return result;
  }
};

const shiftAdmins = (ids: readonly string[], shifts: readonly AdminShift[]): string[] => {
  const moved = new Set(shifts.map(({ id }) => id));
  return [...ids.filter((id) => !moved.has(id)), ...shifts.flatMap(({ id, isAdmin }) => (isAdmin ? [id] : []))];
};

/** 0: it must not exist. */
const sameAs = (key: string, equals: bigint): Compare => ({ kind: 'mod-revision', key, equals });

/** None where it cannot be read: it ends with its lease. */
const decoded = (kv: KeyValue): StoredRestore[] => {
  try {
    return [rowCodec.decode(kv)];
  } catch {
    return [];
  }
};
