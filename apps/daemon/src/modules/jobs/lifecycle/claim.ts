/**
 * Claims jobs for a built-in or external worker. One transaction removes the picked jobs from their entries in `open/`,
 * writes the claim record and reads the job records.
 */
import { listSlots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { Compare, Op } from '@quorate/etcd/api';
import { isRetryableEtcdWrite } from '@quorate/etcd/errors';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { getEntryJobs, takeFromEntries } from '../store/open-store';
import { createLoader, getStorageKey, type LoadedJob } from '../store/pages';
import { joinWrites } from '../store/records';
import { absent, type FoundClaim, type JobRef, type JobsEtcd, putClaim, readJobValues } from '../store/worker-store';
import type { WriteChannel } from '../store/write-channel';
import type { Admission } from './limits';
import type { Picked } from './pick-jobs';
import type { QueueCache } from './queue-cache';

/**
 * The backoff after a conflicting claim. It gives the watch time to deliver the other claim, and the jitter avoids
 * another conflict.
 */
const CONFLICT_BACKOFF = { baseMs: 2, maxMs: 32, jitter: 0.9 } as const;
const READ_RETRY_MS = 200;

/** The worker that a claim is for. `compares` check that the worker is still registered. */
export type Claimant = { readonly worker: string; readonly replica: string; readonly compares: readonly Compare[] };
export type LoadedClaim = { readonly claim: FoundClaim; readonly jobs: readonly (JobRef & LoadedJob)[] };
type ClaimDeps = {
  readonly etcd: JobsEtcd;
  readonly queueCache: QueueCache;
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
};

/** Builds a new claim. Its number is random, because any replica may claim for an external worker. */
export const newClaim = (
  { queueCache, clock, random }: Pick<ClaimDeps, 'queueCache' | 'clock' | 'random'>,
  { worker, replica, compares }: Claimant,
  jobs: readonly JobRef[],
) => {
  const key = keys.jobs.claim(worker, Math.floor(random() * 36 ** 9));
  const { offset, unchanged } = queueCache.fenceOffset();
  const claim = { key, worker, replica, claimedAtMs: clock.now(), fenceOffset: offset, jobs };
  return {
    write: { compares: [...compares, absent(key), unchanged], ops: [putClaim(claim, jobs)] },
    /**
     * Returns the claim after it was committed at `revision`. `values` holds the pages and records of its jobs, by key.
     */
    onCommitted: (revision: bigint, values: ReadonlyMap<string, Uint8Array>): LoadedClaim =>
      loadClaim({ ...claim, modRevision: revision, createRevision: revision }, values),
  };
};

/** Combines a claim with the loaded records of its jobs. */
export const loadClaim = (claim: FoundClaim, values: ReadonlyMap<string, Uint8Array>): LoadedClaim => {
  const load = createLoader(values);
  const jobs = claim.jobs.map((job) => {
    const { record, sizeBytes, rest } = load(job);
    return { id: job.id, storage: job.storage, attempt: job.attempt, record, sizeBytes, rest };
  });
  return { claim, jobs };
};

/**
 * Creates the claim function. It returns null if nothing was claimed because of a conflict, changed rules or a full
 * queue. It retries until the result is known. If it throws any error other than `NO_SPACE`, the claim may have been
 * written.
 */
export const createClaim = (deps: ClaimDeps) => {
  const { etcd, queueCache, clock, signal } = deps;
  const backoff = createBackoff({ ...CONFLICT_BACKOFF, random: deps.random });

  /** Keeps retrying the read, because no other worker will run the claimed jobs while this worker's lease is valid. */
  const readWithRetry = async (jobs: readonly JobRef[]): Promise<ReadonlyMap<string, Uint8Array>> => {
    try {
      return await readJobValues(etcd, { jobs }, signal);
    } catch (error) {
      if (!isRetryableEtcdWrite(error)) throw error;
      return clock.sleep(READ_RETRY_MS, signal).then(() => readWithRetry(jobs));
    }
  };

  const write = async (
    channel: WriteChannel,
    admission: Admission<Picked>,
    claimant: Claimant,
  ): Promise<LoadedClaim | null> => {
    const updates = admission.admitted.map(({ entry, count, queueId }) => {
      const slots = listSlots(entry.slots);
      return {
        entry,
        queueId,
        jobs: getEntryJobs(entry, slots.slice(0, count)),
        rest: toSlotRanges(slots.slice(count)),
      };
    });
    const jobs = updates.flatMap((update) => update.jobs);
    const claim = newClaim(deps, claimant, jobs);
    const reads = updates.map(({ entry }): Op => ({ kind: 'get', key: getStorageKey(entry) }));
    const counts = updates.flatMap(({ queueId, jobs: { length } }) => [
      { queueId, phase: 'queued' as const, by: -length },
      { queueId, phase: 'running' as const, by: length },
    ]);
    const result = await channel.write(
      joinWrites([claim.write, admission.guard, takeFromEntries(updates), { ops: reads, counts }]),
      { signal, retryUntilKnown: true },
    );
    queueCache.open.applyClaim(updates, result.ok ? result.revision : null);
    if (!result.ok) return null;
    // If the commit was detected without its response, the records must be read separately.
    const values =
      result.gets === undefined
        ? await readWithRetry(jobs)
        : new Map(result.gets.flatMap((kv) => (kv === null ? [] : [[kv.key, kv.value]])));
    return claim.onCommitted(result.revision, values);
  };

  return async (channel: WriteChannel, picked: readonly Picked[], claimant: Claimant): Promise<LoadedClaim | null> => {
    for (const { offer } of picked) offer.isBusy = true;
    try {
      const admission = await queueCache.limits.admit(picked).catch(() => null);
      // The queue is on hold until it has free capacity.
      if (admission?.admitted.length === 0) return null;
      const claimed = admission && (await write(channel, admission, claimant));
      if (claimed === null) await clock.sleep(backoff.next(), signal).catch(() => undefined);
      else backoff.reset();
      return claimed;
    } finally {
      for (const { offer } of picked) offer.isBusy = false;
      queueCache.changed();
    }
  };
};
