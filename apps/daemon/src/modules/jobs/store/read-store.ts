/** Looks up jobs by ID and reads the job counts per queue. All reads are bounded and never scan the jobs. */

import { hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { endAttempt } from '@quorate/core/jobs/end-attempt';
import { isDefaultClass } from '@quorate/core/jobs/job-class';
import { getJobSlot, getPageName, idInPage } from '@quorate/core/jobs/job-id';
import {
  type DecisionRecord,
  type FinishedJobRecord,
  type JobRecord,
  type PageResultsRecord,
  type QueueRecord,
  toFinishedJobRecord,
} from '@quorate/core/jobs/job-record';
import { JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import { listSlots } from '@quorate/core/jobs/slots';
import { tryParseJson } from '@quorate/core/text/json';
import type { KeyValue } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { memoizeLast } from '@quorate/kit/memoize';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { readDecisions } from './decision-store';
import { parseOpenEntry } from './open-store';
import { createLoader, type LoadedJob } from './pages';
import {
  asStored,
  decodeFinishedJobLeniently,
  decodeJobLeniently,
  endsCodec,
  type JobStorage,
  queueCodec,
  readOrNull,
  waitingPhase,
} from './records';
import { listWaitingJobs } from './waiting-pages';
import { type FoundClaim, type JobRef, type JobsEtcd, readClaims, readJobValues } from './worker-store';
import { BYTE_COUNTERS, type ByteCounter } from './write-channel';

export type JobLocation = {
  readonly id: string;
  readonly place: Exclude<JobPhase, 'scheduled' | 'retrying'> | 'waiting';
  /**
   * The key that proves the location, which the next write must compare: the job's record, its entry in `open/` or
   * `waiting/`, its claim or its record in `completions/`.
   */
  readonly kv: KeyValue;
  /** Where the job's record is stored. If absent, `kv` is the record. */
  readonly storage?: JobStorage;
  readonly claim?: FoundClaim;
  readonly ends?: PageResultsRecord;
  /** The run time of a job that waits in a page. */
  readonly runAtMs?: number;
};

export type FoundJob = Pick<JobLocation, 'id' | 'kv' | 'storage'> & {
  readonly phase: JobPhase;
  readonly record: JobRecord;
  /** False if the stored record is invalid, in which case `record` holds only the fields that could be recovered. */
  readonly isReadable: boolean;
  /** The record of a finished job, or null if the job is not finished. */
  readonly finishedRecord: FinishedJobRecord | null;
  /** The claim of a running job, or null. */
  readonly claim: FoundClaim | null;
  /** Set once an unfinished job has passed its commit point or must be undone. */
  readonly decision?: DecisionRecord | undefined;
};

type ReadEtcd = Pick<JobsEtcd, 'txn' | 'status' | 'range'>;

const INACTIVE_PLACES = ['waiting', 'quarantined', 'succeeded', 'failed', 'cancelled'] as const;
const getPossibleKeys = (id: string): readonly string[] => [
  keys.jobs.open(id),
  keys.jobs.open(getPageName(id)),
  keys.jobs.waiting(getPageName(id)),
  ...INACTIVE_PLACES.map((place) =>
    place === 'waiting' || place === 'quarantined' ? keys.jobs[place](id) : keys.jobs.finished(place, id),
  ),
];

export const toRunningLocation = (claim: FoundClaim, { id, storage }: JobRef): JobLocation => ({
  id,
  place: 'running',
  storage,
  claim,
  kv: asStored(claim.key, new Uint8Array()),
});

/** Returns the locations of the jobs in a page's entry in `waiting/`. */
export const toWaitingLocations = (kv: KeyValue): readonly JobLocation[] =>
  listWaitingJobs(kv).map(({ id, runAtMs }) => ({ id, place: 'waiting', storage: 'page', runAtMs, kv }));

/** Returns the locations of the jobs in a `completions/` record. */
export const toSucceededLocations = (kv: KeyValue): readonly JobLocation[] => {
  const page = kv.key.split('/').at(-2) ?? '';
  const ends = readOrNull(kv, endsCodec.decode);
  return ends === null
    ? []
    : ends.jobs.map(([slot]) => ({ id: idInPage(page, slot), place: 'succeeded', storage: 'page', ends, kv }));
};

/**
 * Locates a few jobs at one revision, so that a job that is moving between keys is always found. A location is null if
 * the job does not exist.
 */
export const locateJobs = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly locations: readonly (JobLocation | null)[]; readonly revision: bigint }> => {
  const { gets, revision } = await etcd.txn(
    { compares: [], then: ids.flatMap(getPossibleKeys).map((key) => ({ kind: 'get', key })) },
    { signal },
  );
  let claims: ReturnType<typeof readClaims> | null = null;
  const findInClaims = async (id: string): Promise<JobLocation | null> => {
    claims ??= readClaims(etcd, { revision }, signal);
    for (const claim of (await claims).claims)
      for (const job of claim.jobs) if (job.id === id) return toRunningLocation(claim, job);
    return null;
  };
  const succeededByPage = new Map<string, Promise<readonly JobLocation[]>>();
  const keysPerJob = gets.length / ids.length;
  const locate = async (id: string, index: number): Promise<JobLocation | null> => {
    const [standalone, page, waitingPage, ...inactive] = gets.slice(index * keysPerJob, (index + 1) * keysPerJob);
    if (standalone) return { id, place: 'queued', storage: 'standalone', kv: standalone };
    for (const [index, place] of INACTIVE_PLACES.entries())
      if (inactive[index]) return { id, place, kv: inactive[index] };
    if (page && listSlots(parseOpenEntry(page)?.slots ?? []).includes(getJobSlot(id)))
      return { id, place: 'queued', storage: 'page', kv: page };
    const waiting = waitingPage ? toWaitingLocations(waitingPage).find((location) => location.id === id) : undefined;
    if (waiting !== undefined) return waiting;
    const prefix = keys.jobs.pageCompletions(getPageName(id));
    if (!succeededByPage.has(prefix))
      succeededByPage.set(
        prefix,
        etcd.range({ prefix, revision }, { signal }).then(({ kvs }) => kvs.flatMap(toSucceededLocations)),
      );
    return (await succeededByPage.get(prefix))?.find((location) => location.id === id) ?? findInClaims(id);
  };
  return { locations: await Promise.all(ids.map(locate)), revision };
};

/** Loads the jobs at these locations. Without a revision, jobs whose record has moved in the meantime are omitted. */
export const loadJobsAt = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { locations, revision }: { locations: readonly JobLocation[]; revision?: bigint },
  signal: AbortSignal,
): Promise<FoundJob[]> => {
  const jobs = locations.flatMap(({ id, storage }) => (storage === undefined ? [] : [{ id, storage }]));
  const load = createLoader(await readJobValues(etcd, { jobs, revision }, signal));
  const found = locations.flatMap((location) => {
    const loaded = location.storage === undefined ? null : load({ id: location.id, storage: location.storage });
    return revision === undefined && loaded?.record === null && loaded.rest === null
      ? []
      : [toFoundJob(location, loaded)];
  });
  const ids = found.flatMap(({ id, record, finishedRecord }) =>
    finishedRecord === null && hasCommitPoint(record.kind) ? [id] : [],
  );
  const decisions = await readDecisions(etcd, { ids, revision }, signal);
  return decisions.size === 0 ? found : found.map((job) => ({ ...job, decision: decisions.get(job.id) }));
};

