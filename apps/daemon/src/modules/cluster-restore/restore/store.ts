/**
 * The etcd operations of a cluster restore: the outcome record, the cleanup of the restored data, and the record counts
 * that the plan and the final check use.
 */

import { RestoreCountsSchema } from '@quorate/core/cluster-restore/restore/counts';
import { RestoreRequesterSchema } from '@quorate/core/cluster-restore/restore/operation';
import { tryOrNull } from '@quorate/core/errors/attempt';
import type { QuorateEvent } from '@quorate/core/events/event';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import type { AuditDraft } from '../../../platform/audit/records';
import { createAuditStore } from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { withBoundedRanges } from '../../../platform/store/bounded-ranges';
import { countFamilies, getKeyFamily } from '../../../platform/store/key-families';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { buildDeleteOps } from '../../cluster/supervisor/after-restore';
import { type HistorySource, type PreservedCounts, preserveHistory } from './preserve-history';

/**
 * The record in etcd that holds the state of the latest restore or undo. `requester` identifies the requester for the
 * audit log.
 */
// @stored etcd/restored
export const OutcomeRecordSchema = z.object({
  v: z.literal(1),
  /** The operation's ID. */
  id: z.string(),
  /**
   * The state of the operation. These values are stored in the data that the operation would replace:
   *
   * - `requested`: the operation was requested.
   * - `decided` (committed) or `aborted`: whichever is written first is binding.
   * - `returned`: the operation was committed, but rolled back because no majority could serve the new data.
   *
   * `restored` and `undone` are stored in the new data and mean that the operation completed.
   */
  outcome: z.enum(['requested', 'decided', 'aborted', 'returned', 'restored', 'undone']),
  /** The backup's name, or an empty string for an undo. */
  snapshot: z.string(),
  /** The name of the coordinating replica. */
  coordinator: z.string(),
  by: z.string(),
  requester: RestoreRequesterSchema.nullable(),
  /** The reason for an abort or a rollback. */
  reason: z.string().nullable(),
  /** The time at which the operation started, in Unix milliseconds. */
  startedAtMs: z.number(),
  atMs: z.number(),
  counts: RestoreCountsSchema.nullable(),
});
export type OutcomeRecord = z.output<typeof OutcomeRecordSchema>;
export type RestoreOutcome = OutcomeRecord['outcome'];

/** The audit entry and the event that report the end of an operation. */
export type RestoreHistoryEntries = { readonly audit: AuditDraft; readonly event: QuorateEvent };

/** The current number of records of one kind, and how many of them were created or changed after a revision. */
export type KindChangeCounts = { readonly total: number; readonly created: number; readonly changed: number };

const PAGE_SIZE = 2_000;
const codec = createCodec(OutcomeRecordSchema);

/**
 * The operations that delete records that must not return with old data. An undo deletes fewer records, because its
 * data belongs to the current replicas.
 */
const CLEANUP_OPS: Readonly<Partial<Record<RestoreOutcome, readonly Op[]>>> = {
  restored: buildDeleteOps('deleted', 'always-deleted'),
  undone: buildDeleteOps('always-deleted'),
};

/** The allowed state transitions. */
const TRANSITIONS: Readonly<Record<RestoreOutcome, readonly RestoreOutcome[]>> = {
  requested: ['decided', 'aborted', 'restored', 'undone'],
  decided: ['returned', 'restored', 'undone'],
  aborted: [],
  returned: [],
  restored: [],
  undone: [],
};

type Etcd = RecordsEtcd & Pick<EtcdClient, 'range' | 'leaseGrant' | 'watch'>;

