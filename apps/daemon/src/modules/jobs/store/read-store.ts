/** Reads of the job queue: one job by its id, and counts. Bounded, never a scan. */

import { endAttempt } from '@quorate/core/jobs/end-attempt';
import { idInPage, pageOf, slotOf } from '@quorate/core/jobs/job-id';
import {
  type EndsRecord,
  type JobRecord,
  type OverRecord,
  overRecordOf,
  type QueueRecord,
} from '@quorate/core/jobs/job-record';
import { JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import { listSlots } from '@quorate/core/jobs/slots';
import type { KeyValue } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { rememberLast } from '@quorate/kit/remember';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { entryOf } from './open-store';
import { createLoader, type Loaded } from './pages';
import {
  asStored,
  endsCodec,
  type Home,
  jsonOf,
  queueCodec,
  readOrNull,
  seeJob,
  seeOver,
  waitingPhase,
} from './records';
import { type FoundClaim, type Held, type JobsEtcd, readClaims, readHomes } from './worker-store';

/** Where a job is. */
export type Spot = {
  readonly id: string;
  readonly place: Exclude<JobPhase, 'scheduled' | 'retrying'> | 'waiting';
  /** What says so, for the next write to compare: its record, its entry in `open/`, its claim, or the ends of its page. */
  readonly kv: KeyValue;
  /** Where its record lies; absent: in `kv`. */
  readonly home?: Home;
  readonly claim?: FoundClaim;
  readonly ends?: EndsRecord;
};

export type FoundJob = Pick<Spot, 'id' | 'kv' | 'home'> & {
  readonly phase: JobPhase;
  readonly record: JobRecord;
  /** False: of the record there is only what can be told of it. */
  readonly isReadable: boolean;
  readonly over: OverRecord | null;
  /** Of a running job: who runs it. */
  readonly claim: FoundClaim | null;
};

/** `revision`: when it was read. Of the claims made until then none but `claim` names it. */
export type JobNow = FoundJob & { readonly revision: bigint };

type ReadEtcd = Pick<JobsEtcd, 'txn' | 'status' | 'range'>;

const RESTING = ['waiting', 'quarantined', 'succeeded', 'failed', 'cancelled'] as const;
const placesOf = (id: string): readonly string[] => [
  keys.jobs.live(id),
  keys.jobs.open(id),
  keys.jobs.open(pageOf(id)),
  ...RESTING.map((place) =>
    place === 'waiting' || place === 'quarantined' ? keys.jobs[place](id) : keys.jobs.over(place, id),
  ),
];

export const runningSpot = (claim: FoundClaim, { id, home }: Held): Spot => ({
  id,
  place: 'running',
  home,
  claim,
  kv: asStored(claim.key, new Uint8Array()),
});

/** The jobs that a record in `ends/` tells of. */
export const endedSpots = (kv: KeyValue): readonly Spot[] => {
  const page = kv.key.split('/').at(-2) ?? '';
  const ends = readOrNull(kv, endsCodec.decode);
  return ends === null
    ? []
    : ends.jobs.map(([slot]) => ({ id: idInPage(page, slot), place: 'succeeded', home: 'page', ends, kv }));
};

/** Where these few jobs are, all as of one revision: one that is on its way from one place to the next is seen in one of them. Null: nowhere. */
export const locateJobs = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly spots: readonly (Spot | null)[]; readonly revision: bigint }> => {
  const { gets, revision } = await etcd.txn(
    { compares: [], then: ids.flatMap(placesOf).map((key) => ({ kind: 'get', key })) },
    { signal },
  );
  let claims: ReturnType<typeof readClaims> | null = null;
  const running = async (id: string): Promise<Spot | null> => {
    claims ??= readClaims(etcd, { revision }, signal);
    for (const claim of (await claims).claims)
      for (const job of claim.jobs) if (job.id === id) return runningSpot(claim, job);
    return null;
  };
  const ended = new Map<string, Promise<readonly Spot[]>>();
  const each = gets.length / ids.length;
  const locate = async (id: string, at: number): Promise<Spot | null> => {
    const [live, own, page, ...resting] = gets.slice(at * each, (at + 1) * each);
    if (live) return (await running(id)) ?? { id, place: 'queued', home: 'live', kv: live };
    if (own) return { id, place: 'queued', home: 'own', kv: own };
    for (const [index, place] of RESTING.entries()) if (resting[index]) return { id, place, kv: resting[index] };
    if (page && listSlots(entryOf(page)?.slots ?? []).includes(slotOf(id)))
      return { id, place: 'queued', home: 'page', kv: page };
    const prefix = keys.jobs.ends(pageOf(id));
    if (!ended.has(prefix))
      ended.set(
        prefix,
        etcd.range({ prefix, revision }, { signal }).then(({ kvs }) => kvs.flatMap(endedSpots)),
      );
    return (await ended.get(prefix))?.find((spot) => spot.id === id) ?? running(id);
  };
  return { spots: await Promise.all(ids.map(locate)), revision };
};

