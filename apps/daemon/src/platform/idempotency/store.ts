import { AuditEntrySchema } from '@quorate/core/api/audit';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import type { AppendWith } from '../audit/store';
import { confirmedRead } from '../store/confirmed-read';
import type { Fence } from '../store/held-key';
import { keys } from '../store/keys';
import {
  createCodec,
  createRecords,
  createSharedLease,
  type ReadOptions,
  type RecordsEtcd,
  type Stored,
} from '../store/records';
import { createSharedCommit } from '../store/shared-commit';
import { type CommitOptions, commit, type Txn } from '../store/txn';
import { notActive } from './not-active';

/** What the audit entry will say, known before the mutation runs; secrets in `input` are replaced already. */
const PlannedEntrySchema = AuditEntrySchema.pick({
  actor: true,
  from: true,
  action: true,
  target: true,
  input: true,
  requestId: true,
});
export type PlannedEntry = z.infer<typeof PlannedEntrySchema>;

/**
 * A mutation that has begun and has no audit entry yet. `running`: somebody is at it, or died at it. `retry`: that try is recorded (it failed,
 * or nobody knows), and a repeat of the key may try again at once. `digest` is null for a mutation without a key: nobody can repeat it.
 */
const MutationRowSchema = z.object({
  v: z.literal(1),
  phase: z.enum(['running', 'retry']),
  digest: z.string().nullable(),
  /** Random for each try: two tries never write the same bytes. */
  tryId: z.string(),
  replica: z.string(),
  startedAtMs: z.number().int(),
  entry: PlannedEntrySchema,
});
export type MutationRow = z.infer<typeof MutationRowSchema>;

/** The first answer to a key; `sealed` because answers may hold secrets that are shown once. */
const AnswerRowSchema = z.object({
  v: z.literal(1),
  digest: z.string(),
  replica: z.string(),
  startedAtMs: z.number().int(),
  answeredAtMs: z.number().int(),
  outcome: z.enum(['answer', 'refusal']),
  sealed: z.string(),
});
export type AnswerRow = z.infer<typeof AnswerRowSchema>;

export type Begun =
  | { readonly kind: 'begun'; readonly row: Stored<MutationRow> }
  | { readonly kind: 'running'; readonly row: Stored<MutationRow> }
  | { readonly kind: 'answered'; readonly row: AnswerRow };

/** What becomes of a mutation's row, in the transaction that writes its entry. */
export type Settlement =
  | { readonly kind: 'answered'; readonly row: AnswerRow }
  | { readonly kind: 'retry' }
  | { readonly kind: 'forgotten' };

/** `fence`: what must still be held for a mutation to begin; else NOT_ACTIVE is thrown. */
type Beginning = Pick<CommitOptions, 'signal'> & { readonly fence?: Fence | undefined };

type Whole = { readonly id: string | null; readonly change: Txn; readonly answer: AnswerRow | null };

/** Keys are kept for a day; leases are shared by all rows of an hour, so that a mutation costs no grant of its own. */
const KEEP_SECONDS = 24 * 3600;

