/**
 * Stores schedules in etcd. Each schedule is one record with the user's settings and the position in its ticks. Every
 * write compares the record's revision.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { JsonSchema } from '@quorate/core/text/json-value';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { createCodec, type Stored } from '../../../platform/store/records';
import {
  type CommitOptions,
  type CommitResult,
  commit,
  commitOrDefer,
  type DeferrableCommitOptions,
  joinTxns,
  type Txn,
  type WriteOutcome,
} from '../../../platform/store/txn';

// @stored etcd/schedules
export const ScheduleRecordSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  timing: z.union([z.object({ cron: z.string(), zone: z.string() }), z.object({ everyMs: z.number().int() })]),
  /** The job to enqueue, with the fields of `EnqueueJob`. Durations are in milliseconds. */
  job: z.object({
    kind: z.string(),
    payload: z.record(z.string(), JsonSchema),
    /** The encrypted secrets of the payload, in the same format as in a job record. */
    ciphertext: z.string().optional(),
    queue: z.string(),
    priority: z.number().int(),
    retry: z.object({ attempts: z.number(), first: z.number(), factor: z.number(), cap: z.number() }).optional(),
    timeout: z.number().optional(),
    replica: z.string().optional(),
  }),
  missed: z.enum(['skip', 'once', 'all']),
  overlap: z.enum(['allow', 'skip']),
  isPaused: z.boolean(),
  /** The creation time, from which intervals are counted. */
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  /** The manifest set that created the schedule and may prune it. */
  createdBySet: z.string().optional(),
  /**
   * The IDs of the API token that last saved or resumed the schedule, and of its ancestors. Empty for another kind of
   * caller, and absent if a version before 0.7.0 wrote the record.
   */
  tokenIds: z.array(z.string()).optional(),
  /** The ETag. It gets a new unique value with each change by a user. */
  edit: z.string(),
  /** The time up to which all ticks have been processed, in Unix milliseconds. */
  doneMs: z.number(),
  last: z.object({ tickMs: z.number(), jobId: z.string() }).nullable(),
  missedTicks: z.number().int().nonnegative(),
  problem: z.object({ code: z.string(), message: z.string(), atMs: z.number() }).nullable(),
});
export type ScheduleRecord = z.infer<typeof ScheduleRecordSchema>;

type SchedulesEtcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>;
/** A schedule's key and record. `stored` is null if the record is unreadable. */
export type FoundSchedule = {
  readonly name: string;
  readonly modRevision: bigint;
  readonly stored: Stored<ScheduleRecord> | null;
};
export type SchedulePage = {
  readonly found: readonly FoundSchedule[];
  readonly more: boolean;
  readonly revision: bigint;
};
/** A change from the watch. `found` is null if the schedule was deleted. */
export type ScheduleChange = { readonly name: string; readonly found: FoundSchedule | null };

/** `guard` is a further part of the write's transaction. */
type Guarded = { readonly guard?: Partial<Txn> };

export const scheduleCodec = createCodec(ScheduleRecordSchema);

/** The page size for reading all schedules. With maximum-size payloads, a page is a few megabytes. */
const READ_PAGE_SIZE = 20;
/** Records above this size are not cached in memory. */
const MAX_CACHED_BYTES = 4_096;

