// Stores the idempotency state in etcd: a record for each mutation in progress, and the response for each idempotency
// key. See DESIGN.md.

import { AuditEntrySchema } from '@quorate/core/audit/entry';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import type { AppendWith } from '../audit/records';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import type { Fence } from '../store/lock';
import { createCodec, type ReadOptions, type RecordsEtcd, type Stored, tryDecode } from '../store/records';
import { RETRY, retryOnConflict } from '../store/retry-on-conflict';
import { createSharedCommit } from '../store/shared-commit';
import { type CommitOptions, commit, type Txn } from '../store/txn';
import { notActiveError } from './not-active';
import { createReceipts } from './receipts';
import { createRecordLeases, getRecordKeyKind } from './retention';

/** The audit fields that are known before the mutation runs. Secrets in `input` are already redacted. */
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
 * A mutation that has started and has no final outcome yet. In the phase `running`, a replica is executing it or died
 * while doing so. In the phase `retry`, the last attempt was audited as failed or unknown, and a retry may run
 * immediately. `digest` is null for a mutation without a key, which cannot be retried.
 */
// @stored etcd/running-mutations
export const MutationRecordSchema = z.object({
  v: z.literal(1),
  phase: z.enum(['running', 'retry']),
  digest: z.string().nullable(),
  /** Random for each attempt, so that two attempts never write the same bytes. */
  tryId: z.string(),
  /** Random for each mutation, and shared by its attempts. The mutation's IDs and secrets are derived from it. */
  nonce: z.string().default(''),
  replica: z.string(),
  startedAtMs: z.number().int(),
  entry: PlannedEntrySchema,
});
export type MutationRecord = z.infer<typeof MutationRecordSchema>;

/**
 * The stored response for a key. `outcome` is `response` for a success and `rejection` for an error. `ciphertext` is
 * the encrypted outcome, because responses can contain secrets that are shown only once.
 */
// @stored etcd/responses
export const StoredResponseSchema = z.object({
  v: z.literal(1),
  digest: z.string(),
  replica: z.string(),
  startedAtMs: z.number().int(),
  respondedAtMs: z.number().int(),
  outcome: z.enum(['response', 'rejection']),
  ciphertext: z.string(),
  /** True if the response counts toward the budgets of a project member. */
  isCharged: z.boolean().optional(),
});
export type StoredResponse = z.infer<typeof StoredResponseSchema>;

/**
 * The state of a mutation ID: newly created by this call (`started`), owned by another attempt (`running`), or finished
 * with a stored response (`completed`).
 */
export type MutationState =
  | { readonly kind: 'started'; readonly record: Stored<MutationRecord> }
  | { readonly kind: 'running'; readonly record: Stored<MutationRecord> }
  | { readonly kind: 'completed'; readonly record: StoredResponse };

/**
 * What happens to the mutation record in the transaction that writes the audit entry. It is replaced by a stored
 * response (`completed`), marked for a retry (`retry`), or `deleted`.
 */
export type Settlement =
  | { readonly kind: 'completed'; readonly record: StoredResponse }
  | { readonly kind: 'retry' }
  | { readonly kind: 'deleted' };

/** If `fence` is set and no longer holds, starting the mutation fails with `NOT_ACTIVE`. */
type StartOptions = Pick<CommitOptions, 'signal'> & { readonly fence?: Fence | undefined };
/** `isCharged` is true if a charge will be stored on the record's lease, which must then last for a day. */
type BeginOptions = StartOptions & { readonly isCharged?: boolean };

type OneWrite = { readonly id: string | null; readonly change: Txn; readonly response: StoredResponse | null };

const mutationCodec = createCodec(MutationRecordSchema);
const responseCodec = createCodec(StoredResponseSchema);

/** Returns true if an etcd value is a stored response that counts toward the budgets of a project member. */
export const isChargedResponse = (kv: KeyValue): boolean =>
  kv.key.startsWith(keys.storedResponses) && tryDecode(responseCodec, kv)?.isCharged === true;

const toMutationState = (response: KeyValue | null, mutation: KeyValue | null): MutationState | null => {
  if (response !== null) return { kind: 'completed', record: responseCodec.decode(response).value };
  return mutation === null ? null : { kind: 'running', record: mutationCodec.decode(mutation) };
};

const put = (id: string, record: MutationRecord, lease: bigint): Op => ({
  kind: 'put',
  key: keys.runningMutation(id),
  value: mutationCodec.encode(record),
  lease,
});

const compareAbsent = (id: string) =>
  [keys.runningMutation(id), keys.storedResponse(id)].map((key) => ({
    kind: 'create-revision' as const,
    key,
    equals: 0n,
  }));

/**
 * Returns the operations that finish a mutation, for the audit entry's transaction. They require an unchanged
 * record.
 */
const settle = (id: string, record: Stored<MutationRecord>, settlement: Settlement): AppendWith => {
  const key = keys.runningMutation(id);
  const deleteRecord: Op = { kind: 'delete', key };
  const toOps = (outcome: Settlement): Op[] => {
    if (outcome.kind === 'deleted') return [deleteRecord];
    if (outcome.kind === 'retry') return [put(id, { ...record.value, phase: 'retry' }, record.lease)];
    return [
      deleteRecord,
      {
        kind: 'put',
        key: keys.storedResponse(id),
        value: responseCodec.encode(outcome.record),
        lease: record.lease,
      },
    ];
  };
  return {
    compares: [{ kind: 'mod-revision', key, equals: record.modRevision }],
    then: toOps(settlement),
    reads: [keys.storedResponse(id), key],
    holds: ([, mutation]) => mutation?.modRevision === record.modRevision,
  };
};

