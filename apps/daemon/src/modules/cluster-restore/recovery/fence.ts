/**
 * Keeps a replica that missed a restore or a recovery from serving outdated data. The etcd members of the new
 * generation already reject its certificate, but two outdated replicas could still form a quorum with each other. Each
 * replica therefore asks all other members for their generation, before etcd starts and periodically afterward.
 *
 * An outdated replica writes a fence file and does not start again until it has rejoined. The exception is a replica
 * whose cluster still had quorum when the newer generation started. It has "outlived" that generation and keeps
 * running.
 */

import { join } from 'node:path';
import {
  type Announcement,
  type GenerationEvidence,
  type GenerationResponse,
  GenerationResponseSchema,
  hasOutlived,
  isAbandoned,
  isSameGeneration,
} from '@quorate/core/cluster-restore/recovery/generation';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { shellCommand } from '@quorate/core/steps/advice';
import { formatTime } from '@quorate/core/text/format';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import type { QuorumHistory } from './quorum-history';

/** A running replica responds immediately, because the request does not involve etcd. */
const REQUEST_TIMEOUT_MS = 1_500;

/** The fence file. It names the newer generation, the replica that reported it, and when that happened (`metAtMs`). */
// @stored data/newer-generation.json
export const FenceSchema = z.object({
  v: z.literal(1),
  generation: z.number().int().positive(),
  url: z.string(),
  metAtMs: z.number(),
  sinceMs: z.number().nullable().default(null),
  startedAtMs: z.number().optional(),
});
type Fence = z.output<typeof FenceSchema>;

export type FenceDeps = {
  readonly client: Pick<ReplicaClient, 'call'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly dataDir: string;
  readonly clusterId: string;
  /** This replica's generation. */
  readonly generation: number;
  readonly memberName: string;
  /** The replica listener URLs of the other members. */
  readonly urls: readonly string[];
  /**
   * Returns whether the newer generation results from a cluster restore that this replica takes part in or has aborted.
   * The restore protocol then decides what happens. If this replica aborted the restore but the newer generation has
   * quorum, the result is false, because this replica is outdated.
   */
  readonly isRestoring: (later: Pick<GenerationResponse, 'generation' | 'hasQuorum'>) => boolean;
  readonly quorumHistory: Pick<QuorumHistory, 'hasQuorum' | 'hadQuorumAt' | 'outlived' | 'addOutlived'>;
  /**
   * False while this replica is joining or its data is waiting to be replaced. Reports of its removal are then ignored,
   * because they describe its earlier membership.
   */
  readonly isMember: boolean;
  /** Receives another replica's list of revoked certificates, before any of those certificates could be trusted. */
  readonly onRevocationList: (list: string) => Promise<void>;
  /** What this replica knows about newer generations. */
  readonly evidence?: GenerationEvidence | undefined;
  /** Receives each response. */
  readonly onPeerResponse?: (response: PeerResponse) => Promise<void>;
  /** The newer replicas that have announced themselves since the last check. They count like responses. */
  readonly announced?: readonly PeerResponse[];
  /** Receives the response that has fenced this replica, after the fence file is written. */
  readonly onFenced?: (newer: PeerResponse) => Promise<void>;
};

/** The result of the generation check for the other known members. */
export type GenerationCheckResult = {
  /** Whether etcd is running on every other member. */
  readonly areRunning: boolean;
  /**
   * A replica of a newer generation that runs alongside this generation's surviving quorum, or null if there is none.
   */
  readonly competingReplica: { readonly url: string; readonly generation: number } | null;
};

type OptionalPeerResponse = Partial<GenerationResponse> & { readonly url: string };
export type PeerResponse = GenerationResponse & { readonly url: string };

/**
 * Asks the other members for their generation, and creates or removes the fence file accordingly.
 *
 * @throws AppError `GENERATION_FENCED` if the cluster has moved to a newer generation without this replica, or
 *   `MEMBER_REMOVED` if this replica was removed.
 */
