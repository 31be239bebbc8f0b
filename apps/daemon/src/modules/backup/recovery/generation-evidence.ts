/**
 * Keeps what a replica knows about other generations without reaching their replicas, and rejects all credentials while
 * a report shows that this replica's cluster has missed a newer generation. See DESIGN.md.
 */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import {
  describeNewerGenerationRemedy,
  type GenerationEvidence,
  GenerationEvidenceSchema,
  type GenerationReport,
  MAX_FORMER_URLS,
} from '@quorate/core/recovery/generation';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { AccessService } from '../../access/access';
import { readMemberCache } from '../../cluster/health/member-cache';
import { readIdentity } from '../../cluster/supervisor/identity';
import { recordDismissal } from './audit-recovery';
import { type QuorumHistory, readLatestOutlivedGeneration } from './quorum-history';
import { readRecoveryState } from './recovery-state';

const StoredSchema = GenerationEvidenceSchema.extend({
  v: z.literal(1),
  clusterId: z.string(),
  generation: z.number().int().positive(),
  formerUrls: z.array(z.string()),
});
type Stored = z.output<typeof StoredSchema>;

type EvidenceContext = Pick<
  ServiceContext,
  'clusterId' | 'generation' | 'generationSinceMs' | 'logger' | 'observer' | 'paths'
> & {
  readonly access: Pick<AccessService, 'blockCredentials'>;
};
type EvidenceUpdate = Partial<GenerationEvidence> & { readonly formerUrls?: readonly string[] | undefined };

const evidenceFile = (dataDir: string): string => join(dataDir, 'generation-evidence.json');
/** An invalid file is ignored, because the other replicas and the nodes repeat their reports. */
const readStored = async (dataDir: string): Promise<Stored | null> =>
  StoredSchema.safeParse(tryParseJson(await readFileIfExists(evidenceFile(dataDir)))).data ?? null;
const writeStored = (dataDir: string, stored: Stored): Promise<void> =>
  writeFileAtomic(evidenceFile(dataDir), `${JSON.stringify(stored)}\n`);

const findOpenReport = ({ report, abandoned }: GenerationEvidence): GenerationReport | null =>
  report !== null && report.generation > abandoned ? report : null;

/**
 * Prefers the earliest certificate of a generation, so that no node can lift a block with a later certificate.
 * `isOutlived` applies only to the time for which a replica has set it.
 */
const supersedes = (report: GenerationReport, known: GenerationReport | null): boolean => {
  if (known === null) return true;
  if (report.generation !== known.generation) return report.generation > known.generation;
  if (report.issuedAtMs !== known.issuedAtMs) return report.issuedAtMs < known.issuedAtMs;
  return report.isOutlived === true && known.isOutlived !== true;
};

const mergeEvidence = (stored: Stored, { report, abandoned = 0, formerUrls = [] }: EvidenceUpdate): Stored => ({
  ...stored,
  report: report && report.generation > stored.generation && supersedes(report, stored.report) ? report : stored.report,
  abandoned: Math.max(stored.abandoned, abandoned),
  formerUrls: [...new Set([...stored.formerUrls, ...formerUrls])].toSorted().slice(0, MAX_FORMER_URLS),
});

/** Returns what this host's own recovery contributes: the generation that it undid, or the members that it left. */
const readOwnRecovery = async (dataDir: string, generation: number): Promise<EvidenceUpdate> => {
  const state = await readRecoveryState(dataDir);
  if (state?.phase === 'undone' && state.fromGeneration === generation) {
    // The undo also discards the generations of any restores that followed the recovery.
    const folder = state.undoneFolder === null ? null : join(dataDir, 'set-aside', state.undoneFolder);
    const undone = folder === null ? null : await readIdentity(folder).catch(() => null);
    return { abandoned: Math.max(state.toGeneration, undone?.generation ?? 0) };
  }
  if (state?.phase !== 'done' || state.toGeneration !== generation || state.folder === null) return {};
  const members = await readMemberCache(join(dataDir, 'set-aside', state.folder));
  return { formerUrls: members.flatMap(({ replicaUrl }) => replicaUrl ?? []) };
};