export const createRestoreStore = (etcd: Etcd) => {
  const audit = createAuditStore(etcd);
  const events = createEventsStore(etcd);
  const find = async (options: CommitOptions): Promise<VersionedRecord> => {
    const kv = await etcd.get(keys.restored, options.signal ? { signal: options.signal } : {});
    return { outcomeRecord: kv === null ? null : read(kv.value), modRevision: kv?.modRevision ?? 0n };
  };
  const unchanged = ({ modRevision }: VersionedRecord): Compare => ({
    kind: 'mod-revision',
    key: keys.restored,
    equals: modRevision,
  });
  return {
    /** Returns the record of the latest operation, or null if there is none. Throws if etcd cannot confirm the read. */
    getLatest: async (options: CommitOptions = {}): Promise<OutcomeRecord | null> =>
      (await find(options)).outcomeRecord,
    /**
     * Records a new request and returns null. If the same operation is already recorded, or another pending operation
     * other than `supersedes`, the method returns that record instead.
     */
    request: (
      outcomeRecord: OutcomeRecord,
      { supersedes = null, ...options }: CommitOptions & { readonly supersedes?: string | null } = {},
    ): Promise<OutcomeRecord | null> =>
      retryOnConflict({ signal: options.signal }, async () => {
        const found = await find(options);
        const current = found.outcomeRecord;
        if (
          current !== null &&
          (current.id === outcomeRecord.id || (current.id !== supersedes && isPendingOutcome(current.outcome)))
        )
          return current;
        const put: Op = { kind: 'put', key: keys.restored, value: codec.encode(outcomeRecord) };
        return (await commit({ etcd }, { compares: [unchanged(found)], then: [put] }, options)).ok ? null : RETRY;
      }),
    /**
     * Commits the operation if it is still in the state `requested`, and returns the resulting outcome. If the call
     * throws, the commit may still have been written.
     */
    decide: (id: string, atMs: number, options: CommitOptions = {}): Promise<RestoreOutcome> =>
      retryOnConflict({ signal: options.signal }, async () => {
        const found = await find(options);
        if (found.outcomeRecord?.id !== id) return 'aborted';
        if (found.outcomeRecord.outcome !== 'requested') return found.outcomeRecord.outcome;
        const put: Op = {
          kind: 'put',
          key: keys.restored,
          value: codec.encode({ ...found.outcomeRecord, outcome: 'decided', atMs }),
        };
        return (await commit({ etcd }, { compares: [unchanged(found)], then: [put] }, options)).ok ? 'decided' : RETRY;
      }),
    /**
     * Records the end of an operation once, on whichever replica is first. A single transaction writes the outcome, the
     * audit entry and the event, and deletes the records that must not be restored. A committed operation cannot become
     * `aborted`.
     *
     * @returns The resulting record, or null if this is an abort and a later operation has already been recorded.
     */
    close: async (
      outcomeRecord: OutcomeRecord,
      history: RestoreHistoryEntries,
      options: CommitOptions = {},
    ): Promise<OutcomeRecord | null> => {
      const isAborted = outcomeRecord.outcome === 'aborted' || outcomeRecord.outcome === 'returned';
      return retryOnConflict({ signal: options.signal }, async () => {
        const found = await find(options);
        const current = found.outcomeRecord;
        if (current?.id === outcomeRecord.id && !TRANSITIONS[current.outcome].includes(outcomeRecord.outcome))
          return current;
        if (
          current !== null &&
          current.id !== outcomeRecord.id &&
          current.startedAtMs > outcomeRecord.startedAtMs &&
          isAborted
        )
          return null;
        const then: Op[] = [
          { kind: 'put', key: keys.restored, value: codec.encode(outcomeRecord) },
          await events.toPut(history.event, options),
          ...(CLEANUP_OPS[outcomeRecord.outcome] ?? []),
        ];
        const holds = ([kv = null]: readonly (KeyValue | null)[]): boolean =>
          (kv?.modRevision ?? 0n) === found.modRevision;
        const written = await audit.append(
          history.audit,
          { compares: [unchanged(found)], then, reads: [keys.restored], holds },
          options,
        );
        return written.ok ? outcomeRecord : RETRY;
      });
    },
    /**
     * Copies events and audit entries from the previous data. Call this method before `close`. See `preserveHistory`
     * for the errors.
     */
    preserveHistory: (
      id: string,
      read: HistorySource['read'],
      options: CommitOptions = {},
    ): Promise<PreservedCounts> => {
      const getUnusedGuard = async (guardOptions: CommitOptions): Promise<Compare | null> => {
        const found = await find(guardOptions);
        return found.outcomeRecord?.id === id && !isPendingOutcome(found.outcomeRecord.outcome)
          ? null
          : unchanged(found);
      };
      return preserveHistory(etcd, { read, getUnusedGuard }, options);
    },
    ...createCounters(etcd),
  };
};
export type RestoreStore = ReturnType<typeof createRestoreStore>;

