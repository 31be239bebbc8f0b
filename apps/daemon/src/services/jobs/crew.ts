/** Puts one worker together: what claims, what runs, what writes how it ended, and what it does for others. Decides nothing itself. */
import { isOwnClass } from '@quorate/core/jobs/job-class';
import { mayPass } from '../../etcd/errors';
import { createLane, type Lane } from '../../store/jobs-lane';
import { classOf, type KnownQueue } from '../../store/jobs-queues-store';
import type { Registration } from '../../store/jobs-worker-store';
import { keys } from '../../store/keys';
import { createBerths } from './berths';
import { createCancels } from './cancels';
import { createClaimer } from './claim';
import { createClaimAtOnce } from './claim-at-once';
import { startExternalTending } from './external-tend';
import { followWishes } from './follow-wishes';
import { readySinceMs } from './job-notes';
import { createKindRoom, roomOfKinds } from './kind-room';
import { createLimits } from './limits';
import { createPutAway } from './put-away';
import { createReporter } from './report';
import { type RunningJob, runAttempt, STOP } from './run-attempt';
import { createRunning } from './running';
import { createSettler } from './settle';
import { createOwnShards } from './shards';
import { startTending } from './tend';
import { createTurns } from './turns';
import { createForOthers } from './wants-for-others';
import { createOwnWants } from './wants-own';
import type { MayHaveMissed, WorkerDeps, WorkerOptions } from './worker-deps';

const SETTLE_LANES = 4;

export type WorkerCrew = ReturnType<typeof assembleCrew>;

type Life = {
  readonly options: WorkerOptions;
  readonly worker: Registration;
  readonly lost: (error: unknown) => void;
  readonly mayHaveMissed: MayHaveMissed;
};

/** Everything begins at once, and ends with the signal. */
export const assembleCrew = (deps: WorkerDeps, { options, worker, lost, mayHaveMissed }: Life, signal: AbortSignal) => {
  const { etcd, clock, logger, random, buckets, kinds, notes } = deps;
  const { replica, concurrency } = options;
  const lane = (name: string): Lane => createLane(etcd, `${replica}-${name}`);
  const running = createRunning(options.onRunning ?? (() => undefined));
  const withLane = createTurns(lane('t0'));
  const own = createOwnShards({ etcd, worker, logger, changed: () => poke() }, signal);
  const putAway = createPutAway({ etcd, buckets, clock, logger, withLane, over: deps.dependents.over }, signal);
  const cancels = createCancels({ view: own.view, stopRunning: (id) => running.stop(id, STOP.cancelled), cancelQueued: putAway.cancel, keyOf: keys.jobs.live });
  const lookAnew = (): Promise<void> => own.turn(signal).catch((error: unknown) => (mayPass(error) ? undefined : lost(error)));
  let queues: ReadonlyMap<string, KnownQueue> = new Map();
  const limits = createLimits({ etcd, clock, signal, self: worker.id, crew: () => own.crew().workers, poke: () => poke() });

  const leave = (job: RunningJob): void => {
    running.leave(job);
    berths.leave(job);
  };
  const settled = (jobs: readonly RunningJob[]): void => {
    for (const job of jobs) leave(job);
    deps.dependents.over(jobs.map(({ id }) => id));
    poke();
  };
  const reporter = createReporter({ etcd, lane: lane('l0'), worker, buckets, clock, logger }, signal);
  const settleLanes = Array.from({ length: SETTLE_LANES }, (_, at) => lane(`s${at}`));
  const settler = createSettler({ lanes: settleLanes, worker, replica, buckets, clock, random, signal, lost, settled, freed: limits.freed, notes });
  const run = (job: RunningJob): void => {
    const sinceMs = readySinceMs(job.record);
    if (sinceMs !== null) notes.pickedUp(Math.max(0, clock.now() - sinceMs));
    // It never rejects.
    void runAttempt(kinds.get(job.record.kind), job, { reporter, vault: deps.vault }).then((end) => {
      if (end === null || signal.aborted) return leave(job);
      settler.add(job, end);
    });
  };
  const berths = createBerths({ concurrency, limitOf: (kind) => kinds.get(kind)?.concurrency ?? null, begin: run });
  const begin = (jobs: readonly RunningJob[]): void => {
    for (const job of jobs) {
      running.enter(job);
      if (cancels.has(job.id)) job.stopper.abort(STOP.cancelled);
      berths.enter(job);
    }
  };
  const room = (queueId: string): number => {
    const queue = limits.rulesOf(queueId);
    const known = queues.get(queueId);
    // Not heard of yet, or of a class that is not for us: whoever may run it wants it from us.
    if (queue === null || known === undefined || !isOwnClass(classOf(known), replica)) return 0;
    const own = queue.replicaLimit === null ? concurrency : queue.replicaLimit - running.countOf(queue.name);
    return Math.min(own, limits.open(queueId));
  };
  const free = (): number => concurrency - running.count() - atOnce.underWay();
  let seq = 0;
  const nextSeq = (): number => {
    seq += 1;
    return seq;
  };
  const kindRoom = createKindRoom(kinds);
  const fits = (underWay: Iterable<string>) => kindRoom(running.countOfKind, underWay);
  const claimer = createClaimer({
    ...{ nextSeq, lanes: [lane('c0'), lane('c2')], limitedLane: lane('c1'), limits, fits, random, worker, replica, clock, signal },
    ...{ views: own.views, room, begin, lost },
    ...{ free, isCancelled: cancels.has },
    setAside: putAway.setAside,
    cancel: putAway.cancelPicked,
    refused: lookAnew,
  });
  const mayRun = (kind: string): boolean => kinds.get(kind)?.concurrency === null;
  const atOnce = createClaimAtOnce({
    ...{ nextSeq, limits, random, worker, replica, clock, signal, views: own.views, room, mayRun, begin, lost },
    // Its share of what it can run: beyond that the others help, and new jobs go to all shards.
    free: () => free() - claimer.underWay() - concurrency + Math.ceil(concurrency / Math.max(1, own.crew().workers.length)),
  });
  const forOthers = createForOthers(deps, { worker, lane, signal, lost, lookAnew, own, cancels, putAway, limits, queues: () => queues });
  const wants = createOwnWants({
    ...{ etcd, lane: lane('w1'), worker, replica, clock, logger, random, feed: deps.feed, free, room, begin, signal },
    kindRoom: () => roomOfKinds(kinds, running.countOfKind),
  });
  const poke = (): void => {
    cancels.sweep();
    claimer.poke();
    forOthers.poke();
    wants.poke();
  };
  const heardQueues = (now: ReadonlyMap<string, KnownQueue>): void => {
    queues = now;
    limits.heard(now);
    wants.heard(now);
    poke();
  };
  followWishes(deps, { queues: heardQueues, cancel: cancels.heard, freed: limits.heardFreed }, signal);
  const tending = startTending({ etcd, self: worker.id, mayHaveMissed, dependents: deps.dependents, clock, logger, withLane }, own, signal);
  const loops = [...tending, startExternalTending(deps, { lane: lane('x9'), own, cancels, mayHaveMissed, signal })];
  return { claimer, atOnce, forOthers, wants, settler, loops, held: running.count, idle: running.idle, end: running.end };
};
