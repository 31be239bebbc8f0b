/** What every worker does beside its jobs: gives back the jobs of workers that are gone. The first of them does what the cluster does once. */
import { jobCan } from '@quorate/core/jobs/phase';
import { chooseByWeight } from '@quorate/core/jobs/rendezvous';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { keys } from '../../../platform/store/keys';
import { readingNear } from '../../../platform/store/near-reads';
import { isExternalId } from '../external-workers/external-registry';
import { cancelResting } from '../store/changes-store';
import { createLane, type Lane, type LaneWrite } from '../store/lane';
import { findJob } from '../store/read-store';
import { drop, joinWrites, unchanged } from '../store/records';
import { followDue, readLostClaims, recoverClaim, releaseDue, sweepPages } from '../store/tend-store';
import { readClaims } from '../store/worker-store';
import { createTurns } from './turns';
import type { Life, WorkerDeps } from './worker-deps';

/** `withLane` runs with the lane to itself. */
type TendDeps = WorkerDeps &
  Life & { readonly withLane: <T>(work: (lane: Lane) => Promise<T>) => Promise<T>; readonly isFirst: () => boolean };

/** Watches say when to look; this is for what they could miss. */
const LOOK_EVERY_MS = 5_000;
/** While there are claims of a lost worker. */
const RECOVERY_EVERY_MS = 1_000;
/** While there are wishes to cancel. */
const WISHES_EVERY_MS = 200;
const DUE_RETRY = { baseMs: 200, maxMs: 30_000 };
const SWEEP_EVERY_MS = 3_600_000;
/** So long the ends of a page are kept: a younger one is not worth a look. */
const PAGE_AGE_MS = 7 * 24 * 3_600_000;

/** Starts the loops; they end with the life. */
export const startTending = (parts: WorkerDeps, life: Life): readonly Loop[] => {
  const { etcd, clock, logger, board, calm = () => null } = parts;
  const { signal, worker, options } = life;
  const isFirst = (): boolean => board.crew().workers[0] === worker.id;
  const deps = { ...parts, ...life, isFirst, withLane: createTurns(createLane(etcd, `${options.replica}-t0`)) };
  const write = (change: LaneWrite) => deps.withLane((lane) => lane.write(change, { signal, untilSure: false }));
  const common = { signal, logger, clock };
  const recovery = createRecovery(deps);
  const due = createDue(deps);
  const asFirst = (name: string, everyMs: number | (() => number), run: () => Promise<void>): Loop =>
    runLoop({ ...common, name, everyMs, run: () => (isFirst() ? run() : undefined) });
  const recovering = runLoop({
    ...common,
    name: 'job recovery',
    everyMs: () => (recovery.isUnderWay() ? RECOVERY_EVERY_MS : LOOK_EVERY_MS),
    calm: () => (recovery.isUnderWay() ? null : calm()),
    run: recovery.turn,
  });
  const releasing = runLoop({
    ...common,
    name: 'due jobs',
    everyMs: due.restMs,
    calm: () => (due.isAnyWaiting() ? null : calm()),
    jitter: 0,
    run: due.turn,
    wake: due.earlier(signal),
    backoff: DUE_RETRY,
  });
  const wishing = asFirst(
    'job cancellations',
    () => (board.wishes().size > 0 ? WISHES_EVERY_MS : SWEEP_EVERY_MS),
    () => carryOutWishes(deps, write),
  );
  const sweeping = asFirst('job storage cleanup', SWEEP_EVERY_MS, () =>
    sweepPages(etcd, { beforeMs: clock.now() - PAGE_AGE_MS, write }, signal),
  );
  let crew = board.crew();
  let wasFirst = isFirst();
  let wishes = 0;
  const unlisten = board.listen(() => {
    const now = board.crew();
    const isGone = (id: string): boolean =>
      !now.external.has(id) && !now.workers.includes(id) && !now.older.includes(id);
    if (now !== crew && [...crew.workers, ...crew.older, ...crew.external.keys()].some(isGone)) recovering.wake();
    if (isFirst() && !wasFirst) for (const loop of [releasing, wishing, sweeping]) loop.wake();
    if (board.wishes().size > wishes) wishing.wake();
    crew = now;
    wasFirst = isFirst();
    wishes = board.wishes().size;
  });
  signal.addEventListener('abort', unlisten, { once: true });
  const following = runLoop({
    ...common,
    name: 'job dependencies',
    everyMs: LOOK_EVERY_MS,
    calm: () => (parts.dependents.isAnyWaiting() ? null : calm()),
    run: () => isFirst() && parts.dependents.sweep(signal),
  });
  return [recovering, releasing, wishing, sweeping, following];
};

