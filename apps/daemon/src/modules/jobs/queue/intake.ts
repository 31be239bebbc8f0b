/** How jobs come to a built-in worker: it claims what waits, or has new ones claimed by the transaction that writes them. */
import { isAppError } from '@quorate/core/errors/app-error';
import { isOwnClass } from '@quorate/core/jobs/job-class';
import { createLane, type Lane } from '../store/lane';
import { classOf } from '../store/queues-store';
import { registered } from '../store/worker-store';
import { type Claimed, createClaim, newClaim } from '../worker/claim';
import { HEAD_START_MS, type Picked, type PickWish, pickJobs } from '../worker/pick-jobs';
import type { Places } from '../worker/places';
import { createPump } from '../worker/pump';
import type { Life, WorkerDeps } from '../worker/worker-deps';
import type { Hand } from './enqueue';

/** Between tries while the database is full. */
const FULL_PAUSE_MS = 1_000;

type Inside = {
  readonly places: Places;
  readonly isOpen: () => boolean;
  /** The places that were taken for a claim are given back by then; null: nothing came of it. */
  readonly begin: (claimed: Claimed | null) => void;
};

export const createIntake = (
  deps: WorkerDeps,
  { options, worker, lost, signal }: Life,
  { places, isOpen, begin }: Inside,
) => {
  const { etcd, board, clock, random } = deps;
  const { replica, concurrency } = options;
  const { limits } = board;
  const claimant = { worker: worker.id, replica, compares: [registered(worker)] };
  const claim = createClaim({ etcd, board, clock, random, signal });
  let isLookSet = false;

  /** With what room there is of each that this worker may run. */
  const classesNow = (): PickWish['classes'] =>
    [...board.classes()].flatMap(([queueId, record]) => {
      if (!isOwnClass(classOf(record), replica)) return [];
      const here = (limits.rulesOf(queueId)?.replicaLimit ?? Number.POSITIVE_INFINITY) - places.usedBy(record.name);
      return [
        {
          queueId,
          queue: record.name,
          room: Math.min(here, limits.open(queueId)),
          isShared: record.replica === undefined,
        },
      ];
    });

  const pick = (classes: PickWish['classes'], max: number) => {
    const { workers } = board.crew();
    const turn = { at: Math.max(0, workers.indexOf(worker.id)), of: Math.max(1, workers.length) };
    return pickJobs([board.open, board.live], {
      classes,
      max,
      roomOfKind: places.roomOfKind,
      turn,
      nowMs: clock.monotonic(),
    });
  };

  const lookLater = (): void => {
    isLookSet = false;
    poke();
  };
  const next = (isLimited: boolean): readonly Picked[] | null => {
    if (!isOpen() || places.free() <= 0) return null;
    const classes = classesNow().filter(({ queueId }) => limits.isLimited(queueId) === isLimited);
    const { picked, isLater } = pick(classes, places.free());
    // Aborts with the worker, which needs no further look then.
    if (isLater && !isLookSet) void clock.sleep(HEAD_START_MS, signal).then(lookLater, () => undefined);
    isLookSet ||= isLater;
    return picked.length === 0 ? null : picked;
  };

  const send = async (lane: Lane, picked: readonly Picked[]): Promise<void> => {
    const take = (sign: number): void => {
      for (const { queue, entry, count } of picked) places.take({ queue, kind: entry.kind }, sign * count);
    };
    take(1);
    const claimed = await claim(lane, picked, claimant).catch(async (error: unknown) => {
      if (isAppError(error, 'NO_SPACE')) await clock.sleep(FULL_PAUSE_MS, signal).catch(() => undefined);
      else lost(error);
      return null;
    });
    take(-1);
    begin(claimed);
  };

  const lanesOf = (...names: string[]) => names.map((name) => createLane(etcd, `${replica}-${name}`));
  // What queues with a cluster-wide limit wait for holds up no other.
  const pumps = [
    createPump(lanesOf('c0', 'c2'), { next: () => next(false), send }),
    createPump(lanesOf('c1'), { next: () => next(true), send }),
  ];
  const poke = (): void => {
    for (const pump of pumps) pump.poke();
  };

  /** Only within the share of this worker, so that the jobs of one busy replica spread over all; and only when nothing waits that it would overtake. */
  const propose: Hand['propose'] = (wanted, jobs) => {
    const count = wanted.reduce((sum, one) => sum + one.count, 0);
    const share = Math.ceil(concurrency / Math.max(1, board.crew().workers.length)) - places.active();
    const guard = limits.plainGuard(wanted.map(({ queueId }) => queueId));
    if (!isOpen() || guard === null || count > Math.min(share, places.free())) return null;
    const classes = classesNow();
    const hasRoom = ({ queueId, record }: (typeof wanted)[number]): boolean =>
      count <= Math.min(places.roomOfKind(record.kind), classes.find((one) => one.queueId === queueId)?.room ?? 0);
    const waits = wanted.every(hasRoom) ? pick(classes, 1) : null;
    if (waits === null || waits.picked.length > 0 || !waits.isWhole) return null;
    const made = newClaim(deps, { ...claimant, compares: [...claimant.compares, ...guard.compares] }, jobs());
    const end = (claimed: Claimed | null): void => {
      for (const one of wanted) places.take(one.record, -one.count);
      begin(claimed);
    };
    for (const one of wanted) places.take(one.record, one.count);
    // When the claim may stand and nobody knows it, it must become that of a worker that is gone.
    return {
      write: made.write,
      stands: (revision, values) => end(made.stands(revision, values)),
      refused: () => end(null),
      unsure: lost,
    };
  };

  return { poke, propose };
};
