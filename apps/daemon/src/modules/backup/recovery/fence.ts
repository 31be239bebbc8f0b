/**
 * Keeps a replica that was left behind from serving. Its peers' etcd refuse its certificate by themselves; what is left is that two such replicas might be a
 * quorum for each other. So each asks every other member, before its etcd starts and for as long as it runs, which generation that is of. Whoever was left
 * behind writes that down, and does not start any more until it has joined again; a quorum that lived through the beginning of the later generation goes on.
 */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import {
  type GenerationAnswer,
  GenerationAnswerSchema,
  hasOutlived,
  isSameGeneration,
} from '@quorate/core/recovery/generation';
import { formatTime } from '@quorate/core/text/format';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { z } from 'zod';
import type { QuorumLife } from './quorum-life';

/** A replica that is there answers at once: no etcd is asked. */
const ASK_MS = 1_500;

const FenceSchema = z.object({
  v: z.literal(1),
  generation: z.number().int().positive(),
  url: z.string(),
  metAtMs: z.number(),
  sinceMs: z.number().nullable().default(null),
  beganAtMs: z.number().optional(),
});
type Fence = z.output<typeof FenceSchema>;

export type FenceDeps = {
  readonly client: Pick<ReplicaClient, 'call'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly dataDir: string;
  readonly clusterId: string;
  /** Of this replica. */
  readonly generation: number;
  readonly memberName: string;
  /** Replica listeners of the other members. */
  readonly urls: readonly string[];
  /**
   * A restore of the whole cluster that this replica takes part in, or has given up, leads to that generation: what becomes of it is decided there. Where it
   * was given up here and lives there, this replica was left behind.
   */
  readonly isRestoring: (later: Pick<GenerationAnswer, 'generation' | 'hasQuorum'>) => boolean;
  readonly life: Pick<QuorumLife, 'lives' | 'livedAt' | 'outlived' | 'addOutlived'>;
  /** False while it joins, or its data wait to be replaced: then others have word of it that goes before. */
  readonly isMember: boolean;
  /** Told which certificates another replica knows to have ended, before anybody is trusted by them. */
  readonly hearEnded: (list: string) => Promise<void>;
};

/** What the others say, as far as they are known. */
export type Others = {
  /** The etcd of each of them answers. */
  readonly areRunning: boolean;
  /** One that runs as a later generation beside the living quorum of this one; null: there is none. */
  readonly rival: { readonly url: string; readonly generation: number } | null;
};

type Answer = Partial<GenerationAnswer> & { readonly url: string };
type Later = GenerationAnswer & { readonly url: string };

/** Throws GENERATION_FENCED when the cluster has gone on without this replica, as far as anybody can tell it so; MEMBER_REMOVED when it was taken out of it. */
export const refuseOldGeneration = async (deps: FenceDeps, signal: AbortSignal): Promise<Others> => {
  const before = await readFence(deps.dataDir);
  const urls = new Set([...deps.urls, ...(before === null ? [] : [before.url])]);
  const answers: Answer[] = await Promise.all(
    [...urls].map(async (url) => ({ url, ...(await askGeneration(deps, url, signal)) })),
  );
  signal.throwIfAborted();
  const known = answers.filter((answer): answer is Later => answer.generation !== undefined);
  for (const { ended } of known) if (ended !== undefined) await deps.hearEnded(ended);
  refuseRemoved(deps, known);
  const newest = known
    .filter(({ generation, hasQuorum }) => generation > deps.generation && !deps.isRestoring({ generation, hasQuorum }))
    .toSorted((one, other) => other.generation - one.generation)[0];
  const others = {
    areRunning: answers.every(({ generation, isEtcdRunning }) => generation !== undefined && isEtcdRunning !== false),
    rival: null,
  };
  const meeting = {
    generation: deps.generation,
    nowMs: deps.clock.now(),
    answers: known,
    livedAt: deps.life.livedAt,
    outlived: deps.life.outlived(),
  };
  if (newest !== undefined && hasOutlived(newest, meeting)) {
    await deps.life.addOutlived(newest);
    await removeFile(fenceFile(deps.dataDir));
    return { ...others, rival: { url: newest.url, generation: newest.generation } };
  }
  if (newest !== undefined) {
    const { url, generation, sinceMs, ageMs } = newest;
    const fence: Fence = {
      v: 1,
      url,
      generation,
      sinceMs,
      metAtMs: meeting.nowMs,
      ...(ageMs === null ? {} : { beganAtMs: meeting.nowMs - ageMs }),
    };
    if (before === null || !isSameGeneration(before, fence))
      await writeFileAtomic(fenceFile(deps.dataDir), `${JSON.stringify(fence, null, 2)}\n`);
    throw fenced(deps, fence, 'runs');
  }
  if (before === null) return others;
  const heard = known.find(({ url }) => url === before.url)?.generation ?? null;
  // What was newer was taken back ("quorated recover undo"), or this replica has become part of it, or it was nothing to stop for.
  const isOver = before.generation <= deps.generation || heard !== null;
  const { generation, sinceMs, beganAtMs = before.metAtMs } = before;
  const met = {
    clusterId: deps.clusterId,
    generation,
    sinceMs,
    ageMs: Math.max(0, Math.round(meeting.nowMs - beganAtMs)),
    outlived: [],
  };
  if (isOver || hasOutlived(met, meeting)) {
    await removeFile(fenceFile(deps.dataDir));
    return others;
  }
  throw fenced(deps, before, 'ran');
};