/** A job that runs is told by its worker. One that has come to rest is cancelled there, and the wish for one that is over goes. */
const carryOutWishes = async (
  { etcd, board, buckets, clock, dependents, signal }: TendDeps,
  write: (change: LaneWrite) => Promise<unknown>,
): Promise<void> => {
  if (board.wishes().size === 0) return;
  const running = new Set((await readClaims(etcd, {}, signal)).claims.flatMap(({ jobs }) => jobs.map(({ id }) => id)));
  for (const [id, modRevision] of [...board.wishes()].filter(([wished]) => !running.has(wished))) {
    const job = await findJob(etcd, id, signal);
    const nowMs = clock.now();
    const key = keys.jobs.cancel(id);
    if (job?.phase === 'running') continue;
    const isAlive = job !== null && jobCan.cancel.some((phase) => phase === job.phase);
    const step = isAlive
      ? cancelResting(job, { nowMs, bucket: await buckets('cancelled', nowMs, signal) })
      : { ops: [drop(key)] };
    await write(joinWrites([{ compares: [unchanged({ key, modRevision })] }, step]));
    dependents.over([id]);
  }
};

/** Since the cluster is back: what was lost until then is not the fault of jobs. */
const AWAY_MS = 60_000;
/** Turns in which a lost worker's claims are left to the worker that has the right to them. */
const PATIENCE = 3;

type Recovery = {
  /** Idempotent. Of several workers that find the same claims one begins, the others help out when it does not. */
  readonly turn: (signal: AbortSignal) => Promise<void>;
  readonly isUnderWay: () => boolean;
};

const createRecovery = ({
  etcd,
  worker,
  mayHaveMissed,
  clock,
  logger,
  withLane,
  buckets,
  random,
}: TendDeps): Recovery => {
  let seen = new Map<string, number>();
  const turn = async (signal: AbortSignal): Promise<void> => {
    const { lost, workers } = await readLostClaims(etcd, signal);
    seen = new Map(lost.map(({ key }) => [key, (seen.get(key) ?? 0) + 1]));
    for (const claim of lost) {
      if (chooseByWeight(claim.worker, workers) !== worker.id && (seen.get(claim.key) ?? 0) <= PATIENCE) continue;
      // Those outside are well most of the time, and could not reach anybody.
      const wasClusterAway = isExternalId(claim.worker) && mayHaveMissed(claim.createRevision, AWAY_MS);
      const recovered = await withLane((lane) =>
        recoverClaim({ etcd, lane, buckets, random, signal }, claim, { nowMs: clock.now(), wasClusterAway }),
      );
      if (recovered > 0)
        logger.info({ worker: claim.worker, jobs: recovered }, 'released the jobs of a worker whose lease expired');
    }
  };
  return { turn, isUnderWay: () => seen.size > 0 };
};

/** Jobs whose time has come, unless this is not the worker to release them. They are looked for when the first is due, and when an earlier one is written. */
const createDue = ({ etcd, clock, withLane, home, isFirst }: TendDeps) => {
  const near = readingNear(etcd);
  let nextAtMs: number | null = null;
  return {
    isAnyWaiting: (): boolean => nextAtMs !== null,
    restMs: (): number => Math.min(LOOK_EVERY_MS, Math.max(0, (nextAtMs ?? Number.POSITIVE_INFINITY) - clock.now())),
    turn: async (signal: AbortSignal): Promise<void> => {
      nextAtMs = null;
      if (!isFirst()) return;
      do
        nextAtMs = await withLane((lane) =>
          releaseDue({ etcd: near, lane }, { nowMs: clock.now(), home: home(), signal }),
        );
      while (nextAtMs !== null && nextAtMs <= clock.now() && !signal.aborted);
    },
    earlier: async function* (signal: AbortSignal): AsyncGenerator<void> {
      while (!signal.aborted) {
        try {
          for await (const atMs of followDue(etcd, signal))
            if (isFirst() && atMs < (nextAtMs ?? Number.POSITIVE_INFINITY)) yield;
        } catch {
          // What was written while nobody followed is found by looking.
          yield;
        }
        await clock.sleep(DUE_RETRY.baseMs, signal).catch(() => undefined);
      }
    },
  };
};
