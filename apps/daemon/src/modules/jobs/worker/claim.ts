/** One claim, for any worker: takes what was picked out of its entries, names it in a record of the worker, and reads it, all in one transaction. */
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import { listSlots, runsOf } from '@quorate/core/jobs/slots';
import type { Compare, Op } from '@quorate/etcd/api';
import { isRetryableEtcdWrite } from '@quorate/etcd/errors';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import type { Admission } from '../queue/limits';
import type { Lane } from '../store/lane';
import { heldOf, takeFrom } from '../store/open-store';
import { createLoader, homeKeyOf, type Loaded } from '../store/pages';
import { joinWrites } from '../store/records';
import { absent, type FoundClaim, type Held, type JobsEtcd, putClaim, readHomes } from '../store/worker-store';
import type { Board } from './board';
import type { Picked } from './pick-jobs';

/** Pauses after a claim that others were faster with, milliseconds: the news of it arrives, and they do not meet again. */
const CONFLICT = { baseMs: 2, maxMs: 32, jitter: 0.9 } as const;
const READ_AGAIN_MS = 200;

/** `compares`: it is registered. */
export type Claimant = { readonly worker: string; readonly replica: string; readonly compares: readonly Compare[] };
export type Claimed = { readonly claim: FoundClaim; readonly jobs: readonly (Held & Loaded)[] };
type ClaimDeps = {
  readonly etcd: JobsEtcd;
  readonly board: Board;
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
};

/** A claim as it will be written. Its number is drawn, because any replica may claim for a worker from outside. */
export const newClaim = (
  { board, clock, random }: Pick<ClaimDeps, 'board' | 'clock' | 'random'>,
  { worker, replica, compares }: Claimant,
  jobs: readonly Held[],
) => {
  const key = keys.jobs.claim(worker, Math.floor(random() * 36 ** 9), jobs[0]?.home === 'live');
  const { offset, unchanged } = board.fenceOffset();
  const named = { key, worker, replica, claimedAtMs: clock.now(), fenceOffset: offset, jobs };
  return {
    write: { compares: [...compares, absent(key), unchanged], ops: [putClaim(named, jobs)] },
    /** It was written at this revision. `values`: what holds its jobs, by key. */
    stands: (revision: bigint, values: ReadonlyMap<string, Uint8Array>): Claimed =>
      claimedOf({ ...named, modRevision: revision, createRevision: revision }, values),
  };
};

/** What the ids of all workers begin with that may run jobs of these classes: claims of others do not stand in the way. */
const rivalsFor = (classes: readonly (Pick<QueueRecord, 'kind' | 'replica'> | undefined)[]): string => {
  const [one = '', other] = new Set(
    classes.map((record) =>
      record?.kind !== undefined ? 'x-' : record?.replica === undefined ? '' : `${record.replica}-`,
    ),
  );
  return other === undefined ? one : '';
};

/** A claim with the records of its jobs. */
export const claimedOf = (claim: FoundClaim, values: ReadonlyMap<string, Uint8Array>): Claimed => {
  const load = createLoader(values);
  const jobs = claim.jobs.map((job) => {
    const { record, sizeBytes, rest } = load(job);
    return { id: job.id, home: job.home, attempt: job.attempt, record, sizeBytes, rest };
  });
  return { claim, jobs };
};

/**
 * The claim resolves to null when nothing came of it: others were faster, rules have changed, or there is no place. It goes on until it is known whether it
 * was written; when it throws anything but NO_SPACE, it may have been.
 */
export const createClaim = (deps: ClaimDeps) => {
  const { etcd, board, clock, signal } = deps;
  const backoff = createBackoff({ ...CONFLICT, random: deps.random });

  /** What was claimed must be begun: nobody else will, while the lease of its worker holds. */
  const readAgain = async (jobs: readonly Held[]): Promise<ReadonlyMap<string, Uint8Array>> => {
    try {
      return await readHomes(etcd, { jobs }, signal);
    } catch (error) {
      if (!isRetryableEtcdWrite(error)) throw error;
      return clock.sleep(READ_AGAIN_MS, signal).then(() => readAgain(jobs));
    }
  };

  const write = async (lane: Lane, admission: Admission<Picked>, claimant: Claimant): Promise<Claimed | null> => {
    const takings = admission.admitted.map(({ entry, count, queueId }) => {
      const slots = listSlots(entry.slots);
      return { entry, queueId, jobs: heldOf(entry, slots.slice(0, count)), rest: runsOf(slots.slice(count)) };
    });
    const jobs = takings.flatMap((taking) => taking.jobs);
    const claim = newClaim(deps, claimant, jobs);
    const rivals = rivalsFor(takings.map(({ queueId }) => board.classes().get(queueId)));
    const reads = takings.map(({ entry }): Op => ({ kind: 'get', key: homeKeyOf(entry) }));
    const counts = takings.flatMap(({ queueId, jobs: { length } }) => [
      { queueId, phase: 'queued' as const, by: -length },
      { queueId, phase: 'running' as const, by: length },
    ]);
    const result = await lane.write(
      joinWrites([claim.write, admission.guard, takeFrom(takings, rivals), { ops: reads, counts }]),
      { signal, untilSure: true },
    );
    (jobs[0]?.home === 'live' ? board.live : board.open).took(takings, result.ok ? result.revision : null);
    if (!result.ok) return null;
    // It may be known that it was written without its answer.
    const values =
      result.gets === undefined
        ? await readAgain(jobs)
        : new Map(result.gets.flatMap((kv) => (kv === null ? [] : [[kv.key, kv.value]])));
    return claim.stands(result.revision, values);
  };

  return async (lane: Lane, picked: readonly Picked[], claimant: Claimant): Promise<Claimed | null> => {
    for (const { offer } of picked) offer.isBusy = true;
    try {
      const admission = await board.limits.admit(picked).catch(() => null);
      // Its queue is held until a place is free.
      if (admission?.admitted.length === 0) return null;
      const claimed = admission && (await write(lane, admission, claimant));
      if (claimed === null) await clock.sleep(backoff.next(), signal).catch(() => undefined);
      else backoff.reset();
      return claimed;
    } finally {
      for (const { offer } of picked) offer.isBusy = false;
      board.changed();
    }
  };
};