export const checkGeneration = async (deps: FenceDeps, signal: AbortSignal): Promise<GenerationCheckResult> => {
  const savedFence = await readFence(deps.dataDir);
  const urls = new Set([...deps.urls, ...(savedFence === null ? [] : [savedFence.url])]);
  const responses: OptionalPeerResponse[] = await Promise.all(
    [...urls].map(async (url) => ({ url, ...(await fetchGeneration(deps, url, signal)) })),
  );
  signal.throwIfAborted();
  const received = responses.filter((response): response is PeerResponse => response.generation !== undefined);
  // A response is more recent than an announcement.
  received.push(...(deps.announced ?? []).filter(({ url }) => received.every((response) => response.url !== url)));
  await passOnReports(deps, received);
  assertNotRemoved(deps, received);
  const newest = received
    .filter(({ generation, hasQuorum }) => generation > deps.generation && !deps.isRestoring({ generation, hasQuorum }))
    .toSorted((a, b) => b.generation - a.generation)[0];
  const result = {
    areRunning: responses.every(({ isEtcdRunning }) => isEtcdRunning === true),
    competingReplica: null,
  };
  const evidence = {
    generation: deps.generation,
    nowMs: deps.clock.now(),
    responses: received,
    hadQuorumAt: deps.quorumHistory.hadQuorumAt,
    outlived: deps.quorumHistory.outlived(),
  };
  if (newest !== undefined && hasOutlived(newest, evidence)) {
    await deps.quorumHistory.addOutlived(newest);
    await removeFile(fenceFile(deps.dataDir));
    return { ...result, competingReplica: { url: newest.url, generation: newest.generation } };
  }
  if (newest !== undefined) {
    const { url, generation, sinceMs, ageMs } = newest;
    const fence: Fence = {
      v: 1,
      url,
      generation,
      sinceMs,
      metAtMs: evidence.nowMs,
      ...(ageMs === null ? {} : { startedAtMs: evidence.nowMs - ageMs }),
    };
    if (savedFence === null || !isSameGeneration(savedFence, fence))
      await writeFileAtomic(fenceFile(deps.dataDir), `${JSON.stringify(fence, null, 2)}\n`);
    await deps.onFenced?.(newest);
    throw fencedError(deps, fence, 'reachable');
  }
  if (savedFence === null) return result;
  const fencingPeerGeneration = received.find(({ url }) => url === savedFence.url)?.generation ?? null;
  // The fence is obsolete if the newer generation was given up, if this replica has joined it, or if this replica's
  // quorum outlived it. A replica that was added to an abandoned generation never responds again.
  const isGone = isAbandoned(savedFence, deps.evidence?.abandoned ?? []) && !deps.urls.includes(savedFence.url);
  const isObsolete = savedFence.generation <= deps.generation || fencingPeerGeneration !== null || isGone;
  const { generation, sinceMs, startedAtMs = savedFence.metAtMs } = savedFence;
  const savedGeneration = { generation, sinceMs, ageMs: Math.max(0, Math.round(evidence.nowMs - startedAtMs)) };
  if (isObsolete || hasOutlived(savedGeneration, evidence)) {
    await removeFile(fenceFile(deps.dataDir));
    return result;
  }
  throw fencedError(deps, savedFence, 'unreachable');
};

const passOnReports = async (deps: FenceDeps, received: readonly PeerResponse[]): Promise<void> => {
  for (const { revocationList } of received)
    if (revocationList !== undefined) await deps.onRevocationList(revocationList);
  for (const response of received) await deps.onPeerResponse?.(response);
};

/**
 * Throws `MEMBER_REMOVED` if a replica with quorum reports that this replica was removed. The local etcd cannot find
 * this out, because the others reject its connections. A replica that has quorum itself ignores such reports.
 */
const assertNotRemoved = (deps: FenceDeps, received: readonly PeerResponse[]): void => {
  const reporter = received.find(
    ({ generation, hasLeft, hasQuorum }) => generation === deps.generation && hasLeft === true && hasQuorum === true,
  );
  if (reporter === undefined || !deps.isMember || deps.quorumHistory.hasQuorum()) return;
  throw new AppError('MEMBER_REMOVED', {
    message: `replica ${deps.memberName} was removed from the cluster and its certificates were revoked (reported by ${reporter.url})`,
    hint: `The replica automatically sends a rejoin request. To see the request, run ${shellCommand('cluster member rejoin')} on another replica. To join manually, run "quorated join --invite qri_… --name ${deps.memberName} --force".`,
    data: { permanent: true, url: reporter.url },
  });
};

/**
 * Requests the generation of the replica at `url`. Returns null if it does not respond or belongs to another cluster.
 * The `isCompeting` parameter says that this replica has quorum and has outlived a newer generation.
 */
export const fetchGeneration = async (
  deps: Pick<FenceDeps, 'client' | 'clusterId' | 'evidence'> & {
    readonly announcement?: Announcement;
    readonly quorumHistory?: Pick<QuorumHistory, 'hasQuorum' | 'outlived'>;
  },
  url: string,
  signal: AbortSignal,
): Promise<GenerationResponse | null> => {
  const isCompeting = deps.quorumHistory?.hasQuorum() === true && deps.quorumHistory.outlived().length > 0;
  const query = new URLSearchParams({ isCompeting: String(isCompeting) });
  if (deps.evidence !== undefined) query.set('evidence', JSON.stringify(deps.evidence));
  if (deps.announcement !== undefined) query.set('announcement', JSON.stringify(deps.announcement));
  const path = `/v1/replica/generation?${query}`;
  const call = {
    url,
    method: 'GET',
    path,
    schema: GenerationResponseSchema,
    signal,
    timeoutMs: REQUEST_TIMEOUT_MS,
  } as const;
  const response = await deps.client.call(call).catch(() => null);
  return response?.clusterId === deps.clusterId ? response : null;
};

const fencedError = (deps: FenceDeps, fence: Fence, peerState: 'reachable' | 'unreachable'): AppError => {
  const since = peerState === 'unreachable' ? ` (last seen ${formatTime(fence.metAtMs)}, currently unreachable)` : '';
  return new AppError('GENERATION_FENCED', {
    message: `the cluster was recovered or restored while this replica had no quorum: this replica is at generation ${deps.generation}, but ${fence.url} ${peerState === 'unreachable' ? 'was' : 'is'} at generation ${fence.generation}${since}`,
    hint: `Join this host again. Its current data is moved to the set-aside directory, not deleted. Run ${shellCommand('host add')} on a replica of the cluster, then run "quorated join --invite qri_… --name ${deps.memberName} --force" on this host.`,
    data: { generation: deps.generation, newerGeneration: fence.generation, url: fence.url },
  });
};

const fenceFile = (dataDir: string): string => join(dataDir, 'newer-generation.json');

/** Reads the fence file. An invalid file is ignored, because the other replicas are asked anyway. */
const readFence = async (dataDir: string): Promise<Fence | null> => {
  const text = await readFileIfExists(fenceFile(dataDir));
  return tryOrNull(() => (text === null ? null : FenceSchema.parse(JSON.parse(text))));
};
