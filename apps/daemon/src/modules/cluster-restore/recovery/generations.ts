/**
 * Runs the generation check of `fence.ts` for a replica, and answers the same check from other replicas. It also tracks
 * competing replicas, which belong to another generation and run at the same time as this one.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import {
  type GenerationCaller,
  type GenerationEvidence,
  type GenerationReport,
  type GenerationResponse,
  isAbandoned,
  isSameGeneration,
  toAbandoned,
} from '@quorate/core/cluster-restore/recovery/generation';
import { isRestoreInProgress, type RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/health-view';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { SuspensionRecord } from '@quorate/core/suspension/lineage';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { type Loop, runLoop } from '@quorate/kit/loop';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { AccessService } from '../../access/access';
import { createLocalStateFile } from '../../cluster/suspension/local-state';
import type { SuspensionService } from '../../cluster/suspension/suspension';
import {
  checkGeneration,
  type FenceDeps,
  fetchGeneration,
  type GenerationCheckResult,
  type PeerResponse,
} from './fence';
import { type EvidenceUpdate, type GenerationEvidenceStore, openGenerationEvidence } from './generation-evidence';
import { openQuorumHistory, type QuorumHistory } from './quorum-history';

const CHECK_INTERVAL_MS = 5_000;
/** The members of earlier generations are contacted even while the cluster is idle. */
const MAX_PAUSE_MS = 29_000;
const SAVE_INTERVAL_MS = 15_000;
/** How long a rival is reported after the last contact. Rivals contact each other every few seconds while both run. */
const RIVAL_EXPIRY_MS = 30_000;

type GenerationMonitorContext = Pick<
  ServiceContext,
  | 'client'
  | 'clusterId'
  | 'gate'
  | 'generation'
  | 'generationSinceMs'
  | 'logger'
  | 'observer'
  | 'otherReplicaUrls'
  | 'paths'
  | 'self'
  | 'signal'
> & {
  readonly access: Pick<AccessService, 'blockCredentials'>;
  readonly cachedMembers: readonly KnownMember[];
  /** The journal of this host's latest cluster restore. */
  readonly journal: { readonly current: () => RestoreRecord | null };
  readonly suspension: Pick<SuspensionService, 'record'>;
  readonly isEtcdRunning: () => boolean;
  /** Returns false while this replica is joining or its data is waiting to be replaced. */
  readonly isMember: () => Promise<boolean>;
  /** Reads and updates the list of revoked certificates. */
  readonly revokedCertificates: {
    readonly list: () => string | null;
    readonly mergeList: FenceDeps['onRevocationList'];
  };
};

export type GenerationMonitor = {
  /**
   * Runs the check once, before etcd starts.
   * @throws AppError `GENERATION_FENCED` or `MEMBER_REMOVED`.
   */
  readonly assertNotFenced: (signal: AbortSignal) => Promise<GenerationCheckResult>;
  /**
   * Repeats the check while the replica runs. Rejects with `GENERATION_FENCED` or `MEMBER_REMOVED` when the check
   * fails, or with `STOPPING` when the replica stops.
   */
  readonly untilFenced: () => Promise<never>;
  /** Builds the response to another replica's generation check. */
  readonly describe: (caller: GenerationCaller) => GenerationResponse;
  readonly competingReplicas: () => HealthView['competingReplicas'];
  /** Records that a node has presented a certificate of a newer generation. */
  readonly reportNewerGeneration: (report: GenerationReport) => void;
  readonly reportedGeneration: () => HealthView['reportedGeneration'];
};

type MonitorState = {
  readonly quorumHistory: QuorumHistory;
  readonly evidence: GenerationEvidenceStore;
  /** Returns the last known suspension record. Without a quorum, the replica cannot read the current one. */
  readonly getSuspension: () => SuspensionRecord | null;
  /** The announcements that the next check will evaluate, by URL, each with the monotonic time of its arrival. */
  readonly announced: Map<string, { readonly response: PeerResponse; readonly atMs: number }>;
};