/** Its etcd cannot learn it any more: the others take no connection of it. Who has a quorum is no former member, whatever somebody says. */
const refuseRemoved = (deps: FenceDeps, known: readonly Later[]): void => {
  const told = known.find(
    ({ generation, hasLeft, hasQuorum }) => generation === deps.generation && hasLeft === true && hasQuorum === true,
  );
  if (told === undefined || !deps.isMember || deps.life.lives()) return;
  throw new AppError('MEMBER_REMOVED', {
    message: `replica ${deps.memberName} was removed from the cluster and its certificates were revoked (reported by ${told.url})`,
    hint: `The replica automatically sends a rejoin request. To see the request, run "quorate cluster rejoin list" on another replica. To join manually, run "quorated join --invite qri_… --name ${deps.memberName} --force".`,
    data: { permanent: true, url: told.url },
  });
};

/** What the replica at this URL says of its generation; null: nothing, or it is of another cluster. */
export const askGeneration = async (
  deps: Pick<FenceDeps, 'client' | 'clusterId'> & { readonly life?: Pick<QuorumLife, 'lives' | 'outlived'> },
  url: string,
  signal: AbortSignal,
): Promise<GenerationAnswer | null> => {
  const path = `/v1/replica/generation?goesOn=${deps.life?.lives() === true && deps.life.outlived().length > 0}`;
  const call = { url, method: 'GET', path, schema: GenerationAnswerSchema, signal, timeoutMs: ASK_MS } as const;
  const answer = await deps.client.call(call).catch(() => null);
  return answer?.clusterId === deps.clusterId ? answer : null;
};

const fenced = (deps: FenceDeps, fence: Fence, runs: 'runs' | 'ran'): AppError => {
  const since = runs === 'ran' ? ` (last seen ${formatTime(fence.metAtMs)}, currently unreachable)` : '';
  return new AppError('GENERATION_FENCED', {
    message: `the cluster was recovered or restored while this replica had no quorum: this replica is at generation ${deps.generation}, but ${fence.url} ${runs === 'ran' ? 'was' : 'is'} at generation ${fence.generation}${since}`,
    hint: `Join this host again. Its current data is moved to the set-aside directory, not deleted. Run "quorate cluster join-token create" on a replica of the cluster, then run "quorated join --invite qri_… --name ${deps.memberName} --force" on this host.`,
    data: { generation: deps.generation, newerGeneration: fence.generation, url: fence.url },
  });
};

const fenceFile = (dataDir: string): string => join(dataDir, 'newer-generation.json');

/** A file that cannot be read fences nobody: the others are asked all the same. */
const readFence = async (dataDir: string): Promise<Fence | null> => {
  const text = await readFileIfExists(fenceFile(dataDir));
  try {
    return text === null ? null : FenceSchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
};
