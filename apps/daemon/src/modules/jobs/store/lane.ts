/**
 * Every write of the job queue goes through a lane. A lane has one transaction in flight at a time, and each
 * transaction compares and updates the lane's own key. A transaction therefore applies at most once, even if a retried
 * copy reaches etcd after the job has finished. The same transaction updates the job counters per class and phase.
 *
 * Lanes are named after their replica, so restarts do not create new lanes.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { JobPhase } from '@quorate/core/jobs/phase';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { isTransient } from '@quorate/etcd/errors';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { type CommitResult, commit } from '../../../platform/store/txn';

/** The maximum number of operations per write. etcd allows 128, including the lane's own keys. */
export const LANE_OPS_MAX = 118;
/** The maximum size of the values in one transaction. etcd allows 1.5 MiB. */
export const LANE_BYTES_MAX = 1_000_000;
const RETRY_DELAY_MS = 50;

/** A shared lease on which records expire. See expiry-buckets.ts. */
export type Bucket = { readonly name: string; readonly lease: bigint };
/**
 * A change to the number of jobs in a phase. Finished jobs are counted per retention bucket, so that the count expires
 * with the jobs.
 */
export type CountChange = {
  readonly queueId: string;
  readonly phase: JobPhase;
  readonly by: number;
  readonly bucket?: Bucket;
};
export type LaneWrite = {
  readonly compares: readonly Compare[];
  readonly ops: readonly Op[];
  readonly counts: readonly CountChange[];
};
export type LaneResult = Extract<CommitResult, { ok: true }> | { readonly ok: false };

export type Lane = {
  /**
   * Commits the write, or returns `{ ok: false }` if a compare failed and nothing was written. With `retryUntilKnown`,
   * transient errors are retried until the result is known or the signal aborts. Otherwise, errors from `commit` are
   * thrown. Calls must not overlap.
   */
  readonly write: (
    write: LaneWrite,
    options: { readonly signal: AbortSignal; readonly retryUntilKnown: boolean },
  ) => Promise<LaneResult>;
};

const CountSchema = z.record(z.string(), z.number().int());
type Counter = { values: Record<string, number>; lease: bigint };
type LaneState = { modRevision: bigint; counts: Map<string, Counter> };
type LaneEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'range'>;

/** Creates a lane. The name must start with the replica's name and be used by only one lane at a time. */
export const createLane = (etcd: LaneEtcd, name: string): Lane => {
  const laneKey = keys.jobs.lane(name);
  /** The cached lane state, or null before the first read and after a write with an unknown result. */
  let state: LaneState | null = null;
  let isBusy = false;
  const instanceId = randomHex(8);
  let writes = 0;

  const attempt = async (
    { compares, ops, counts }: LaneWrite,
    marker: Uint8Array,
    signal: AbortSignal,
  ): Promise<LaneResult | 'again'> => {
    const current = state ?? (await readState(etcd, name, signal));
    state = current;
    const changed = changedCounts(current, name, counts);
    const laneUnchanged: Compare = { kind: 'mod-revision', key: laneKey, equals: current.modRevision };
    const countOps = [...changed].map(
      ([key, { values, lease }]): Op => ({ kind: 'put', key, value: Buffer.from(JSON.stringify(values)), lease }),
    );
    const txn = {
      compares: [laneUnchanged, ...compares],
      then: [{ kind: 'put' as const, key: laneKey, value: marker }, ...ops, ...countOps],
      reads: [laneKey],
    };
    const markApplied = (revision: bigint): LaneResult => {
      for (const [key, count] of changed) current.counts.set(key, count);
      current.modRevision = revision;
      return { ok: true, revision };
    };
    const result = await commit({ etcd }, txn, { signal }).catch(async (error: unknown) => {
      // A full database rejects this copy of the transaction, but an earlier copy may have been applied.
      const found = isAppError(error, 'NO_SPACE') ? await etcd.get(laneKey, { signal }) : null;
      if (!hasValue(found, marker)) throw error;
      return { ok: true as const, revision: found?.modRevision ?? 0n };
    });
    if (result.ok) return { ...result, ...markApplied(result.revision) };
    const found = result.reads[0] ?? null;
    if (hasValue(found, marker)) return markApplied(found?.modRevision ?? 0n);
    if ((found?.modRevision ?? 0n) === current.modRevision) return { ok: false };
    // A delayed write from a previous process of this replica has changed the lane's key.
    state = null;
    return 'again';
  };

  return {
    write: async (write, { signal, retryUntilKnown }) => {
      if (isBusy)
        throw new AppError('INTERNAL', {
          message: 'a job writer received a second write before the first one finished',
        });
      isBusy = true;
      writes += 1;
      // All copies of this write have the same marker, which shows later whether one of them was applied.
      const marker = Buffer.from(JSON.stringify({ v: 1, mark: `${instanceId}-${writes}` }));
      try {
        for (;;) {
          const result = await attempt(write, marker, signal).catch((error: unknown) => {
            if (retryUntilKnown && !signal.aborted && isTransient(error)) return 'again' as const;
            throw error;
          });
          if (result !== 'again') return result;
          await systemClock.sleep(RETRY_DELAY_MS, signal);
        }
      } catch (error) {
        // The result is unknown, so the next write must read the state again.
        state = null;
        throw error;
      } finally {
        isBusy = false;
      }
    },
  };
};

/** Reads the lane's key and counters at one revision. */
const readState = async (etcd: LaneEtcd, name: string, signal: AbortSignal): Promise<LaneState> => {
  const key = keys.jobs.lane(name);
  const { kvs, revision } = await etcd.range({ prefix: key }, { signal });
  const counters = await etcd.range({ prefix: keys.jobs.laneCountsPrefix(name), revision }, { signal });
  const counts = counters.kvs.flatMap((kv): [string, Counter][] => {
    const parsed = CountSchema.safeParse(safeJson(kv));
    return parsed.success ? [[kv.key, { values: parsed.data, lease: kv.lease }]] : [];
  });
  return { modRevision: kvs.find((kv) => kv.key === key)?.modRevision ?? 0n, counts: new Map(counts) };
};

const safeJson = (kv: KeyValue): unknown => {
  try {
    return JSON.parse(new TextDecoder().decode(kv.value));
  } catch {
    return null;
  }
};

const changedCounts = (state: LaneState, lane: string, changes: readonly CountChange[]): Map<string, Counter> => {
  const changed = new Map<string, Counter>();
  // Group by bucket and then by class, to avoid building the long counter key for each of hundreds of changes.
  const byBucket = new Map<string, Map<string, Counter>>();
  for (const { queueId, phase, by, bucket } of changes) {
    const name = bucket?.name ?? 'live';
    const byClass = byBucket.get(name) ?? new Map<string, Counter>();
    if (byClass.size === 0) byBucket.set(name, byClass);
    let count = byClass.get(queueId);
    if (count === undefined) {
      const key = keys.jobs.count(lane, queueId, name);
      count = { values: { ...state.counts.get(key)?.values }, lease: bucket?.lease ?? 0n };
      byClass.set(queueId, count);
      changed.set(key, count);
    }
    count.values[phase] = (count.values[phase] ?? 0) + by;
  }
  // Skip counters without a net change, which is common under steady load.
  for (const [key, { values }] of changed)
    if (Object.keys(values).every((phase) => values[phase] === state.counts.get(key)?.values[phase]))
      changed.delete(key);
  return changed;
};

const hasValue = (kv: KeyValue | null, bytes: Uint8Array): boolean =>
  kv !== null && Buffer.from(kv.value).equals(bytes);
