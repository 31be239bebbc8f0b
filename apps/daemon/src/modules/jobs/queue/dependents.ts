/**
 * Jobs that come after others. Whoever ends a job tells it here; the jobs that wait for it are looked at, and each is released, goes on waiting, or is
 * given up, by one transaction that compares its record as it was read: so it is released once, whoever looks at it and how often.
 *
 * To know which ends matter, every replica follows who waits for whom, by count. What falls between (a process that dies after an end and before it
 * tells, a watch that begins anew) is found by the sweep.
 */

import type { Clock } from '@quorate/kit/clock';
import { isLearnerRefusal } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import type { Buckets } from '../store/buckets';
import {
  type DependencyState,
  dropEdge,
  followEdges,
  giveUpWaiting,
  meetDependencies,
  readDependents,
  readEdges,
  readStates,
  readWaiting,
} from '../store/dependents-store';
import { LANE_OPS_MAX, type Lane, type LaneWrite } from '../store/lane';
import { joinWrites, type OwnHome } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';

export type Dependents = {
  readonly isAnyWaiting: () => boolean;
  /** These jobs may be over. Costs nothing for those that nobody waits for. */
  readonly over: (ids: readonly string[]) => void;
  /** These jobs wait for others, whose end may have been before anybody knew of them. */
  readonly look: (ids: readonly string[]) => void;
  /** The same for one that a person has ended or removed; resolves when all is done that follows. Rejects with what etcd refuses with. */
  readonly settle: (dependency: string, signal: AbortSignal) => Promise<void>;
  /** Looks at some of all that wait. */
  readonly sweep: (signal: AbortSignal) => Promise<void>;
};

type DependentsDeps = {
  readonly etcd: JobsEtcd;
  readonly buckets: Buckets;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
  readonly home: () => OwnHome;
  readonly withLane: <T>(work: (lane: Lane) => Promise<T>) => Promise<T>;
};

/** Jobs that are looked at together. */
const TOGETHER = 32;
const SWEEP_EDGES = 500;
const AGAIN_AFTER_MS = 200;
/** Jobs that ended here and are remembered, in case that somebody waits for them. */
const RECENT = 4_000;
/** Tries to decide about one that changes under our hands. */
const TRIES = 5;

/** Follows until the signal aborts. */
export const createDependents = (deps: DependentsDeps, signal: AbortSignal): Dependents => {
  const { etcd, logger } = deps;
  const waitedFor = new Map<string, number>();
  const ended = new Set<string>();
  const recent = createRecent();
  const todo = new Set<string>();
  let isWorking = false;
  let sweptTo: string | null = null;

  const count = ({ dependency, by }: { dependency: string; by: number }): void => {
    const now = (waitedFor.get(dependency) ?? 0) + by;
    if (now > 0) waitedFor.set(dependency, now);
    else waitedFor.delete(dependency);
    // It ended here before we heard that somebody waits for it.
    if (by > 0 && recent.has(dependency)) ended.add(dependency);
  };
  const follow = async (): Promise<void> => {
    const read = new Map<string, number>();
    let after: string | null = null;
    let revision: bigint | undefined;
    do {
      const page: Awaited<ReturnType<typeof readEdges>> = await readEdges(
        etcd,
        { after, ...(revision === undefined ? {} : { revision }) },
        signal,
      );
      for (const { dependency } of page.edges) read.set(dependency, (read.get(dependency) ?? 0) + 1);
      after = page.next;
      revision = page.revision;
    } while (after !== null);
    waitedFor.clear();
    for (const [dependency, by] of read) count({ dependency, by });
    for await (const changes of followEdges(etcd, (revision ?? 0n) + 1n, signal)) {
      for (const change of changes) count(change);
      start();
    }
  };

  const work = async (): Promise<void> => {
    while (ended.size + todo.size > 0 && !signal.aborted) {
      const dependencies = [...ended].slice(0, TOGETHER);
      for (const id of dependencies) ended.delete(id);
      for (const waiting of await Promise.all(dependencies.map((id) => readDependents(etcd, id, signal))))
        for (const id of waiting) todo.add(id);
      const ids = [...todo].slice(0, TOGETHER);
      for (const id of ids) todo.delete(id);
      const { givenUp, left } = await decide(deps, ids, signal);
      for (const id of givenUp) ended.add(id);
      for (const id of left) todo.add(id);
    }
  };
  const start = (): void => {
    if (isWorking || signal.aborted || ended.size + todo.size === 0) return;
    isWorking = true;
    void work()
      .catch((error: unknown) => {
        // The sweep comes by again.
        if (!signal.aborted) logger.warn({ err: error }, 'failed to process dependent jobs; retrying');
      })
      .finally(() => {
        isWorking = false;
        // What came between the last look and now.
        start();
      });
  };

  void again(follow, deps, signal);
  return {
    isAnyWaiting: () => waitedFor.size > 0,
    over: (ids) => {
      for (const id of ids) {
        recent.add(id);
        if (waitedFor.has(id)) ended.add(id);
      }
      start();
    },
    look: (ids) => {
      for (const id of ids) todo.add(id);
      start();
    },
    settle: async (dependency, until) => {
      for (let more = [dependency]; more.length > 0; ) {
        const waiting = (await Promise.all(more.map((id) => readDependents(etcd, id, until)))).flat();
        more = [];
        for (let at = 0; at < waiting.length; at += TOGETHER)
          more.push(...(await decide(deps, waiting.slice(at, at + TOGETHER), until)).givenUp);
      }
    },
    sweep: async (until) => {
      const { edges, next } = await readEdges(etcd, { after: sweptTo, limit: SWEEP_EDGES }, until);
      sweptTo = next;
      const states = await readStates(etcd, [...new Set(edges.map(({ dependency }) => dependency))], until);
      const over = edges.filter(({ dependency }) => states.get(dependency) !== 'open');
      for (const { dependency } of over) ended.add(dependency);
      for (const edge of over)
        if ((await readWaiting(etcd, edge.id, until)) === null)
          await deps.withLane((lane) => lane.write(dropEdge(edge), { signal: until, untilSure: false }));
      start();
    },
  };
};