const toFoundJob = (location: JobLocation, loaded: LoadedJob | null): FoundJob => {
  const { id, place, kv, storage, claim, ends, runAtMs } = location;
  const base = { id, kv, claim: claim ?? null, finishedRecord: null, ...(storage === undefined ? {} : { storage }) };
  if (loaded === null && (place === 'succeeded' || place === 'failed' || place === 'cancelled')) {
    const decoded = decodeFinishedJobLeniently(id, place, kv);
    return { ...base, ...decoded, phase: place, finishedRecord: decoded.record };
  }
  const decoded = loaded?.record
    ? { record: loaded.record, isReadable: true }
    : decodeJobLeniently(id, loaded === null ? kv : asStored(id, loaded.rest ?? new Uint8Array()));
  if (runAtMs !== undefined)
    return { ...base, ...decoded, phase: 'scheduled', record: { ...decoded.record, runAtMs, readyAtMs: undefined } };
  if (ends === undefined)
    return { ...base, ...decoded, phase: place === 'waiting' ? waitingPhase(decoded.record) : place };
  const { replica, worker, fence, startedAtMs } = ends;
  const [, tookMs = 0, result = null] = ends.jobs.find(([slot]) => slot === getJobSlot(id)) ?? [];
  const outcome = {
    attempt: { number: 1, replica, worker, startedAtMs, fence },
    end: { kind: 'succeeded' as const, result },
    nowMs: startedAtMs + tookMs,
  };
  const finished = toFinishedJobRecord(endAttempt(decoded.record, outcome, 0).record, {
    phase: 'succeeded',
    startedAtMs,
    endedAtMs: outcome.nowMs,
    result,
    fence,
  });
  return { ...base, ...decoded, phase: 'succeeded', record: finished, finishedRecord: finished };
};