/** Loads this replica's quorum history and creates the generation monitor. */
export const createGenerationMonitor = async (context: GenerationMonitorContext): Promise<GenerationMonitor> => {
  const { clusterId, generation } = context;
  const quorumHistory = await openQuorumHistory(
    { dataDir: context.paths.dataDir, clock: systemClock },
    { clusterId, generation },
  );
  // Like the fence, a report is not canceled by the history of a standby that has lost the quorum.
  const isHistoryValid = (): boolean => quorumHistory.hasQuorum() || !isStandby(context);
  const evidence = await openGenerationEvidence(context, {
    hadQuorumAt: (atMs) => isHistoryValid() && quorumHistory.hadQuorumAt(atMs),
    outlived: () => (isHistoryValid() ? quorumHistory.outlived() : []),
  });
  const saved = await createLocalStateFile(context.paths.dataDir, clusterId, context.logger).read();
  const getSuspension = () => context.suspension.record() ?? saved?.row ?? null;
  const state: MonitorState = { quorumHistory, evidence, getSuspension, announced: new Map() };
  let checkLoop: Loop | null = null;
  const seenRivals = new Map<string, { readonly name: string; readonly generation: number; readonly atMs: number }>();
  const recordCompetingReplica = (name: string, rivalGeneration: number) =>
    seenRivals.set(name, { name, generation: rivalGeneration, atMs: systemClock.monotonic() });
  /** Passes a changed report on immediately, because the check loop pauses while the cluster is idle. */
  const mergeAndPassOn = (update: Partial<GenerationEvidence>): void => {
    const before = evidence.get().reports;
    void evidence.merge(update);
    if (!isDeepStrictEqual(evidence.get().reports, before)) checkLoop?.wake();
  };
  const assertNotFenced = async (signal: AbortSignal): Promise<GenerationCheckResult> => {
    await abandonRolledBackRestore(context, state);
    const deps = await createFenceDeps(context, state);
    await evidence.merge({ memberUrls: deps.urls });
    const onFenced = async (newer: PeerResponse): Promise<void> => {
      if (!(await reportGeneration(state, newer))) return;
      // This cannot wait for the next check, because the replica may rejoin before then.
      await Promise.all(deps.urls.map((url) => fetchGeneration({ ...deps, evidence: evidence.get() }, url, signal)));
    };
    const result = await checkGeneration({ ...deps, onFenced }, signal);
    if (result.competingReplica !== null)
      recordCompetingReplica(result.competingReplica.url, result.competingReplica.generation);
    return result;
  };
  return {
    assertNotFenced,
    untilFenced: () =>
      new Promise((_resolve, reject) => {
        const { logger, signal } = context;
        const check = async (checkSignal: AbortSignal): Promise<void> => {
          announceToFormerMembers(context, state, checkSignal);
          try {
            await assertNotFenced(checkSignal);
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
        void trackQuorum(context, quorumHistory);
        // The loop can pause while the cluster is idle. A replica that responds to the observer has a certificate of
        // this generation.
        checkLoop = runLoop({
          name: 'generation',
          everyMs: CHECK_INTERVAL_MS,
          pause: { until: context.observer.changes, maxMs: MAX_PAUSE_MS },
          signal,
          logger,
          run: check,
        });
        runLoop({ name: 'quorum history', everyMs: SAVE_INTERVAL_MS, signal, logger, run: quorumHistory.save });
      }),
    describe: (caller) => {
      // An outdated replica stops when it gets this response. A replica that sets `isCompeting` has its own quorum and
      // keeps running, so it is a rival.
      if (caller.isCompeting && caller.generation !== generation)
        recordCompetingReplica(caller.name, caller.generation);
      if (caller.evidence !== undefined && caller.generation === generation) mergeAndPassOn(caller.evidence);
      if (noteAnnouncement(context, state, caller)) checkLoop?.wake();
      return describeSelf(context, state);
    },
    reportNewerGeneration: (report) => mergeAndPassOn({ reports: [report] }),
    reportedGeneration: evidence.describe,
    competingReplicas: () =>
      [...seenRivals.values()]
        .filter(({ atMs }) => systemClock.monotonic() - atMs < RIVAL_EXPIRY_MS)
        .map((rival) => ({ name: rival.name, generation: rival.generation })),
  };
};

const isStandby = ({ cachedMembers, observer, self }: GenerationMonitorContext): boolean =>
  [...observer.members(), ...cachedMembers].find(({ name }) => name === self().name)?.role === 'standby';

const describeSelf = (
  context: GenerationMonitorContext,
  { evidence, quorumHistory, getSuspension }: MonitorState,
): GenerationResponse => {
  const { clusterId, generation, generationSinceMs } = context;
  const list = context.revokedCertificates.list();
  const restore = context.journal.current();
  const suspension = getSuspension();
  const canRollBack = restore?.operation.toGeneration === generation && isRestoreInProgress(restore);
  return {
    clusterId,
    generation,
    isEtcdRunning: context.isEtcdRunning(),
    sinceMs: generationSinceMs,
    ageMs: generationSinceMs === null ? null : Math.max(0, systemClock.now() - generationSinceMs),
    hasQuorum: quorumHistory.hasQuorum(),
    isFinal: !canRollBack && (context.gate.isKnown() ? context.gate.isOpen() : suspension?.hold === null),
    lineage: suspension?.lineage,
    outlived: [...quorumHistory.outlived()],
    evidence: evidence.get(),
    formerUrls: [...evidence.formerUrls()],
    ...(list === null ? {} : { revocationList: list }),
  };
};

/** Announces this generation in the background to the members of earlier generations that have not rejoined. */
const announceToFormerMembers = (context: GenerationMonitorContext, state: MonitorState, signal: AbortSignal): void => {
  const { formerUrls = [], hasQuorum, isFinal, sinceMs, ageMs } = describeSelf(context, state);
  if (!hasQuorum || !isFinal) return;
  const announcement = { url: context.self().replicaUrl, sinceMs, ageMs };
  const memberUrls = [announcement.url, ...context.otherReplicaUrls([])];
  const deps = { client: context.client(), clusterId: context.clusterId, announcement };
  for (const url of formerUrls) if (!memberUrls.includes(url)) void fetchGeneration(deps, url, signal);
};

/**
 * Adds the generation that has fenced this replica to the evidence for the other old replicas. Returns true if the
 * evidence has changed. A suspended copy and a restore that can still be rolled back are not reported.
 */
const reportGeneration = async (
  { evidence }: MonitorState,
  { url, generation, sinceMs, isFinal }: PeerResponse,
): Promise<boolean> => {
  if (isFinal !== true || sinceMs === null) return false;
  const before = evidence.get().reports;
  await evidence.merge({ reports: [{ holder: url, generation, sinceMs, issuedAtMs: sinceMs }] });
  return !isDeepStrictEqual(evidence.get().reports, before);
};

/**
 * Returns the evidence in a response. A new host that has restored an old backup may have no higher number than this
 * replica. Its lineage shows that it is another cluster, because the replicas of one generation can differ slightly in
 * their start time.
 */
const toEvidenceUpdate = (
  { generation: ownGeneration, generationSinceMs }: GenerationMonitorContext,
  { evidence: store, getSuspension }: MonitorState,
  { url, generation, sinceMs, isFinal, lineage, evidence, formerUrls }: PeerResponse,
): EvidenceUpdate => {
  const suspension = getSuspension();
  const isOtherLineage = lineage !== undefined && suspension !== null && lineage !== suspension.lineage;
  const isLater = sinceMs !== null && generationSinceMs !== null && sinceMs > generationSinceMs;
  if (isFinal === true && isOtherLineage && isLater && generation <= ownGeneration)
    return { reports: [{ holder: url, generation, sinceMs, issuedAtMs: sinceMs, replacedSinceMs: generationSinceMs }] };
  if (generation !== ownGeneration) return {};
  // A peer was reported by mistake if one of the two replicas had not yet read the current lineage.
  const isPeer = lineage !== undefined && lineage === suspension?.lineage;
  const mistaken = store.get().reports.filter((report) => isPeer && isSameGeneration(report, { generation, sinceMs }));
  return { ...evidence, formerUrls, abandoned: [...(evidence?.abandoned ?? []), ...mistaken.map(toAbandoned)] };
};

/**
 * Cancels the report of a restore that a majority has rolled back. This happens if the only replica that has finished
 * the restore is unreachable while the others fail to start with the restored data.
 */
const abandonRolledBackRestore = async (
  { journal }: GenerationMonitorContext,
  { evidence, quorumHistory }: MonitorState,
): Promise<void> => {
  const restore = journal.current();
  if (restore?.phase !== 'aborted' || !quorumHistory.hasQuorum()) return;
  const rolledBack = { generation: restore.operation.toGeneration, sinceMs: restore.operation.startedAtMs };
  if (evidence.get().reports.some((report) => isSameGeneration(report, rolledBack)))
    await evidence.merge({ abandoned: [toAbandoned(rolledBack)] });
};

/** Keeps the announcement of a newer generation for the next check. Returns false if there is none to keep. */
const noteAnnouncement = (
  { clusterId, generation: ownGeneration, generationSinceMs }: GenerationMonitorContext,
  { announced, evidence }: MonitorState,
  { announcement, generation }: GenerationCaller,
): boolean => {
  if (announcement === undefined || generation <= ownGeneration) return false;
  // This replica may have been restored from an old backup, and have replaced a generation with a higher number.
  if ((announcement.sinceMs ?? 0) < (generationSinceMs ?? 0)) return false;
  if (isAbandoned({ generation, sinceMs: announcement.sinceMs }, evidence.get().abandoned)) return false;
  const response = { ...announcement, clusterId, generation, isEtcdRunning: true, hasQuorum: true, outlived: [] };
  // Only a final generation is announced.
  announced.set(announcement.url, { response: { ...response, isFinal: true }, atMs: systemClock.monotonic() });
  return true;
};

const takeAnnouncements = ({ announced }: MonitorState): PeerResponse[] => {
  const responses = [...announced.values()].map(({ response, atMs }) => ({
    ...response,
    ageMs: response.ageMs === null ? null : response.ageMs + Math.round(systemClock.monotonic() - atMs),
  }));
  announced.clear();
  return responses;
};

/** Records the quorum state in the history whenever the cluster status changes, and saves the history at shutdown. */
const trackQuorum = async (
  { observer, signal }: GenerationMonitorContext,
  quorumHistory: QuorumHistory,
): Promise<void> => {
  for await (const { quorum, leaderId } of observer.feed.watch(signal))
    quorumHistory.note(quorum.hasQuorum && leaderId !== null);
  await quorumHistory.save();
};

const createFenceDeps = async (context: GenerationMonitorContext, state: MonitorState): Promise<FenceDeps> => {
  const { evidence, quorumHistory } = state;
  const { dataDir } = context.paths;
  const restoring = await readUnfinishedRestore(dataDir);
  // Use the current members. Until they are known, use the members that were saved on disk.
  const areMembersKnown = context.observer.feed.get().members.length > 0;
  return {
    client: context.client(),
    clock: systemClock,
    dataDir,
    clusterId: context.clusterId,
    generation: context.generation,
    memberName: context.self().name,
    urls: context.otherReplicaUrls(
      areMembersKnown
        ? []
        : context.cachedMembers.flatMap(({ replicaUrl }) => (replicaUrl === null ? [] : [replicaUrl])),
    ),
    isRestoring: (newer) =>
      newer.generation === restoring?.generation && !(restoring.isAborted && newer.hasQuorum === true),
    // A standby does not take part in a restore. After it has lost the quorum, having seen a quorum when the restore
    // started must not exempt it from fencing.
    quorumHistory:
      context.observer.feed.get().servedBy.role === 'standby' && !quorumHistory.hasQuorum()
        ? { ...quorumHistory, hadQuorumAt: () => false, outlived: () => [] }
        : quorumHistory,
    onRevocationList: context.revokedCertificates.mergeList,
    evidence: evidence.get(),
    onPeerResponse: (response) => evidence.merge(toEvidenceUpdate(context, state, response)),
    isMember: await context.isMember(),
    announced: takeAnnouncements(state),
  };
};

/** The fields of the restore journal that this file needs. */
const RestoreSchema = z.object({ phase: z.string(), operation: z.object({ toGeneration: z.number() }) });

/**
 * Returns the target generation of a cluster restore that is in progress or was aborted on this replica, or null if
 * there is none.
 */
const readUnfinishedRestore = async (
  dataDir: string,
): Promise<{ readonly generation: number; readonly isAborted: boolean } | null> => {
  const text = await readFileIfExists(join(dataDir, 'restore.json'));
  if (text === null) return null;
  try {
    const { phase, operation } = RestoreSchema.parse(JSON.parse(text));
    return phase === 'done' ? null : { generation: operation.toGeneration, isAborted: phase === 'aborted' };
  } catch {
    // The restore module handles an invalid journal by refusing to start.
    return null;
  }
};
