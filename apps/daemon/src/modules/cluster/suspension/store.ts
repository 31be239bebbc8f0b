/**
 * Stores the suspension record, the replicas that have moved to another host, and the owner marks that this cluster has
 * written to its backup location.
 */
import { ORIGINAL_CLUSTER, type SuspensionRecord, SuspensionRecordSchema } from '@quorate/core/suspension/lineage';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, modifyRecord, tryDecode } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

// @stored etcd/suspension/moved
export const MovedSchema = z.object({ v: z.literal(1), name: z.string(), atMs: z.number() });
// @stored etcd/suspension/destination-marker
export const MarksSchema = z.object({ v: z.literal(1), place: z.string(), nonces: z.array(z.string()) });

/** A replica that runs on a different host than before. */
export type MovedReplica = {
  readonly memberId: string;
  readonly name: string;
  readonly atMs: number;
  readonly createRevision: bigint;
};
export type SuspensionState = { readonly row: SuspensionRecord; readonly moved: readonly MovedReplica[] };
type Etcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>;
type WriteOptions = CommitOptions & { readonly signal: AbortSignal };

/**
 * The number of recent owner marks that are recognized as this cluster's. Several replicas may have written marks in
 * succession.
 */
const MAX_MARKS = 8;
const RANGE_LIMIT = 1_000;

const recordCodec = createCodec(SuspensionRecordSchema);
const movedCodec = createCodec(MovedSchema);
const marksCodec = createCodec(MarksSchema);

/** An unreadable record counts as suspended. A takeover overwrites it. */
const UNREADABLE: SuspensionRecord = {
  ...ORIGINAL_CLUSTER,
  hold: { reason: 'restored', message: 'this version of Quorate cannot read the stored suspension state', sinceMs: 0 },
};

export const createSuspensionStore = (etcd: Etcd) => ({
  find: async (signal: AbortSignal): Promise<SuspensionRecord> =>
    decodeRecord(await confirmedRead(etcd, () => etcd.get(keys.suspensionState, { signal }))),
  /**
   * Updates the record with a compare-and-swap, and resolves to the previous record. `edit` returns undefined to change
   * nothing. If `clearsMoved` is true, the same transaction deletes all records of moved replicas.
   */
  change: async (
    edit: (record: SuspensionRecord) => SuspensionRecord | undefined,
    write: WriteOptions,
    clearsMoved = false,
  ): Promise<SuspensionRecord> => {
    const finalOps: Op[] = clearsMoved
      ? [{ kind: 'delete', key: keys.movedReplicas, through: `${keys.movedReplicas}\u{10ffff}` }]
      : [];
    const options = { key: keys.suspensionState, codec: recordCodec, ifUnreadable: UNREADABLE, ...write };
    const { before } = await modifyRecord(etcd, options, (current) => {
      const value = edit(current ?? ORIGINAL_CLUSTER);
      return value === undefined ? null : { value, finalOps };
    });
    return before ?? ORIGINAL_CLUSTER;
  },
  /**
   * Yields the current state, and then the state after each change. If the watch throws, the caller must start again.
   */
  follow: async function* (signal: AbortSignal): AsyncGenerator<SuspensionState> {
    const first = await confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.suspension, limit: RANGE_LIMIT }, { signal }),
    );
    const found = new Map(first.kvs.map((kv) => [kv.key, kv]));
    yield decodeState(found);
    for await (const { events } of etcd.watch({ prefix: keys.suspension, fromRevision: first.revision + 1n, signal })) {
      for (const { kind, kv } of events) {
        if (kind === 'put') found.set(kv.key, kv);
        else found.delete(kv.key);
      }
      if (events.some(({ kv }) => kv.key !== keys.destinationMarker)) yield decodeState(found);
    }
  },

  /** Records that a replica runs on a different host than before. An existing record is kept. */
  recordMoved: async (
    { memberId, name, atMs }: Omit<MovedReplica, 'createRevision'>,
    write: WriteOptions,
  ): Promise<void> => {
    const key = keys.movedReplica(memberId);
    const value = movedCodec.encode({ v: 1, name, atMs });
    await commit(
      { etcd },
      { compares: [{ kind: 'mod-revision', key, equals: 0n }], then: [{ kind: 'put', key, value }] },
      write,
    );
  },
  /**
   * Deletes a moved replica's record if the replica `replicaName` was in the cluster before the move, which shows that
   * this is still the original cluster.
   */
  confirmMoved: async (
    { memberId, createRevision }: MovedReplica,
    replicaName: string,
    write: WriteOptions,
  ): Promise<void> => {
    const voucher =
      replicaName === memberId
        ? null
        : await confirmedRead(etcd, () => etcd.get(keys.replica(replicaName), { signal: write.signal }));
    if (replicaName !== memberId && (voucher === null || voucher.createRevision >= createRevision)) return;
    const key = keys.movedReplica(memberId);
    await commit(
      { etcd },
      { compares: [{ kind: 'mod-revision', key, equals: createRevision }], then: [{ kind: 'delete', key }] },
      write,
    );
  },

  /**
   * Returns the nonces of the owner marks that this cluster has written to the location `locationName`, oldest first.
   */
  marksAt: async (locationName: string, signal: AbortSignal): Promise<readonly string[]> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.destinationMarker, { signal }));
    const storedMarks = kv === null ? null : tryDecode(marksCodec, kv);
    return storedMarks?.place === locationName ? storedMarks.nonces : [];
  },
  /** Remembers the nonce of an owner mark. Call this before the mark is written to the location. */
  addMark: async (locationName: string, nonce: string, write: WriteOptions): Promise<void> => {
    const options = { key: keys.destinationMarker, codec: marksCodec, ifUnreadable: null, ...write };
    await modifyRecord(etcd, options, (marks) => {
      const nonces = [...(marks?.place === locationName ? marks.nonces : []), nonce].slice(-MAX_MARKS);
      return { value: { v: 1 as const, place: locationName, nonces } };
    });
  },
});
export type SuspensionStore = ReturnType<typeof createSuspensionStore>;

const decodeRecord = (kv: KeyValue | null): SuspensionRecord =>
  kv === null ? ORIGINAL_CLUSTER : (tryDecode(recordCodec, kv) ?? UNREADABLE);

const decodeState = (found: ReadonlyMap<string, KeyValue>): SuspensionState => ({
  row: decodeRecord(found.get(keys.suspensionState) ?? null),
  moved: [...found.values()].flatMap((kv): MovedReplica[] => {
    if (!kv.key.startsWith(keys.movedReplicas)) return [];
    const { name = '', atMs = 0 } = tryDecode(movedCodec, kv) ?? {};
    return [{ memberId: kv.key.slice(keys.movedReplicas.length), name, atMs, createRevision: kv.createRevision }];
  }),
});
