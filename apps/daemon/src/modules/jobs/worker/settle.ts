/** The ends of a built-in worker on their way into etcd: the writer takes them along, those of one claim in one transaction at a time. */
import { isRetryableEtcdWrite } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import type { Limits } from '../queue/limits';
import { type EndDeps, type Ended, type Ending, endJobs, fitEndings, type Room } from '../store/end-store';
import type { Lane, LaneWrite } from '../store/lane';
import { joinWrites } from '../store/records';
import { type FoundClaim, type JobsEtcd, type Registration, registered } from '../store/worker-store';
import type { JobNotes } from './job-notes';
import { createTurns } from './turns';

/** Some ends that the writer has taken; `written` or `alone` follows. */
export type Ends = {
  readonly prepare: () => Promise<LaneWrite>;
  readonly written: (revision: bigint) => void;
  /** They were refused with the rest, or nobody knows: they are written by themselves, however long that takes. */
  readonly alone: () => void;
};

/** A claim of this worker as it stands in etcd, and its ends that are not written yet. */
export type Holding = { claim: FoundClaim; endings: Ending[]; isBusy: boolean };

type SettleDeps = EndDeps & {
  readonly etcd: Pick<JobsEtcd, 'txn'>;
  readonly lane: Lane;
  readonly worker: Registration;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly limits: Pick<Limits, 'freed'>;
  readonly notes: Pick<JobNotes, 'finished'>;
  /** There is something for the writer. */
  readonly poke: () => void;
  readonly settled: (endings: readonly Ending[]) => void;
  /** The worker is no longer what it was: nothing that it does is recorded any more. */
  readonly lost: (error: unknown) => void;
};
type Part = { readonly holding: Holding; readonly endings: readonly Ending[] };

/** Between tries while the database is full, or nobody confirms. */
const AGAIN_AFTER_MS = 1_000;

export const createSettler = (deps: SettleDeps) => {
  const { etcd, worker, signal } = deps;
  const dirty = new Set<Holding>();
  const withLane = createTurns(deps.lane);

  /** Nobody else changes the claims of a built-in worker while it is registered. So a refusal means that it is not, or that an earlier copy was written. */
  const writtenBefore = async (parts: readonly Part[]): Promise<bigint> => {
    const then = [keys.jobs.worker(worker.id), ...parts.map(({ holding }) => holding.claim.key)].map((key) => ({
      kind: 'get' as const,
      key,
    }));
    const [registration, ...claims] = (await etcd.txn({ compares: [], then }, { signal })).gets;
    if (registration?.createRevision !== worker.fence) throw new Error('the worker is no longer registered');
    return claims.find((kv) => kv !== null)?.modRevision ?? 0n;
  };

  const endsOf = (parts: readonly Part[]): Ends => {
    let ended: readonly Ended[] | null = null;
    const prepare = async (): Promise<LaneWrite> => {
      ended ??= await Promise.all(parts.map(({ holding, endings }) => endJobs(deps, holding.claim, endings)));
      const queues = new Set<string>();
      for (const { endings } of parts) for (const { job } of endings) queues.add(job.record?.queue ?? '');
      return joinWrites([
        { compares: [registered(worker)] },
        ...ended.map(({ write }) => write),
        deps.limits.freed(queues),
      ]);
    };
    const written = (modRevision: bigint): void => {
      for (const [at, { holding, endings }] of parts.entries()) {
        const { rest = [], phases = [] } = ended?.[at] ?? {};
        holding.claim = { ...holding.claim, jobs: rest, modRevision };
        holding.isBusy = false;
        phases.forEach((phase, index) => {
          if (phase !== null) deps.notes.finished(phase, (endings[index]?.endedAtMs ?? 0) - holding.claim.claimedAtMs);
        });
        deps.settled(endings);
      }
      if (dirty.size > 0) deps.poke();
    };
    /** What a job did is done: its end is kept until it can be written. Throws when it never can. */
    const untilWritten = async (lane: Lane): Promise<void> => {
      for (;;) {
        try {
          const result = await lane.write(await prepare(), { signal, untilSure: true });
          return written(result.ok ? result.revision : await writtenBefore(parts));
        } catch (error) {
          if (signal.aborted || !isRetryableEtcdWrite(error)) throw error;
          await deps.clock.sleep(AGAIN_AFTER_MS, signal);
        }
      }
    };
    return { prepare, written, alone: () => void withLane(untilWritten).catch(deps.lost) };
  };

  return {
    add: (holding: Holding, ending: Ending): void => {
      if (holding.endings.push(ending) > 1) return;
      dirty.add(holding);
      deps.poke();
    },
    take: (room: Room): Ends | null => {
      const parts: Part[] = [];
      for (const holding of signal.aborted ? [] : dirty) {
        if (holding.isBusy) continue;
        const endings = fitEndings(holding.endings, room);
        if (endings.length === 0) break;
        parts.push({ holding, endings });
        holding.endings = holding.endings.slice(endings.length);
        holding.isBusy = true;
        if (holding.endings.length === 0) dirty.delete(holding);
      }
      return parts.length === 0 ? null : endsOf(parts);
    },
  };
};
