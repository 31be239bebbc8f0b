/** Reads of the job queue: one job by its id, pages of a phase, counts. Bounded, never a scan. */

import { parseJobId, queueIdIn } from '@quorate/core/jobs/job-id';
import type { JobRecord, OverRecord, QueueRecord } from '@quorate/core/jobs/job-record';
import { JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import { ALL_SHARDS } from '@quorate/core/jobs/shards';
import { z } from 'zod';
import type { KeyValue, RangeResult } from '../etcd/api';
import { confirmedRead } from './confirmed-read';
import { queueCodec, seeJob, seeOver, waitingPhase } from './jobs-records';
import type { FoundClaim, JobsEtcd } from './jobs-worker-store';
import { readClaims } from './jobs-worker-store';
import { keys } from './keys';

const OVER_PHASES = ['succeeded', 'failed', 'cancelled'] as const;

export type FoundJob = {
  readonly id: string;
  readonly phase: JobPhase;
  readonly record: JobRecord;
  /** False: of the record there is only what can be told of it. */
  readonly isReadable: boolean;
  readonly over: OverRecord | null;
  /** Of a running job: who runs it. */
  readonly claim: FoundClaim | null;
  /** Where it is stored, for the next write. */
  readonly kv: KeyValue;
};

/** `revision`: when it was read. Of the claims made until then none but `claim` names it. */
export type JobNow = FoundJob & { readonly revision: bigint };

/** However many queues there are: so many calls of one list are under way at once, those of eight queues. */
const RANGES_AT_ONCE = 256;
/** Below the 128 operations that etcd takes in a transaction. */
const GETS_AT_ONCE = 100;

type ReadEtcd = Pick<JobsEtcd, 'txn' | 'status' | 'range'>;

/** Null: no such job, or its record has been taken away. */
export const findJob = async (etcd: ReadEtcd, id: string, signal: AbortSignal): Promise<JobNow | null> => {
  const places = [keys.jobs.live(id), keys.jobs.waiting(id), keys.jobs.quarantined(id), ...OVER_PHASES.map((phase) => keys.jobs.over(phase, id))];
  // One transaction, so that a job on its way from one place to the next is seen in one of them.
  const { gets, revision } = await confirmedRead(etcd, () => etcd.txn({ compares: [], then: places.map((key) => ({ kind: 'get', key })) }, { signal }));
  const [live, waiting, quarantined, ...overs] = gets;
  const over = overs.find((kv) => kv != null);
  if (live) return { ...withClaim(id, live, (await readClaims(etcd, {}, signal)).claims), revision };
  if (waiting) return { ...found(id, 'waiting', waiting), revision };
  if (quarantined) return { ...found(id, 'quarantined', quarantined), revision };
  return over ? { ...found(id, OVER_PHASES[overs.indexOf(over)] ?? 'failed', over), revision } : null;
};

const withClaim = (id: string, kv: KeyValue, claims: readonly FoundClaim[]): FoundJob => {
  const claim = claims.find(({ jobs }) => jobs.some((job) => job.id === id)) ?? null;
  return { id, phase: claim === null ? 'queued' : 'running', ...seeJob(id, kv), over: null, claim, kv };
};

const found = (id: string, place: 'waiting' | 'quarantined' | OverRecord['phase'], kv: KeyValue): FoundJob => {
  if (place !== 'waiting' && place !== 'quarantined') {
    const { record: over, isReadable } = seeOver(id, place, kv);
    return { id, phase: place, record: over, isReadable, over, claim: null, kv };
  }
  const seen = seeJob(id, kv);
  return { id, phase: place === 'waiting' ? waitingPhase(seen.record) : 'quarantined', ...seen, over: null, claim: null, kv };
};

export type JobsPageWish = { readonly phase: JobPhase; readonly queueIds: readonly string[]; readonly limit: number; readonly after: string | null };

/**
 * Ids and records of one phase: newest first where jobs are over, in the order of their time where they wait, in the order they are claimed in
 * where they are queued or run. `next` is the place to go on from; null at the end.
 */
export const readPage = async (etcd: ReadEtcd, wish: JobsPageWish, signal: AbortSignal): Promise<JobsPage> => {
  if (wish.phase === 'running') return readClaimed(etcd, wish, signal);
  if (wish.phase === 'queued') return readLive(etcd, wish, signal);
  const place = wish.phase === 'scheduled' || wish.phase === 'retrying' ? 'waiting' : wish.phase;
  const prefix = place === 'waiting' ? keys.jobs.waitings : place === 'quarantined' ? keys.jobs.quarantines : keys.jobs.overs(place);
  const from = wish.after === null ? {} : { from: `${prefix}${wish.after}\0` };
  const { kvs, more } = await confirmedRead(etcd, () => etcd.range({ prefix, limit: wish.limit, ...from }, { signal }));
  const jobs = kvs.map((kv) => found(kv.key.split('/').at(-1) ?? '', place, kv)).filter(({ phase }) => phase === wish.phase);
  return { jobs, next: more ? (kvs.at(-1)?.key.slice(prefix.length) ?? null) : null };
};

/** What the claims name: a few, however many wait. */
const readClaimed = async (etcd: ReadEtcd, { queueIds, limit, after }: JobsPageWish, signal: AbortSignal): Promise<JobsPage> => {
  const { claims } = await readClaims(etcd, {}, signal);
  const wanted = new Set(queueIds);
  const ranked = claims
    .flatMap((claim) => claim.jobs.map(({ id }) => ({ id, claim, rank: parseJobId(id)?.rank ?? '' })))
    .filter(({ id, rank }) => wanted.has(queueIdIn(id)) && (after === null || rank > after))
    .sort((one, other) => (one.rank < other.rank ? -1 : 1));
  const page = ranked.slice(0, limit);
  const jobs: FoundJob[] = [];
  for (let at = 0; at < page.length; at += GETS_AT_ONCE) {
    const part = page.slice(at, at + GETS_AT_ONCE);
    const { gets } = await etcd.txn({ compares: [], then: part.map(({ id }) => ({ kind: 'get', key: keys.jobs.live(id) })) }, { signal });
    // Gone: over by now.
    for (const [index, { id, claim }] of part.entries()) {
      const kv = gets[index] ?? null;
      if (kv !== null) jobs.push(withClaim(id, kv, [claim]));
    }
  }
  return { jobs, next: ranked.length > page.length ? (page.at(-1)?.rank ?? null) : null };
};

/** `fetched`: records that were read for it, where those are more than it holds. */
type JobsPage = { jobs: FoundJob[]; next: string | null; fetched?: number };

/** A page over all shards: each gives its first ones, and the smallest ranks win. */
const readLive = async (etcd: ReadEtcd, { phase, queueIds, limit, after }: JobsPageWish, signal: AbortSignal): Promise<JobsPage> => {
  const { claims } = await readClaims(etcd, {}, signal);
  const prefixes = queueIds.flatMap((queueId) => ALL_SHARDS.map((shard) => keys.jobs.shardQueue(shard, queueId)));
  const read = (prefix: string): Promise<RangeResult> => etcd.range({ prefix, limit, ...(after === null ? {} : { from: `${prefix}${after}\0` }) }, { signal });
  const ranges: RangeResult[] = [];
  for (let at = 0; at < prefixes.length; at += RANGES_AT_ONCE) ranges.push(...(await Promise.all(prefixes.slice(at, at + RANGES_AT_ONCE).map(read))));
  const rankOf = (key: string): string => key.slice(key.lastIndexOf('/') + 1);
  const all = ranges.flatMap(({ kvs }) => kvs).sort((one, other) => (rankOf(one.key) < rankOf(other.key) ? -1 : 1));
  const page = all.slice(0, limit);
  const jobs = page.map((kv) => withClaim(keys.jobs.idOfLive(kv.key), kv, claims)).filter((job) => job.phase === phase);
  const last = page.at(-1);
  return { jobs, next: last !== undefined && (all.length > limit || ranges.some(({ more }) => more)) ? rankOf(last.key) : null, fetched: all.length };
};

export type QueueCounts = { readonly queueId: string; readonly record: QueueRecord; readonly counts: Readonly<Record<JobPhase, number>> };

/** Queues and how many jobs each has in each phase: sums of what the lanes counted. */
export const readQueues = async (etcd: ReadEtcd, signal: AbortSignal): Promise<readonly QueueCounts[]> => {
  const queues = await confirmedRead(etcd, () => etcd.range({ prefix: keys.jobs.queues }, { signal }));
  const counted = await etcd.range({ prefix: keys.jobs.counts, revision: queues.revision }, { signal });
  const sums = new Map<string, Record<string, number>>();
  for (const kv of counted.kvs) {
    const queueId = kv.key.split('/').at(-2) ?? '';
    const sum = sums.get(queueId) ?? {};
    for (const [phase, count] of Object.entries(CountsSchema.safeParse(textOf(kv)).data ?? {})) sum[phase] = (sum[phase] ?? 0) + count;
    sums.set(queueId, sum);
  }
  return queues.kvs.map((kv) => {
    const queueId = kv.key.slice(keys.jobs.queues.length);
    const counts = Object.fromEntries(JOB_PHASES.map((phase) => [phase, Math.max(0, sums.get(queueId)?.[phase] ?? 0)])) as Record<JobPhase, number>;
    return { queueId, record: queueCodec.decode(kv).value, counts };
  });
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
    const counts = Object.fromEntries(JOB_PHASES.map((phase) => [phase, sum.counts[phase] + one.counts[phase]])) as Record<JobPhase, number>;
    const isPlain = kind === undefined && replica === undefined;
    sums.set(name, { ...(isPlain ? one : sum), counts });
  }
  return [...sums.values()];
};

const CountsSchema = z
  .string()
  .transform((text, context): unknown => {
    try {
      return JSON.parse(text);
    } catch {
      context.addIssue({ code: 'custom', message: 'not JSON' });
      return z.NEVER;
    }
  })
  .pipe(z.record(z.string(), z.number()));

const textOf = (kv: KeyValue): string => new TextDecoder().decode(kv.value);
