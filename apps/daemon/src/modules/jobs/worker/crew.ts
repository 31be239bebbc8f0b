/** Puts one worker together, and runs what it has claimed: from the claim to the handler, and from its end to the settler. */

import { pageOf } from '@quorate/core/jobs/job-id';
import { startExternalTending } from '../external-workers/external-tend';
import type { Hand } from '../queue/enqueue';
import { createIntake } from '../queue/intake';
import type { Ending } from '../store/end-store';
import { createLane, type Lane } from '../store/lane';
import { fenceOf } from '../store/worker-store';
import type { Claimed } from './claim';
import { readySinceMs } from './job-notes';
import { createPlaces } from './places';
import { createReporter } from './report';
import { runAttempt, STOP } from './run-attempt';
import { createSettler, type Holding } from './settle';
import { createStopper, type Stopper } from './stopper';
import { startTending } from './tend';
import type { Life, WorkerDeps } from './worker-deps';

export type WorkerCrew = ReturnType<typeof assembleCrew>;

/** Everything begins at once, and ends with the signal. */
export const assembleCrew = (deps: WorkerDeps, life: Life) => {
  const { etcd, clock, logger, random, buckets, kinds, notes, board } = deps;
  const { options, worker, lost, signal } = life;
  const lane = (name: string): Lane => createLane(etcd, `${options.replica}-${name}`);
  const places = createPlaces(options.concurrency, kinds);
  const running = new Map<string, Stopper>();
  const runDeps = {
    reporter: createReporter({ etcd, lane: lane('l0'), worker, buckets, clock, logger }, signal),
    vault: deps.vault,
  };
  /** Null: it does not stop. */
  let whenIdle: (() => void) | null = null;

  const changed = (): void => {
    notes.running(signal.aborted ? 0 : running.size);
    if (places.held() === 0) whenIdle?.();
    intake.poke();
  };
  const settled = (endings: readonly Ending[]): void => {
    for (const { job } of endings) if (job.record !== null) places.written(job.record);
    deps.dependents.over(endings.map(({ job }) => job.id));
    changed();
  };
  const settler = createSettler({
    etcd,
    lane: lane('s0'),
    worker,
    buckets,
    clock,
    random,
    signal,
    lost,
    settled,
    notes,
    limits: board.limits,
    poke: deps.writer.poke,
  });

  const run = (
    holding: Holding,
    job: Claimed['jobs'][number],
    at: { readonly fence: string; readonly nowMs: number },
  ): void => {
    const { id, record, attempt } = job;
    if (record === null) {
      settler.add(holding, { job, end: { kind: 'handed-back' }, endedAtMs: at.nowMs });
      return;
    }
    const stopper = createStopper();
    const sinceMs = readySinceMs(record);
    places.take(record, 1);
    running.set(id, stopper);
    if (sinceMs !== null) notes.pickedUp(Math.max(0, at.nowMs - sinceMs));
    if (board.wishes().has(id)) stopper.abort(STOP.cancelled);
    if (whenIdle !== null) stopper.abort(STOP.stopping);
    // It never rejects.
    void runAttempt(kinds.get(record.kind), { id, record, number: attempt, fence: at.fence, stopper }, runDeps).then(
      (end) => {
        running.delete(id);
        places.ended();
        if (end !== null && !signal.aborted) settler.add(holding, { job, end, endedAtMs: clock.now() });
        intake.poke();
      },
    );
  };
  const begin = (claimed: Claimed | null): void => {
    // Lost meanwhile: whoever recovers what this worker held finds the claim.
    if (claimed !== null && !signal.aborted) {
      const holding = { claim: claimed.claim, endings: [], isBusy: false };
      const at = { fence: fenceOf(claimed.claim), nowMs: clock.now() };
      const damaged = claimed.jobs.filter(({ record }) => record === null).map(({ id }) => id);
      if (damaged.length > 0)
        logger.warn(
          { pages: [...new Set(damaged.map(pageOf))], jobs: damaged },
          'quarantining jobs whose records are unreadable',
        );
      for (const job of claimed.jobs) run(holding, job, at);
    }
    changed();
  };
  const intake = createIntake(deps, life, { places, begin, isOpen: () => whenIdle === null && !signal.aborted });

  const unlisten = board.listen(() => {
    for (const id of board.wishes().keys()) running.get(id)?.abort(STOP.cancelled);
    intake.poke();
  });
  signal.addEventListener('abort', unlisten, { once: true });
  signal.addEventListener('abort', changed, { once: true });
  intake.poke();

  /** Tells all handlers why they are to end. */
  const end = (reason: Error): void => {
    for (const stopper of running.values()) stopper.abort(reason);
  };
  return {
    hand: { propose: intake.propose, ends: settler.take } satisfies Hand,
    loops: [...startTending(deps, life), startExternalTending(deps, life)],
    /** Jobs that run, or whose ends are not written yet. */
    held: (): number => running.size + places.held() - places.active(),
    end,
    /** Claims nothing more, and tells the handlers; resolves when all ends are written, also of what was being claimed. */
    handBack: (): Promise<void> =>
      new Promise((resolve) => {
        whenIdle = resolve;
        end(STOP.stopping);
        changed();
      }),
  };
};
