/** Schedules: one record each, with what a person asked for and how far its ticks are done. Whoever changes it compares its revision. */

import { JsonSchema } from '@quorate/core/api/json';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { createCodec, type Stored } from '../../../platform/store/records';
import {
  type CommitOptions,
  type CommitResult,
  commit,
  commitOrJoin,
  type JoinableCommitOptions,
  type WriteOutcome,
} from '../../../platform/store/txn';

export const ScheduleRowSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  timing: z.union([z.object({ cron: z.string(), zone: z.string() }), z.object({ everyMs: z.number().int() })]),
  /** As `EnqueueJob` has it: durations in milliseconds. */
  job: z.object({
    kind: z.string(),
    payload: z.record(z.string(), JsonSchema),
    /** As of the jobs that it makes. */
    sealed: z.string().optional(),
    queue: z.string(),
    priority: z.number().int(),
    retry: z.object({ attempts: z.number(), first: z.number(), factor: z.number(), cap: z.number() }).optional(),
    timeout: z.number().optional(),
    replica: z.string().optional(),
  }),
  missed: z.enum(['skip', 'once', 'all']),
  overlap: z.enum(['allow', 'skip']),
  isPaused: z.boolean(),
  /** Intervals are counted from here. */
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  /** Another one with every change of a person, and never one that was there before. */
  edit: z.string(),
  /** Ticks up to here are done with. */
  doneMs: z.number(),
  last: z.object({ tickMs: z.number(), jobId: z.string() }).nullable(),
  missedTicks: z.number().int().nonnegative(),
  problem: z.object({ code: z.string(), message: z.string(), atMs: z.number() }).nullable(),
});
export type ScheduleRow = z.infer<typeof ScheduleRowSchema>;

type SchedulesEtcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>;
/** A key with its record; null: it cannot be read. */
export type FoundSchedule = {
  readonly name: string;
  readonly modRevision: bigint;
  readonly stored: Stored<ScheduleRow> | null;
};
export type SchedulePage = {
  readonly found: readonly FoundSchedule[];
  readonly more: boolean;
  readonly revision: bigint;
};
/** `found` null: the schedule is gone. */
export type ScheduleChange = { readonly name: string; readonly found: FoundSchedule | null };

export const scheduleCodec = createCodec(ScheduleRowSchema);

/** Records on one page of the follower: with the largest payloads still a few megabytes. */
const FOLLOW_PAGE = 20;
/** Larger records are not kept in memory for searches. */
const KEPT_BYTES = 4_096;

export const createSchedulesStore = (etcd: SchedulesEtcd) => {
  const page = async (
    options: { after: string | null; limit: number; revision?: bigint },
    signal: AbortSignal,
  ): Promise<SchedulePage> => {
    const { after, limit, revision } = options;
    // The zero byte makes it the first key behind the one before.
    const from = after === null ? {} : { from: `${keys.schedule(after)}\0` };
    const range = { prefix: keys.schedules, limit, ...from, ...(revision === undefined ? {} : { revision }) };
    const result = await confirmedRead(etcd, () => etcd.range(range, { signal }));
    return { found: result.kvs.map(foundOf), more: result.more, revision: result.revision };
  };

  const keep = (kv: KeyValue): FoundSchedule | string => (kv.value.length > KEPT_BYTES ? nameOf(kv) : foundOf(kv));
  const mirror = createMirror(etcd, { prefix: keys.schedules, pageSize: FOLLOW_PAGE, keep });

  return {
    /** All, in the order of their names; of a large one only the name. */
    all: mirror.read,
    /** Null: there is none. */
    find: async (name: string, signal: AbortSignal): Promise<FoundSchedule | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.schedule(name), { signal }));
      return kv === null ? null : foundOf(kv);
    },
    count: async (signal: AbortSignal): Promise<number> => {
      const { count } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.schedules, limit: 1, keysOnly: true }, { signal }),
      );
      return Number(count);
    },
    /** Writes the schedule if its revision is still `expected`. Pass 0 if the schedule must not exist yet. */
    put: (row: ScheduleRow, expected: bigint, write: JoinableCommitOptions): Promise<WriteOutcome> =>
      commitOrJoin({ etcd }, { compares: [unchanged(row.name, expected)], then: [putOp(row)] }, write),
    remove: (name: string, expected: bigint, write: CommitOptions): Promise<CommitResult> =>
      commit(
        { etcd },
        { compares: [unchanged(name, expected)], then: [{ kind: 'delete', key: keys.schedule(name) }] },
        write,
      ),
    /** For a transaction that also makes the job of a tick. */
    guardOf: (expected: bigint, row: ScheduleRow): { readonly compare: Compare; readonly op: Op } => ({
      compare: unchanged(row.name, expected),
      op: putOp(row),
    }),
    /** Every schedule there is, then every change, without a gap. Throws TIMEOUT when the history it needs is compacted: follow anew. */
    follow: async function* (signal: AbortSignal): AsyncGenerator<ScheduleChange> {
      let after: string | null = null;
      let revision: bigint | undefined;
      for (let more = true; more; ) {
        const read: SchedulePage = await page(
          { after, limit: FOLLOW_PAGE, ...(revision === undefined ? {} : { revision }) },
          signal,
        );
        revision ??= read.revision;
        for (const found of read.found) yield { name: found.name, found };
        after = read.found.at(-1)?.name ?? after;
        more = read.more;
      }
      for await (const { events } of etcd.watch({
        prefix: keys.schedules,
        fromRevision: (revision ?? 0n) + 1n,
        signal,
      }))
        for (const { kind, kv } of events) yield { name: nameOf(kv), found: kind === 'put' ? foundOf(kv) : null };
    },
  };
};
export type SchedulesStore = ReturnType<typeof createSchedulesStore>;

const nameOf = ({ key }: KeyValue): string => key.slice(keys.schedules.length);

const foundOf = (kv: KeyValue): FoundSchedule => ({
  name: nameOf(kv),
  modRevision: kv.modRevision,
  stored: storedOf(kv),
});

const storedOf = (kv: KeyValue): Stored<ScheduleRow> | null => {
  try {
    const stored = scheduleCodec.decode(kv);
    // Under another name it would tick as somebody else.
    return stored.value.name === nameOf(kv) ? stored : null;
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
const putOp = (row: ScheduleRow): Op => ({
  kind: 'put',
  key: keys.schedule(row.name),
  value: scheduleCodec.encode(row),
});