/** Runs a read that uses one revision, and retries it once if that revision is compacted during the read. */
export const atOneRevision = <T>(read: () => Promise<T>): Promise<T> =>
  read().catch((error: unknown) => {
    if (isEtcdFailure(error, 'compacted')) return read();
    throw error;
  });

/** The number of jobs that are looked up in one transaction. Each job has eight possible keys. */
const FIND_BATCH_SIZE = 15;

/** Finds jobs by ID, in order. Jobs that do not exist are omitted. */
export const findJobs = async (
  etcd: ReadEtcd,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly FoundJob[]> => {
  const found: FoundJob[] = [];
  for (let index = 0; index < ids.length; index += FIND_BATCH_SIZE)
    await atOneRevision(async () => {
      const { locations, revision } = await confirmedRead(etcd, () =>
        locateJobs(etcd, ids.slice(index, index + FIND_BATCH_SIZE), signal),
      );
      const existing = locations.filter((location) => location !== null);
      found.push(...(await loadJobsAt(etcd, { locations: existing, revision }, signal)));
    });
  return found;
};

/** Finds a job by ID. Returns null if the job does not exist or was evicted. */
export const findJob = async (etcd: ReadEtcd, id: string, signal: AbortSignal): Promise<FoundJob | null> =>
  (await findJobs(etcd, [id], signal))[0] ?? null;

export type QueueCounts = {
  readonly queueId: string;
  readonly record: QueueRecord;
  readonly counts: Readonly<Record<JobPhase, number>>;
  readonly bytes: Readonly<Record<ByteCounter, number>>;
  /** The last revision at which a count of this class was written. */
  readonly changedAtRevision: bigint;
};

/** Reads all job classes. Throws `RECORD_UNREADABLE` for a corrupt record, unless `skipsUnreadable` is set. */
export const readClasses = async (
  etcd: ReadEtcd,
  signal: AbortSignal,
  { skipsUnreadable = false } = {},
): Promise<readonly Pick<QueueCounts, 'queueId' | 'record'>[]> => {
  const { kvs } = await confirmedRead(etcd, () => etcd.range({ prefix: keys.jobs.queues }, { signal }));
  return kvs.flatMap((kv) => {
    const record = skipsUnreadable ? readOrNull(kv, queueCodec.decode) : queueCodec.decode(kv).value;
    return record === null ? [] : [{ queueId: kv.key.slice(keys.jobs.queues.length), record }];
  });
};

/** The page size for counters, which are small. */
const COUNTS_PAGE_SIZE = 5_000;

/**
 * Creates a cached version of `readQueues` for repeated calls. There is one counter per channel and class, and few
 * of them change.
 */
export const createQueuesReader = (
  etcd: ReadEtcd,
  options: Parameters<typeof readClasses>[2] = {},
): ((signal: AbortSignal) => Promise<readonly QueueCounts[]>) => {
  const keep = (kv: KeyValue): Counter => ({
    queueId: kv.key.split('/').at(-1) ?? '',
    by: CountsSchema.safeParse(tryParseJson(decodeText(kv))).data ?? {},
    modRevision: kv.modRevision,
  });
  const counters = createMirror(etcd, { prefix: keys.jobs.counts, pageSize: COUNTS_PAGE_SIZE, keep });
  const getSums = memoizeLast(sumCounts);
  return async (signal) => {
    const [classes, sums] = await Promise.all([
      readClasses(etcd, signal, options),
      counters.read(signal).then(getSums),
    ]);
    return classes.map(({ queueId, record }) => {
      const counts = Object.fromEntries(
        JOB_PHASES.map((phase) => [phase, Math.max(0, sums.get(queueId)?.by[phase] ?? 0)]),
      ) as Record<JobPhase, number>;
      // A byte counter that has drifted can be negative. The evictor needs its true value to correct it.
      const bytes = toByteCounters((name) => sums.get(queueId)?.by[name] ?? 0);
      return { queueId, record, counts, bytes, changedAtRevision: sums.get(queueId)?.modRevision ?? 0n };
    });
  };
};

/** Reads all job classes with their job counts per phase, summed over all channels. */
export const readQueues = (etcd: ReadEtcd, signal: AbortSignal): Promise<readonly QueueCounts[]> =>
  createQueuesReader(etcd)(signal);

type Counter = {
  readonly queueId: string;
  readonly by: Readonly<Record<string, number>>;
  readonly modRevision: bigint;
};

const sumCounts = (counters: readonly Counter[]): ReadonlyMap<string, Omit<Counter, 'queueId'>> => {
  const sums = new Map<string, { by: Record<string, number>; modRevision: bigint }>();
  for (const { queueId, by, modRevision } of counters) {
    const sum = sums.get(queueId) ?? { by: {}, modRevision };
    for (const phase in by) sum.by[phase] = (sum.by[phase] ?? 0) + (by[phase] ?? 0);
    if (modRevision > sum.modRevision) sum.modRevision = modRevision;
    sums.set(queueId, sum);
  }
  return sums;
};

/** Merges the classes of each queue into one entry, with the queue's rules and the summed counts. */
export const sumClasses = (queues: readonly QueueCounts[]): readonly QueueCounts[] => {
  const sums = new Map<string, QueueCounts>();
  for (const queue of queues) {
    const { name } = queue.record;
    const sum = sums.get(name);
    if (sum === undefined) {
      sums.set(name, queue);
      continue;
    }
    const counts = Object.fromEntries(
      JOB_PHASES.map((phase) => [phase, sum.counts[phase] + queue.counts[phase]]),
    ) as Record<JobPhase, number>;
    const bytes = toByteCounters((counter) => sum.bytes[counter] + queue.bytes[counter]);
    sums.set(name, { ...(isDefaultClass(queue.record) ? queue : sum), counts, bytes });
  }
  return [...sums.values()];
};

const toByteCounters = (getValue: (name: ByteCounter) => number): QueueCounts['bytes'] =>
  Object.fromEntries(BYTE_COUNTERS.map((name) => [name, getValue(name)])) as QueueCounts['bytes'];

const CountsSchema = z.record(z.string(), z.number());

const decodeText = (kv: KeyValue): string => new TextDecoder().decode(kv.value);