/** The jobs with their records. Without a revision those are left out whose record has moved on meanwhile. */
export const readSpots = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { spots, revision }: { spots: readonly Spot[]; revision?: bigint },
  signal: AbortSignal,
): Promise<FoundJob[]> => {
  const jobs = spots.flatMap(({ id, home }) => (home === undefined ? [] : [{ id, home }]));
  const load = createLoader(await readHomes(etcd, { jobs, revision }, signal));
  return spots.flatMap((spot) => {
    const loaded = spot.home === undefined ? null : load({ id: spot.id, home: spot.home });
    return revision === undefined && loaded?.record === null && loaded.rest === null ? [] : [foundAt(spot, loaded)];
  });
};

const foundAt = ({ id, place, kv, home, claim, ends }: Spot, loaded: Loaded | null): FoundJob => {
  const at = { id, kv, claim: claim ?? null, over: null, ...(home === undefined ? {} : { home }) };
  if (loaded === null && (place === 'succeeded' || place === 'failed' || place === 'cancelled')) {
    const seen = seeOver(id, place, kv);
    return { ...at, ...seen, phase: place, over: seen.record };
  }
  const seen = loaded?.record
    ? { record: loaded.record, isReadable: true }
    : seeJob(id, loaded === null ? kv : asStored(id, loaded.rest ?? new Uint8Array()));
  if (ends === undefined) return { ...at, ...seen, phase: place === 'waiting' ? waitingPhase(seen.record) : place };
  const { replica, worker, fence, startedAtMs } = ends;
  const [, tookMs = 0, result = null] = ends.jobs.find(([slot]) => slot === slotOf(id)) ?? [];
  const ending = {
    attempt: { number: 1, replica, worker, startedAtMs, fence },
    end: { kind: 'succeeded' as const, result },
    nowMs: startedAtMs + tookMs,
  };
  const over = overRecordOf(endAttempt(seen.record, ending, 0).record, {
    phase: 'succeeded',
    startedAtMs,
    endedAtMs: ending.nowMs,
    result,
    fence,
  });
  return { ...at, ...seen, phase: 'succeeded', record: over, over };
};

/** Reads of one revision, begun anew when the history is compacted between them. */
export const atOneRevision = <T>(read: () => Promise<T>): Promise<T> =>
  read().catch((error: unknown) => {
    if (isEtcdFailure(error, 'compacted')) return read();
    throw error;
  });

/** Jobs looked for in one read: each has eight places. */
const FIND_TOGETHER = 15;