/** Creates the read-only methods of the store, which report the revision and count records. */
const createCounters = (etcd: Etcd) => ({
  /** Returns the latest revision of the local etcd member. */
  revision: async (signal: AbortSignal): Promise<bigint> => (await etcd.status({ signal })).revision,
  /** Counts the local member's records by kind, without reading them. */
  count: async (signal: AbortSignal): Promise<Readonly<Record<string, number>>> =>
    (await countFamilies(etcd, { signal })).keys,
  /** Counts the records of one kind that were created at or before `revision`. Reads their keys. */
  countUpTo: async (kind: string, revision: bigint, signal: AbortSignal): Promise<number> => {
    const boundedEtcd = withBoundedRanges(etcd);
    let count = 0;
    for (let from: string | undefined; ;) {
      const prefix = `${keys.root}${kind}`;
      const page = await boundedEtcd.range(
        { prefix, limit: PAGE_SIZE, keysOnly: true, serializable: true, ...(from === undefined ? {} : { from }) },
        { signal },
      );
      count += page.kvs.filter(
        ({ key, createRevision }) => getKeyFamily(key) === kind && createRevision <= revision,
      ).length;
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return count;
      from = `${last.key}\0`;
    }
  },
  /**
   * Counts the local member's records by kind, and those created or changed after `revision`. Reads all keys, but no
   * values.
   */
  countChangesSince: (revision: bigint, signal: AbortSignal) =>
    countChangesSince(withBoundedRanges(etcd), revision, signal),
});

const countChangesSince = async (
  etcd: Pick<EtcdClient, 'range'>,
  revision: bigint,
  signal: AbortSignal,
): Promise<Readonly<Record<string, KindChangeCounts>>> => {
  const kinds: Record<string, { total: number; created: number; changed: number }> = {};
  let from: string | undefined;
  // Each page is read at the latest revision, because a fixed one can be compacted before the scan ends.
  for (;;) {
    const page = await etcd.range(
      {
        prefix: '',
        limit: PAGE_SIZE,
        keysOnly: true,
        serializable: true,
        ...(from === undefined ? {} : { from }),
      },
      { signal },
    );
    for (const { key, createRevision, modRevision } of page.kvs) {
      const family = getKeyFamily(key);
      const kind = kinds[family] ?? { total: 0, created: 0, changed: 0 };
      kinds[family] = kind;
      kind.total += 1;
      if (createRevision > revision) kind.created += 1;
      else if (modRevision > revision) kind.changed += 1;
    }
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return kinds;
    from = `${last.key}\0`;
  }
};

/** Returns whether the operation is still pending, that is, whether its state can still change. */
export const isPendingOutcome = (outcome: RestoreOutcome): boolean => TRANSITIONS[outcome].length > 0;

type VersionedRecord = { readonly outcomeRecord: OutcomeRecord | null; readonly modRevision: bigint };

/** Decodes the outcome record. Returns null if the value does not match the schema. */
const read = (value: Uint8Array): OutcomeRecord | null =>
  tryOrNull(() => OutcomeRecordSchema.parse(JSON.parse(new TextDecoder().decode(value))));