export const createSchedulesStore = (etcd: SchedulesEtcd) => {
  const readPage = async (
    options: { after: string | null; limit: number; revision?: bigint },
    signal: AbortSignal,
  ): Promise<SchedulePage> => {
    const { after, limit, revision } = options;
    // Appending a zero byte starts the range directly after the previous key.
    const from = after === null ? {} : { from: `${keys.schedule(after)}\0` };
    const range = { prefix: keys.schedules, limit, ...from, ...(revision === undefined ? {} : { revision }) };
    const result = await confirmedRead(etcd, () => etcd.range(range, { signal }));
    return { found: result.kvs.map(toFoundSchedule), more: result.more, revision: result.revision };
  };

  const keep = (kv: KeyValue): FoundSchedule | string =>
    kv.value.length > MAX_CACHED_BYTES ? nameFromKey(kv) : toFoundSchedule(kv);
  const mirror = createMirror(etcd, { prefix: keys.schedules, pageSize: READ_PAGE_SIZE, keep });

  return {
    /** Returns all schedules in name order. A large schedule is returned as its name only. */
    all: mirror.read,
    /** Returns the schedule, or null if it does not exist. */
    find: async (name: string, signal: AbortSignal): Promise<FoundSchedule | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.schedule(name), { signal }));
      return kv === null ? null : toFoundSchedule(kv);
    },
    count: async (signal: AbortSignal): Promise<number> => {
      const { count } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.schedules, limit: 1, keysOnly: true }, { signal }),
      );
      return Number(count);
    },
    /** Writes the schedule if its revision is still `expected`. Pass 0 if the schedule must not exist yet. */
    put: (
      record: ScheduleRecord,
      expected: bigint,
      { guard = {}, ...write }: DeferrableCommitOptions & Guarded,
    ): Promise<WriteOutcome> =>
      commitOrDefer(
        { etcd },
        joinTxns({ compares: [unchanged(record.name, expected)], then: [putOp(record)] }, guard),
        write,
      ),
    remove: (
      name: string,
      expected: bigint,
      { guard = {}, ...write }: CommitOptions & Guarded,
    ): Promise<CommitResult> =>
      commit(
        { etcd },
        joinTxns(
          { compares: [unchanged(name, expected)], then: [{ kind: 'delete', key: keys.schedule(name) }] },
          guard,
        ),
        write,
      ),
    /** Returns the compare and the put for a transaction that also creates a tick's job. */
    buildGuard: (expected: bigint, record: ScheduleRecord): { readonly compare: Compare; readonly op: Op } => ({
      compare: unchanged(record.name, expected),
      op: putOp(record),
    }),
    /**
     * Yields every existing schedule and then every change, without gaps. Throws `TIMEOUT` if the required history was
     * compacted, and the caller must then start again.
     */
    follow: async function* (signal: AbortSignal): AsyncGenerator<ScheduleChange> {
      let after: string | null = null;
      let revision: bigint | undefined;
      for (let hasMore = true; hasMore;) {
        const read: SchedulePage = await readPage(
          { after, limit: READ_PAGE_SIZE, ...(revision === undefined ? {} : { revision }) },
          signal,
        );
        revision ??= read.revision;
        for (const found of read.found) yield { name: found.name, found };
        after = read.found.at(-1)?.name ?? after;
        hasMore = read.more;
      }
      for await (const { events } of etcd.watch({
        prefix: keys.schedules,
        fromRevision: (revision ?? 0n) + 1n,
        signal,
      }))
        for (const { kind, kv } of events)
          yield { name: nameFromKey(kv), found: kind === 'put' ? toFoundSchedule(kv) : null };
    },
  };
};
export type SchedulesStore = ReturnType<typeof createSchedulesStore>;

const nameFromKey = ({ key }: KeyValue): string => key.slice(keys.schedules.length);

const toFoundSchedule = (kv: KeyValue): FoundSchedule => ({
  name: nameFromKey(kv),
  modRevision: kv.modRevision,
  stored: decodeSchedule(kv),
});

const decodeSchedule = (kv: KeyValue): Stored<ScheduleRecord> | null => {
  try {
    const stored = scheduleCodec.decode(kv);
    // A record whose name differs from its key would fire as a different schedule, so it is treated as unreadable.
    return stored.value.name === nameFromKey(kv) ? stored : null;
  } catch (error) {
    if (error instanceof AppError) return null;
    throw error;
  }
};

const unchanged = (name: string, expected: bigint): Compare => ({
  kind: 'mod-revision',
  key: keys.schedule(name),
  equals: expected,
});
const putOp = (record: ScheduleRecord): Op => ({
  kind: 'put',
  key: keys.schedule(record.name),
  value: scheduleCodec.encode(record),
});
