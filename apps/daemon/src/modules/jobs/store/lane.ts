/**
 * A lane: the way every write of the job queue takes. One lane has one transaction under way at a time, and every transaction compares and
 * changes the lane's own key. So of all copies of it that reach etcd exactly one applies, however late, although the keys of jobs come and go:
 * a copy that arrives after the job was done cannot bring it back. The counts per queue and phase ride in the same transactions.
 *
 * Lanes are named after the replica, so that they are as many as replicas are, whatever restarts.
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

/** Operations in one transaction: etcd takes 128, the lane's own keys among them. */
export const LANE_OPS_MAX = 118;
/** Bytes of values in one transaction; etcd takes 1.5 MiB. */
export const LANE_BYTES_MAX = 1_000_000;
const REPEAT_AFTER_MS = 50;

export type Bucket = { readonly name: string; readonly lease: bigint };
/** `by` jobs more (or fewer) in this phase. Jobs that are over are counted in the bucket whose lease takes them away. */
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
   * Commits when all compares hold; `{ ok: false }`: one does not, nothing was written. With `untilSure` it goes on for as long as the outcome is
   * unknown, until the signal aborts; else throws what `commit` throws. Never called while a write is under way.
   */
  readonly write: (
    write: LaneWrite,
    options: { readonly signal: AbortSignal; readonly untilSure: boolean },
  ) => Promise<LaneResult>;
};

const CountSchema = z.record(z.string(), z.number().int());
type Counted = { values: Record<string, number>; lease: bigint };
type State = { modRevision: bigint; counts: Map<string, Counted> };
type LaneEtcd = Pick<EtcdClient, 'txn' | 'status' | 'get' | 'range'>;

export const createLane = (etcd: LaneEtcd, name: string): Lane => {
  const laneKey = keys.jobs.lane(name);
  /** Null: not read yet, or a write ended without a word. */
  let state: State | null = null;
  let isBusy = false;
  const own = randomHex(8);
  let writes = 0;

  const attempt = async (
    { compares, ops, counts }: LaneWrite,
    mark: Uint8Array,
    signal: AbortSignal,
  ): Promise<LaneResult | 'again'> => {
    const at = state ?? (await readState(etcd, name, signal));
    state = at;
    const changed = changedCounts(at, name, counts);
    const unmoved: Compare = { kind: 'mod-revision', key: laneKey, equals: at.modRevision };
    const countOps = [...changed].map(
      ([key, { values, lease }]): Op => ({ kind: 'put', key, value: Buffer.from(JSON.stringify(values)), lease }),
    );
    const txn = {
      compares: [unmoved, ...compares],
      then: [{ kind: 'put' as const, key: laneKey, value: mark }, ...ops, ...countOps],
      reads: [laneKey],
    };
    const applied = (revision: bigint): LaneResult => {
      for (const [key, count] of changed) at.counts.set(key, count);
      at.modRevision = revision;
      return { ok: true, revision };
    };
    const result = await commit({ etcd }, txn, { signal }).catch(async (error: unknown) => {
      // A database that is full refuses this copy; one that was sent before it may have been taken.
      const found = isAppError(error, 'NO_SPACE') ? await etcd.get(laneKey, { signal }) : null;
      if (!isSame(found, mark)) throw error;
      return { ok: true as const, revision: found?.modRevision ?? 0n };
    });
    if (result.ok) return { ...result, ...applied(result.revision) };
    const found = result.reads[0] ?? null;
    if (isSame(found, mark)) return applied(found?.modRevision ?? 0n);
    if ((found?.modRevision ?? 0n) === at.modRevision) return { ok: false };
    // An earlier process of this replica had a write under way: its copy arrived late.
    state = null;
    return 'again';
  };

  return {
    write: async (write, { signal, untilSure }) => {
      if (isBusy)
        throw new AppError('INTERNAL', {
          message: 'a job writer received a second write before the first one finished',
        });
      isBusy = true;
      writes += 1;
      // The same for all copies: whichever of them applied, it is known again.
      const mark = Buffer.from(JSON.stringify({ v: 1, mark: `${own}-${writes}` }));
      try {
        for (;;) {
          const result = await attempt(write, mark, signal).catch((error: unknown) => {
            if (untilSure && !signal.aborted && isTransient(error)) return 'again' as const;
            throw error;
          });
          if (result !== 'again') return result;
          await systemClock.sleep(REPEAT_AFTER_MS, signal);
        }
      } catch (error) {
        // What became of it is not known: the next write looks first.
        state = null;
        throw error;
      } finally {
        isBusy = false;
      }
    },
  };
};

/** The lane's key and counts, as of one revision. */
const readState = async (etcd: LaneEtcd, name: string, signal: AbortSignal): Promise<State> => {
  const key = keys.jobs.lane(name);
  const { kvs, revision } = await etcd.range({ prefix: key }, { signal });
  const counted = await etcd.range({ prefix: keys.jobs.countsOf(name), revision }, { signal });
  const counts = counted.kvs.flatMap((kv): [string, Counted][] => {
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

const changedCounts = (state: State, lane: string, changes: readonly CountChange[]): Map<string, Counted> => {
  const changed = new Map<string, Counted>();
  // By bucket, then by queue: hundreds of changes of a few counts, whose keys are long.
  const found = new Map<string, Map<string, Counted>>();
  for (const { queueId, phase, by, bucket } of changes) {
    const name = bucket?.name ?? 'live';
    const ofBucket = found.get(name) ?? new Map<string, Counted>();
    if (ofBucket.size === 0) found.set(name, ofBucket);
    let count = ofBucket.get(queueId);
    if (count === undefined) {
      const key = keys.jobs.count(lane, queueId, name);
      count = { values: { ...state.counts.get(key)?.values }, lease: bucket?.lease ?? 0n };
      ofBucket.set(queueId, count);
      changed.set(key, count);
    }
    count.values[phase] = (count.values[phase] ?? 0) + by;
  }
  // As many have begun as have ended: the usual thing under load.
  for (const [key, { values }] of changed)
    if (Object.keys(values).every((phase) => values[phase] === state.counts.get(key)?.values[phase]))
      changed.delete(key);
  return changed;
};

const isSame = (kv: KeyValue | null, bytes: Uint8Array): boolean => kv !== null && Buffer.from(kv.value).equals(bytes);