/** Mutations under way and first answers. */
export const createOnceStore = (
  etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>,
  clock: { readonly monotonic: () => number },
) => {
  const mutations = createRecords(etcd, {
    schema: MutationRowSchema,
    prefix: keys.onceRunning,
    keyOf: keys.onceMutation,
  });
  const answers = createCodec(AnswerRowSchema);
  const shared = createSharedLease(etcd, KEEP_SECONDS, clock);
  const commitShared = createSharedCommit(etcd);

  const begunFrom = (answer: KeyValue | null, mutation: KeyValue | null): Begun | null => {
    if (answer !== null) return { kind: 'answered', row: answers.decode(answer).value };
    return mutation === null ? null : { kind: 'running', row: mutations.codec.decode(mutation) };
  };

  const put = (id: string, row: MutationRow, lease: bigint): Op => ({
    kind: 'put',
    key: keys.onceMutation(id),
    value: mutations.codec.encode(row),
    lease,
  });

  const unknown = (id: string) =>
    [keys.onceMutation(id), keys.onceAnswer(id)].map((key) => ({ kind: 'create-revision' as const, key, equals: 0n }));

  const commitBeginning = async (
    txn: Txn & { readonly reads: readonly string[] },
    { replica }: MutationRow,
    { fence, signal }: Beginning,
  ) => {
    signal?.throwIfAborted();
    if (fence === undefined) return commitShared(txn);
    const result = await commitShared({ ...txn, compares: [...txn.compares, fence], reads: [...txn.reads, fence.key] });
    if (!result.ok && result.reads.at(-1)?.createRevision !== fence.equals) throw notActive(replica);
    return result;
  };

  return {
    /** Writes the row of a new mutation, or tells what is known of the id. One transaction. */
    begin: async (id: string, row: MutationRow, write: Beginning = {}): Promise<Begun> => {
      for (;;) {
        const lease = await shared.now(write);
        const reads = [keys.onceAnswer(id), keys.onceMutation(id)];
        const result = await commitBeginning(
          { compares: unknown(id), then: [put(id, row, lease)], reads },
          row,
          write,
        ).catch((error: unknown) => {
          shared.forget();
          throw error;
        });
        if (result.ok)
          return {
            kind: 'begun',
            row: { value: row, modRevision: result.revision, createRevision: result.revision, lease },
          };
        const found = begunFrom(result.reads[0] ?? null, result.reads[1] ?? null);
        if (found !== null) return found;
      }
    },
    /** What is known of an id now; null: nothing. */
    find: async (id: string, read: ReadOptions = {}): Promise<Begun | null> => {
      const call = read.signal ? { signal: read.signal } : {};
      // In this order: a row that was settled in between is found as an answer.
      const mutation = await confirmedRead(etcd, () => etcd.get(keys.onceMutation(id), call));
      const answer = await confirmedRead(etcd, () => etcd.get(keys.onceAnswer(id), call));
      return begunFrom(answer, mutation);
    },
    /** Takes a mutation over from a try that ended or died. Null: somebody else was faster. */
    takeOver: async (
      id: string,
      { row, next }: { row: Stored<MutationRow>; next: MutationRow },
      write: Beginning = {},
    ): Promise<Stored<MutationRow> | null> => {
      const compares = [{ kind: 'mod-revision' as const, key: keys.onceMutation(id), equals: row.modRevision }];
      const result = await commitBeginning({ compares, then: [put(id, next, row.lease)], reads: [] }, next, write);
      return result.ok ? { ...row, value: next, modRevision: result.revision } : null;
    },
    /** Forgets a mutation that never began in earnest. */
    forget: async (id: string, row: Stored<MutationRow>, write: CommitOptions = {}): Promise<void> => {
      const key = keys.onceMutation(id);
      await commit(
        { etcd },
        { compares: [{ kind: 'mod-revision', key, equals: row.modRevision }], then: [{ kind: 'delete', key }] },
        write,
      );
    },
    /** The part of an audit entry's transaction that settles the mutation. `holds` is true while the row is as it was. */
    settle: (id: string, row: Stored<MutationRow>, settlement: Settlement): AppendWith => {
      const key = keys.onceMutation(id);
      const gone: Op = { kind: 'delete', key };
      const opsOf = (become: Settlement): Op[] => {
        if (become.kind === 'forgotten') return [gone];
        if (become.kind === 'retry') return [put(id, { ...row.value, phase: 'retry' }, row.lease)];
        return [gone, { kind: 'put', key: keys.onceAnswer(id), value: answers.encode(become.row), lease: row.lease }];
      };
      return {
        compares: [{ kind: 'mod-revision', key, equals: row.modRevision }],
        then: opsOf(settlement),
        reads: [keys.onceAnswer(id), key],
        holds: ([, mutation]) => mutation?.modRevision === row.modRevision,
      };
    },
    /** Writes a whole mutation, and its first answer. `id` null: it has no key. False: nothing is written, for something is known of the id, or the
     * change itself does not hold. */
    whole: async ({ id, change, answer }: Whole, write: Pick<CommitOptions, 'signal'>): Promise<boolean> => {
      const compares = id === null ? [] : unknown(id);
      const answerOps: Op[] = [];
      if (id !== null && answer !== null) {
        const lease = await shared.now(write);
        answerOps.push({ kind: 'put', key: keys.onceAnswer(id), value: answers.encode(answer), lease });
      }
      write.signal?.throwIfAborted();
      const { ok } = await commitShared({
        compares: [...change.compares, ...compares],
        then: [...change.then, ...answerOps],
      }).catch((error: unknown) => {
        shared.forget();
        throw error;
      });
      return ok;
    },
    /** What `reads` of a settlement that did not hold tell: null when the row is gone without an answer. */
    foundIn: (reads: readonly (KeyValue | null)[]): Begun | null => begunFrom(reads[0] ?? null, reads[1] ?? null),
    /** Mutations without an entry, by id. */
    unsettled: async (read: ReadOptions = {}): Promise<{ id: string; row: Stored<MutationRow> }[]> => {
      const { kvs } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.onceRunning, limit: 1_000 }, read.signal ? { signal: read.signal } : {}),
      );
      return kvs.flatMap((kv) => {
        try {
          return [{ id: kv.key.slice(keys.onceRunning.length), row: mutations.codec.decode(kv) }];
        } catch {
          return [];
        }
      });
    },
  };
};
export type OnceStore = ReturnType<typeof createOnceStore>;
