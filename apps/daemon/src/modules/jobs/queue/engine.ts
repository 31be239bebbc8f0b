/** The engine of the job queue on this replica: one writer, and one worker after the other for as long as it is to work. */

import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import { type FenceOffset, NO_FENCE_OFFSET } from '../fencing/store';
import type { AnyJobKind } from '../job-kind';
import { createBuckets } from '../store/buckets';
import { createLane } from '../store/lane';
import { ensureQueue } from '../store/queues-store';
import type { OwnHome } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';
import { type Board, createBoard } from '../worker/board';
import { type JobNotes, NO_NOTES } from '../worker/job-notes';
import { createTurns } from '../worker/turns';
import { liveAsWorker, type WorkPass } from '../worker/worker';
import type { WorkerDeps } from '../worker/worker-deps';
import { createDependents, type Dependents } from './dependents';
import { createWriter, type Enqueuer } from './enqueue';
import { openVault, type PayloadVault } from './payload-vault';

export type EngineOptions = {
  readonly replica: string;
  readonly concurrency: number;
  /** Life of the worker's lease, whole seconds. */
  readonly ttlSeconds: number;
  readonly kinds: readonly AnyJobKind[];
  /** What `command.run` may run here, for people to see. */
  readonly commands?: readonly string[];
};
export type EngineDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  /** Hears what happens; nobody when absent. */
  readonly notes?: JobNotes;
  /** For secrets in payloads; they stay as they are when absent. */
  readonly vault?: PayloadVault;
  /** The fencing offset as last read. Null or absent means that none is stored. */
  readonly fenceOffset?: () => FenceOffset | null;
  readonly calm?: WorkerDeps['calm'];
  /** Ends everything at once. */
  readonly signal: AbortSignal;
};

export type JobsEngine = {
  readonly enqueuer: Enqueuer;
  readonly kinds: ReadonlyMap<string, AnyJobKind>;
  /** Adds job kinds. Call it before `work` and `workInward`. */
  readonly registerKinds: (kinds: readonly AnyJobKind[]) => void;
  readonly vault: PayloadVault;
  /** The id of a queue, or of a class of its jobs; makes it when it is new. */
  readonly queueId: (
    queue: string,
    only?: { readonly kind?: string | null; readonly replica?: string | null },
  ) => Promise<string>;
  /** Works until `stop` aborts, then hands back what it has and resolves. Never rejects. */
  readonly work: (stop: WorkPass) => Promise<void>;
  /** The same, for jobs that stay within the cluster; all others wait. */
  readonly workInward: (stop: AbortSignal) => Promise<void>;
  /** What may be claimed, and who works. */
  readonly board: Board;
  /** Where jobs go that become ready: to `live/` for as long as an older version may have to read them. */
  readonly home: () => OwnHome;
  /** Jobs that come after others. */
  readonly dependents: Dependents;
  /** Hears what happens to jobs on this replica, those of workers from outside among them. */
  readonly notes: JobNotes;
};

export const createJobsEngine = (deps: EngineDeps, options: EngineOptions): JobsEngine => {
  const { etcd, clock, logger, random, signal, notes = NO_NOTES, vault = openVault } = deps;
  const { replica } = options;
  const kinds = new Map(options.kinds.map((kind) => [kind.kind, kind]));
  const buckets = createBuckets(etcd);
  const lane = (at: number) => createLane(etcd, `${replica}-e${at}`);
  // More transactions that callers share would only make each smaller.
  const lanes = { shared: [0, 1].map(lane), guarded: [2, 3, 4, 5].map(lane) };
  let id = '';
  const fenceOffset = () => deps.fenceOffset?.() ?? NO_FENCE_OFFSET;
  const board = createBoard({ etcd, clock, logger, signal, fenceOffset }, () => id);
  const home = (): OwnHome => (board.crew().revision > 0n && board.crew().older.length === 0 ? 'own' : 'live');
  const dependents = createDependents(
    { etcd, buckets, clock, logger, home, withLane: createTurns(createLane(etcd, `${replica}-d0`)) },
    signal,
  );
  const queueIds = new Map<string, Promise<string>>();
  const writer = createWriter({ lanes, clock, signal, random, home, notes });

  const live = async (stop: AbortSignal, runs: JobsEngine['kinds']): Promise<void> => {
    const backoff = createBackoff({ baseMs: 200, maxMs: 5_000, random });
    const either = AbortSignal.any([stop, signal]);
    while (!either.aborted) {
      const startedAt = clock.monotonic();
      try {
        // An id is used once: what is fenced by it can never come back.
        id = `${replica}-${randomHex(6)}`;
        const { concurrency, ttlSeconds, commands } = options;
        await liveAsWorker(
          {
            etcd,
            clock,
            logger,
            random,
            buckets,
            dependents,
            vault,
            board,
            writer,
            home,
            kinds: runs,
            notes,
            calm: deps.calm,
          },
          { id, replica, concurrency, ttlSeconds, commands, over: signal },
          stop,
        );
      } catch (error) {
        if (!either.aborted) logger.warn({ err: error }, 'failed to register the job worker');
      }
      if (clock.monotonic() - startedAt > 10_000) backoff.reset();
      if (!either.aborted) await clock.sleep(backoff.next(), either).catch(() => undefined);
    }
  };

  return {
    kinds,
    registerKinds: (added) => {
      for (const kind of added) kinds.set(kind.kind, kind);
    },
    vault,
    board,
    home,
    dependents,
    notes,
    enqueuer: writer,
    queueId: (queue, { kind = null, replica: target = null } = {}) => {
      const key = `${queue}/${kind ?? ''}/${target ?? ''}`;
      const known = queueIds.get(key);
      if (known !== undefined) return known;
      const made = ensureQueue(etcd, { queue, kind, replica: target }, signal).then((queueId) =>
        board.knowCrew().then(() => queueId),
      );
      queueIds.set(key, made);
      made.catch(() => queueIds.delete(key));
      return made;
    },
    work: (stop) => live(stop, kinds),
    workInward: (stop) =>
      live(stop, new Map([...kinds].map(([name, kind]) => [name, kind.isInward ? kind : { ...kind, concurrency: 0 }]))),
  };
};
