/** The meeting of generations: what this replica asks the others and says to them, and who runs beside it as another one. */
import { join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/evaluate';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { GenerationAnswer } from '@quorate/core/recovery/generation';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import { z } from 'zod';
import type { Here } from '../../../platform/context';
import { type FenceDeps, type Others, refuseOldGeneration } from './fence';
import { openQuorumLife, type QuorumLife } from './quorum-life';

const ASK_EVERY_MS = 5_000;
const SAVE_EVERY_MS = 15_000;
/** Rivals meet every few seconds, for as long as both run. */
const RIVAL_MS = 30_000;

type GenerationsHere = Pick<
  Here,
  | 'client'
  | 'clusterId'
  | 'generation'
  | 'generationSinceMs'
  | 'logger'
  | 'observer'
  | 'otherReplicaUrls'
  | 'paths'
  | 'self'
  | 'signal'
> & {
  readonly remembered: readonly KnownMember[];
  readonly isEtcdRunning: () => boolean;
  /** False while it joins, or its data wait to be replaced. */
  readonly isMember: () => Promise<boolean>;
  /** Certificates that have ended. */
  readonly ended: { readonly list: () => string | null; readonly hear: FenceDeps['hearEnded'] };
};

export type Generations = {
  /** Before etcd starts. Throws GENERATION_FENCED, MEMBER_REMOVED. */
  readonly refuseFenced: (signal: AbortSignal) => Promise<Others>;
  /** While the replica runs: rejects with GENERATION_FENCED or MEMBER_REMOVED once it turns out to be left behind, with STOPPING when it stops. */
  readonly untilFenced: () => Promise<never>;
  readonly describe: (asking: {
    readonly name: string;
    readonly generation: number;
    readonly goesOn: boolean;
  }) => GenerationAnswer;
  readonly rivals: () => HealthView['rivals'];
};

export const openGenerations = async (here: GenerationsHere): Promise<Generations> => {
  const { clusterId, ended, generation, generationSinceMs } = here;
  const life = await openQuorumLife({ dataDir: here.paths.dataDir, clock: systemClock }, { clusterId, generation });
  const met = new Map<string, { readonly name: string; readonly generation: number; readonly atMs: number }>();
  const meet = (name: string, other: number) =>
    met.set(name, { name, generation: other, atMs: systemClock.monotonic() });
  const refuseFenced = async (signal: AbortSignal): Promise<Others> => {
    const others = await refuseOldGeneration(await fenceDeps(here, life), signal);
    if (others.rival !== null) meet(others.rival.url, others.rival.generation);
    return others;
  };
  return {
    refuseFenced,
    untilFenced: () =>
      new Promise((_resolve, reject) => {
        const { logger, signal } = here;
        const ask = async (at: AbortSignal): Promise<void> => {
          try {
            await refuseFenced(at);
          } catch (error) {
            if (!isAppError(error, 'GENERATION_FENCED') && !isAppError(error, 'MEMBER_REMOVED')) throw error;
            reject(error);
          }
        };
        signal.addEventListener(
          'abort',
          () => reject(new AppError('STOPPING', { message: 'this replica is stopping' })),
          { once: true },
        );
        void followQuorum(here, life);
        // Who answers the observer is of this generation: its certificate says so.
        runLoop({ name: 'generation', everyMs: ASK_EVERY_MS, calm: here.observer.calm, signal, logger, run: ask });
        runLoop({ name: 'quorum history', everyMs: SAVE_EVERY_MS, signal, logger, run: life.save });
      }),
    describe: (asking) => {
      // It asks as long as it runs: an older one that was left behind stops at this answer, one with a quorum goes on beside us.
      if (asking.goesOn && asking.generation !== generation) meet(asking.name, asking.generation);
      const list = ended.list();
      const ageMs = generationSinceMs === null ? null : Math.max(0, systemClock.now() - generationSinceMs);
      return {
        clusterId,
        generation,
        isEtcdRunning: here.isEtcdRunning(),
        sinceMs: generationSinceMs,
        ageMs,
        hasQuorum: life.lives(),
        outlived: [...life.outlived()],
        ...(list === null ? {} : { ended: list }),
      };
    },
    rivals: () =>
      [...met.values()]
        .filter(({ atMs }) => systemClock.monotonic() - atMs < RIVAL_MS)
        .map((rival) => ({ name: rival.name, generation: rival.generation })),
  };
};

const followQuorum = async ({ observer, signal }: GenerationsHere, life: QuorumLife): Promise<void> => {
  for await (const { quorum, leaderId } of observer.feed.watch(signal))
    life.note(quorum.hasQuorum && leaderId !== null);
  await life.save();
};

const fenceDeps = async (here: GenerationsHere, life: QuorumLife): Promise<FenceDeps> => {
  const { dataDir } = here.paths;
  const restoring = await generationOfRestore(dataDir);
  // Who is a member now; before that is known, who was one.
  const isKnown = here.observer.feed.get().members.length > 0;
  return {
    client: here.client(),
    clock: systemClock,
    dataDir,
    clusterId: here.clusterId,
    generation: here.generation,
    memberName: here.self().name,
    urls: here.otherReplicaUrls(
      isKnown ? [] : here.remembered.flatMap(({ replicaUrl }) => (replicaUrl === null ? [] : [replicaUrl])),
    ),
    isRestoring: (later) =>
      later.generation === restoring?.generation && !(restoring.isGivenUp && later.hasQuorum === true),
    // A standby takes no part in a restore: that it saw a quorum when one began means nothing once that has gone.
    life:
      here.observer.feed.get().servedBy.role === 'standby' && !life.lives()
        ? { ...life, livedAt: () => false, outlived: () => [] }
        : life,
    hearEnded: here.ended.hear,
    isMember: await here.isMember(),
  };
};

/** The part of a restore's own record that tells its generation; what else is in it is of no matter here. */
const RestoreSchema = z.object({ phase: z.string(), operation: z.object({ toGeneration: z.number() }) });

/** Where a restore of the whole cluster leads that is not done on this replica: under way, or given up. Null: there is none. */
const generationOfRestore = async (
  dataDir: string,
): Promise<{ readonly generation: number; readonly isGivenUp: boolean } | null> => {
  const text = await readFileIfExists(join(dataDir, 'restore.json'));
  if (text === null) return null;
  try {
    const { phase, operation } = RestoreSchema.parse(JSON.parse(text));
    return phase === 'done' ? null : { generation: operation.toGeneration, isGivenUp: phase === 'aborted' };
  } catch {
    // Whoever owns the file refuses to start with it.
    return null;
  }
};