/** Remembers the last few thousand: longer than a watch is behind. */
const createRecent = () => {
  let now = new Set<string>();
  let before = new Set<string>();
  return {
    has: (id: string): boolean => now.has(id) || before.has(id),
    add: (id: string): void => {
      if (now.size >= RECENT / 2) {
        before = now;
        now = new Set();
      }
      now.add(id);
    },
  };
};

const again = async (
  follow: () => Promise<void>,
  { clock, logger }: DependentsDeps,
  signal: AbortSignal,
): Promise<void> => {
  while (!signal.aborted) {
    await follow().catch((error: unknown) => {
      if (!signal.aborted && !isLearnerRefusal(error))
        logger.warn({ err: error }, 'the watch on the job queue failed; restarting the watch');
    });
    await clock.sleep(AGAIN_AFTER_MS, signal).catch(() => undefined);
  }
};

type Decision = { readonly id: string; readonly write: LaneWrite; readonly isGivenUp: boolean };

type Decided = {
  /** These will never run. */ readonly givenUp: readonly string[] /** These changed again and again. */;
  readonly left: readonly string[];
};

/** Looks at these jobs and does what is to be done. */
const decide = async (deps: DependentsDeps, ids: readonly string[], signal: AbortSignal): Promise<Decided> => {
  const givenUp: string[] = [];
  let left: readonly string[] = [...new Set(ids)];
  for (let tries = 0; tries < TRIES && left.length > 0; tries += 1) {
    const decisions = (await Promise.all(left.map((id) => decisionOf(deps, id, signal)))).filter(
      (one): one is Decision => one !== null,
    );
    const failed: string[] = [];
    // After a conflict each goes alone, so that one that changes holds up no other.
    for (const part of tries === 0 ? partsOf(decisions) : decisions.map((one) => [one])) {
      const write = joinWrites(part.map((one) => one.write));
      const { ok } = await deps.withLane((lane) => lane.write(write, { signal, untilSure: false }));
      for (const { id, isGivenUp } of part) {
        if (!ok) failed.push(id);
        else if (isGivenUp) givenUp.push(id);
      }
    }
    left = failed;
  }
  return { givenUp, left };
};

/** Null: it does not wait, or nothing has happened to what it waits for. */
const decisionOf = async (
  { etcd, buckets, clock, home }: DependentsDeps,
  id: string,
  signal: AbortSignal,
): Promise<Decision | null> => {
  const waiting = await readWaiting(etcd, id, signal);
  if (waiting === null) return null;
  const states = await readStates(etcd, waiting.awaits, signal);
  const nowMs = clock.now();
  const failed = waiting.awaits.find((dependency) => hasFailed(states.get(dependency)));
  if (failed !== undefined) {
    const error = { code: 'DEPENDENCY_FAILED', message: failedWords(failed, states.get(failed)) };
    return {
      id,
      isGivenUp: true,
      write: giveUpWaiting(waiting, { error, nowMs, bucket: await buckets('cancelled', nowMs, signal) }),
    };
  }
  const met = waiting.awaits.filter((dependency) => states.get(dependency) === 'succeeded');
  return met.length === 0
    ? null
    : { id, isGivenUp: false, write: meetDependencies(waiting, met, { nowMs, home: home() }) };
};

const hasFailed = (state: DependencyState | undefined): boolean =>
  state === 'failed' || state === 'cancelled' || state === 'gone';

/** Why a job that comes after this one cannot run. */
export const failedWords = (id: string, state: DependencyState | undefined): string => {
  if (state === 'failed') return `this job depends on job ${id}, which failed`;
  return state === 'cancelled'
    ? `this job depends on job ${id}, which was canceled`
    : `this job depends on job ${id}, which no longer exists`;
};

/** As many as fit into one transaction. */
const partsOf = (decisions: readonly Decision[]): readonly (readonly Decision[])[] => {
  const parts: Decision[][] = [];
  let ops = LANE_OPS_MAX;
  for (const decision of decisions) {
    // Each may count in a queue of its own, for each of two phases.
    ops += decision.write.ops.length + 2;
    if (ops > LANE_OPS_MAX) {
      parts.push([]);
      ops = decision.write.ops.length + 2;
    }
    parts.at(-1)?.push(decision);
  }
  return parts;
};