export const createIdempotencyStore = (
  etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>,
  clock: Pick<Clock, 'now' | 'monotonic'>,
) => {
  const leases = createRecordLeases(etcd, clock);
  const commitShared = createSharedCommit(etcd);

  const commitStart = async (
    txn: Txn & { readonly reads: readonly string[] },
    { replica }: MutationRecord,
    { fence, signal }: StartOptions,
  ) => {
    signal?.throwIfAborted();
    if (fence === undefined) return commitShared(txn);
    const result = await commitShared({ ...txn, compares: [...txn.compares, fence], reads: [...txn.reads, fence.key] });
    if (!result.ok && result.reads.at(-1)?.createRevision !== fence.equals) throw notActiveError(replica);
    return result;
  };

  return {
    /** Creates the record of a new mutation in one transaction, or returns the existing state of the ID. */
    begin: (id: string, record: MutationRecord, write: BeginOptions = {}): Promise<MutationState> =>
      retryOnConflict({ signal: write.signal }, async () => {
        const lease = await leases.take(write.isCharged === true ? 'chosen' : getRecordKeyKind(id));
        const reads = [keys.storedResponse(id), keys.runningMutation(id)];
        const result = await commitStart(
          { compares: compareAbsent(id), then: [put(id, record, lease)], reads },
          record,
          write,
        ).catch((error: unknown) => {
          leases.invalidate();
          throw error;
        });
        if (result.ok)
          return {
            kind: 'started',
            record: { value: record, modRevision: result.revision, createRevision: result.revision, lease },
          };
        const found = toMutationState(result.reads[0] ?? null, result.reads[1] ?? null);
        return found ?? RETRY;
      }),
    /** Returns the current state of an ID, or null if the ID is unknown. */
    find: async (id: string, read: ReadOptions = {}): Promise<MutationState | null> => {
      const call = read.signal ? { signal: read.signal } : {};
      // Read in this order, so that a mutation that finishes between the reads is found by its response.
      const mutation = await confirmedRead(etcd, () => etcd.get(keys.runningMutation(id), call));
      const response = await confirmedRead(etcd, () => etcd.get(keys.storedResponse(id), call));
      return toMutationState(response, mutation);
    },
    /** Takes over a mutation from an attempt that failed or died. Returns null if the record has changed meanwhile. */
    takeOver: async (
      id: string,
      { record, next }: { record: Stored<MutationRecord>; next: MutationRecord },
      write: StartOptions = {},
    ): Promise<Stored<MutationRecord> | null> => {
      const compares = [{ kind: 'mod-revision' as const, key: keys.runningMutation(id), equals: record.modRevision }];
      const result = await commitStart({ compares, then: [put(id, next, record.lease)], reads: [] }, next, write);
      return result.ok ? { ...record, value: next, modRevision: result.revision } : null;
    },
    /** Deletes the record of a mutation whose request was invalid. `charge` is written in the same transaction. */
    discard: async (id: string, record: Stored<MutationRecord>, write: CommitOptions & { charge: readonly Op[] }) => {
      const { compares, then } = settle(id, record, { kind: 'deleted' });
      await commit({ etcd }, { compares, then: [...then, ...write.charge] }, write);
    },
    settle,
    openReceipts: (attempt: Parameters<typeof createReceipts>[1]) => createReceipts(etcd, attempt),
    /**
     * Commits a single-write mutation with its stored response. `id` is null if the mutation has no key. Resolves to
     * false, with nothing written, if the ID is already in use or the change's comparisons fail.
     */
    commitOneWrite: async (
      { id, change, response }: OneWrite,
      write: Pick<CommitOptions, 'signal'>,
    ): Promise<boolean> => {
      const compares = id === null ? [] : compareAbsent(id);
      const responseOps: Op[] = [];
      if (id !== null && response !== null) {
        const lease = await leases.take(getRecordKeyKind(id));
        responseOps.push({ kind: 'put', key: keys.storedResponse(id), value: responseCodec.encode(response), lease });
      }
      write.signal?.throwIfAborted();
      const { ok } = await commitShared({
        compares: [...change.compares, ...compares],
        then: [...change.then, ...responseOps],
      }).catch((error: unknown) => {
        leases.invalidate();
        throw error;
      });
      return ok;
    },
    /**
     * Prepares a stored response that another service writes in its own transaction. `reads` is the input for
     * `parseReads`, and `compares` holds while the ID is unused. Throws the errors of `grantLease`.
     */
    prepareResponse: async (id: string) => {
      const lease = await leases.take(getRecordKeyKind(id));
      const key = keys.storedResponse(id);
      return {
        reads: [key, keys.runningMutation(id)],
        compares: compareAbsent(id),
        toPut: (response: StoredResponse): Op => ({ kind: 'put', key, value: responseCodec.encode(response), lease }),
        onWriteFailed: leases.invalidate,
      };
    },
    /**
     * Parses the `reads` of a failed settlement. Returns null if the record is gone and there is no stored response.
     */
    parseReads: (reads: readonly (KeyValue | null)[]): MutationState | null =>
      toMutationState(reads[0] ?? null, reads[1] ?? null),
    /** Returns up to 1,000 readable mutation records with their IDs. */
    unsettled: async (read: ReadOptions = {}): Promise<{ id: string; record: Stored<MutationRecord> }[]> => {
      const { kvs } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.runningMutations, limit: 1_000 }, read.signal ? { signal: read.signal } : {}),
      );
      return kvs.flatMap((kv) => {
        try {
          return [{ id: kv.key.slice(keys.runningMutations.length), record: mutationCodec.decode(kv) }];
        } catch {
          return [];
        }
      });
    },
  };
};
export type IdempotencyStore = ReturnType<typeof createIdempotencyStore>;