/** In order; those that are not there, or not any more, are left out. */
export const findJobs = async (
  etcd: ReadEtcd,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly JobNow[]> => {
  const found: JobNow[] = [];
  for (let at = 0; at < ids.length; at += FIND_TOGETHER)
    await atOneRevision(async () => {
      const { spots, revision } = await confirmedRead(etcd, () =>
        locateJobs(etcd, ids.slice(at, at + FIND_TOGETHER), signal),
      );
      for (const job of await readSpots(etcd, { spots: spots.filter((spot) => spot !== null), revision }, signal))
        found.push({ ...job, revision });
    });
  return found;
};

/** Null: no such job, or its record has been taken away. */
export const findJob = async (etcd: ReadEtcd, id: string, signal: AbortSignal): Promise<JobNow | null> =>
  (await findJobs(etcd, [id], signal))[0] ?? null;

export type QueueCounts = {
  readonly queueId: string;
  readonly record: QueueRecord;
  readonly counts: Readonly<Record<JobPhase, number>>;
  /** The last revision at which a count of this class was written. */
  readonly changedAtRevision: bigint;
};

/** The classes of jobs that there are. */
export const readClasses = async (
  etcd: ReadEtcd,
  signal: AbortSignal,
): Promise<readonly Pick<QueueCounts, 'queueId' | 'record'>[]> => {
  const { kvs } = await confirmedRead(etcd, () => etcd.range({ prefix: keys.jobs.queues }, { signal }));
  return kvs.map((kv) => ({ queueId: kv.key.slice(keys.jobs.queues.length), record: queueCodec.decode(kv).value }));
};

/** Counts are small. */
const COUNTS_AT_ONCE = 5_000;

/** What `readQueues` reads, for whoever asks again and again: there is a count for each lane, class and hour of a month, and few of them change. */
export const createQueuesReader = (etcd: ReadEtcd): ((signal: AbortSignal) => Promise<readonly QueueCounts[]>) => {
  const keep = (kv: KeyValue): Counted => ({
    queueId: kv.key.split('/').at(-2) ?? '',
    by: CountsSchema.safeParse(jsonOf(textOf(kv))).data ?? {},
    modRevision: kv.modRevision,
  });
  const counted = createMirror(etcd, { prefix: keys.jobs.counts, pageSize: COUNTS_AT_ONCE, keep });
  const sumsOf = rememberLast(sumCounts);
  return async (signal) => {
    const [classes, sums] = await Promise.all([readClasses(etcd, signal), counted.read(signal).then(sumsOf)]);
    return classes.map(({ queueId, record }) => {
      const counts = Object.fromEntries(
        JOB_PHASES.map((phase) => [phase, Math.max(0, sums.get(queueId)?.by[phase] ?? 0)]),
      ) as Record<JobPhase, number>;
      return { queueId, record, counts, changedAtRevision: sums.get(queueId)?.modRevision ?? 0n };
    });
  };
};

/** Queues and how many jobs each has in each phase: sums of what the lanes counted. */
export const readQueues = (etcd: ReadEtcd, signal: AbortSignal): Promise<readonly QueueCounts[]> =>
  createQueuesReader(etcd)(signal);

type Counted = {
  readonly queueId: string;
  readonly by: Readonly<Record<string, number>>;
  readonly modRevision: bigint;
};

const sumCounts = (counted: readonly Counted[]): ReadonlyMap<string, Omit<Counted, 'queueId'>> => {
  const sums = new Map<string, { by: Record<string, number>; modRevision: bigint }>();
  for (const { queueId, by, modRevision } of counted) {
    const sum = sums.get(queueId) ?? { by: {}, modRevision };
    for (const phase in by) sum.by[phase] = (sum.by[phase] ?? 0) + (by[phase] ?? 0);
    if (modRevision > sum.modRevision) sum.modRevision = modRevision;
    sums.set(queueId, sum);
  }
  return sums;
};

/** One entry for each name: what people said of the queue, and the counts of all its classes together. */
export const sumClasses = (queues: readonly QueueCounts[]): readonly QueueCounts[] => {
  const sums = new Map<string, QueueCounts>();
  for (const one of queues) {
    const { name, kind, replica } = one.record;
    const sum = sums.get(name);
    if (sum === undefined) {
      sums.set(name, one);
      continue;
    }
    const counts = Object.fromEntries(
      JOB_PHASES.map((phase) => [phase, sum.counts[phase] + one.counts[phase]]),
    ) as Record<JobPhase, number>;
    const isPlain = kind === undefined && replica === undefined;
    sums.set(name, { ...(isPlain ? one : sum), counts });
  }
  return [...sums.values()];
};

const CountsSchema = z.record(z.string(), z.number());

const textOf = (kv: KeyValue): string => new TextDecoder().decode(kv.value);