/** Loads the evidence, and blocks all credentials if an earlier run did. Throws like `readRecoveryState`. */
export const openGenerationEvidence = async (
  { access, clusterId, generation, generationSinceMs, logger, observer, paths: { dataDir } }: EvidenceContext,
  quorumHistory: Pick<QuorumHistory, 'hadQuorumAt' | 'outlived'>,
) => {
  const previous = await readStored(dataDir);
  let stored: Stored = { v: 1, clusterId, generation, report: null, abandoned: 0, formerUrls: [] };
  if (previous?.clusterId === clusterId)
    stored = previous.generation === generation ? previous : { ...stored, formerUrls: previous.formerUrls };
  /** After a restore of an old backup, reports can name a higher generation that this one has replaced. */
  const isReplaced = (report?: GenerationReport | null): boolean =>
    (report?.issuedAtMs ?? 0) < (generationSinceMs ?? 0);
  // This host may have joined a restored cluster that has the same generation number as its previous cluster.
  if (isReplaced(stored.report)) stored = { ...stored, report: null };
  let saved = JSON.stringify(previous?.clusterId === clusterId ? previous : stored);
  let lastWrite = Promise.resolve();
  let unblock: (() => void) | null = null;

  /** A cluster that had quorum at the time was not replaced. A copy was started next to it. */
  const wasMissed = (report: GenerationReport): boolean =>
    report.isOutlived !== true &&
    !quorumHistory.hadQuorumAt(report.issuedAtMs) &&
    quorumHistory.outlived().every((mark) => mark.generation !== report.generation);
  /** Shares the decision with replicas that were down or not yet members at the time. A future time is not known. */
  const markOutlived = (): void => {
    const report = findOpenReport(stored);
    if (report !== null && !wasMissed(report) && report.issuedAtMs <= systemClock.now())
      stored = mergeEvidence(stored, { report: { ...report, isOutlived: true } });
  };
  const updateBlock = (): void => {
    const report = findOpenReport(stored);
    if (report === null || !wasMissed(report)) {
      unblock?.();
      unblock = null;
      return;
    }
    const message = `this replica rejects all credentials, because the cluster has moved to generation ${report.generation} without it`;
    unblock ??= access.blockCredentials(new AppError('STARTING', { message, hint: describeNewerGenerationRemedy() }));
  };
  const write = async (): Promise<void> => {
    const text = JSON.stringify(stored);
    if (text === saved) return;
    await writeStored(dataDir, stored);
    saved = text;
  };
  const merge = (update: EvidenceUpdate): Promise<void> => {
    const before = { report: findOpenReport(stored), unblock };
    stored = mergeEvidence(stored, isReplaced(update.report) ? { ...update, report: null } : update);
    markOutlived();
    updateBlock();
    if (before.report !== findOpenReport(stored) || before.unblock !== unblock) observer.rebuildStatus();
    lastWrite = lastWrite
      .then(write)
      .catch((error: unknown) => logger.warn({ err: error }, 'failed to save the evidence of other generations'));
    return lastWrite;
  };
  await merge(await readOwnRecovery(dataDir, generation));
  return {
    /** Adds evidence, which applies immediately. Resolves when it is saved. The next call retries a failed write. */
    merge,
    get: (): GenerationEvidence => ({ report: stored.report, abandoned: stored.abandoned }),
    /** Returns the replica URLs of the members from before a quorum recovery. Some may be members again. */
    formerUrls: (): readonly string[] => stored.formerUrls,
    /** Returns the facts for the health check, or null if no report is open. */
    describe: () => {
      const report = findOpenReport(stored);
      return report && { holder: report.holder, newerGeneration: report.generation, isBlocking: unblock !== null };
    },
  };
};
export type GenerationEvidenceStore = Awaited<ReturnType<typeof openGenerationEvidence>>;

/**
 * Marks the reported generation as abandoned, and returns its number. The caller must hold the data directory's lock.
 *
 * @throws AppError `NOT_FOUND` if no report is open.
 */
export const dismissNewerGeneration = async (dataDir: string): Promise<number> => {
  const stored = await readStored(dataDir);
  const report = stored && findOpenReport(stored);
  if (stored === null || report === null)
    throw new AppError('NOT_FOUND', {
      message: 'no newer generation has been reported to this replica',
      hint: 'There is nothing to dismiss.',
    });
  // This comes first, so that a crash cannot leave a dismissal without an audit entry.
  await recordDismissal(dataDir, { generation: report.generation, holder: report.holder, atMs: systemClock.now() });
  await writeStored(dataDir, { ...stored, abandoned: report.generation });
  return report.generation;
};

/**
 * Returns the highest generation that is known to exist or to have existed elsewhere. A recovery or a restore on this
 * host must not reuse it.
 */
export const readLatestOtherGeneration = async (dataDir: string): Promise<number> => {
  const stored = await readStored(dataDir);
  return Math.max(await readLatestOutlivedGeneration(dataDir), stored?.abandoned ?? 0, stored?.report?.generation ?? 0);
};
