/**
 * Keeps what a replica knows about other generations without reaching their replicas, and rejects all credentials while
 * a report shows that this replica's cluster has missed a newer generation. See DESIGN.md.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import {
  type AbandonedGenerations,
  describeNewerGenerationRemedy,
  type GenerationEvidence,
  GenerationEvidenceSchema,
  type GenerationReport,
  isAbandoned,
  isSameGeneration,
  MAX_ABANDONED,
  MAX_FORMER_URLS,
  MAX_REPORTS,
  toAbandoned,
} from '@quorate/core/cluster-restore/recovery/generation';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { AccessService } from '../../access/access';
import { recordDismissal } from './audit-recovery';
import { type QuorumHistory, readLatestOutlivedGeneration } from './quorum-history';

// @stored data/generation-evidence.json
export const StoredSchema = GenerationEvidenceSchema.extend({
  v: z.literal(1),
  clusterId: z.string(),
  generation: z.number().int().positive(),
  /** The replica URLs of the other members of this generation. They become former URLs in the next generation. */
  memberUrls: z.array(z.string()),
  formerUrls: z.array(z.string()),
});
type Stored = z.output<typeof StoredSchema>;

type EvidenceContext = Pick<
  ServiceContext,
  'clusterId' | 'generation' | 'generationSinceMs' | 'logger' | 'observer' | 'paths'
> & {
  readonly access: Pick<AccessService, 'blockCredentials'>;
};
export type EvidenceUpdate = Partial<GenerationEvidence> & {
  readonly memberUrls?: readonly string[];
  readonly formerUrls?: readonly string[] | undefined;
};

const evidenceFile = (dataDir: string): string => join(dataDir, 'generation-evidence.json');
/** An invalid file is ignored, because the other replicas and the nodes repeat their reports. */
const readStored = async (dataDir: string): Promise<Stored | null> =>
  StoredSchema.safeParse(tryParseJson(await readFileIfExists(evidenceFile(dataDir)))).data ?? null;
const writeStored = (dataDir: string, stored: Stored): Promise<void> =>
  writeFileAtomic(evidenceFile(dataDir), `${JSON.stringify(stored)}\n`);

const outlivedRank = ({ isOutlived }: GenerationReport): number => (isOutlived === true ? 1 : 0);

/**
 * Keeps one report for each generation, with the reports that can block first. The earliest certificate of a generation
 * counts, so that no node can lift a block with a later one. `isOutlived` applies only to the time for which a replica
 * has set it.
 */
const selectReports = (reports: readonly GenerationReport[]): GenerationReport[] =>
  reports
    .toSorted((a, b) => a.issuedAtMs - b.issuedAtMs || outlivedRank(b) - outlivedRank(a))
    .filter((report, index, sorted) => sorted.findIndex((other) => isSameGeneration(other, report)) === index)
    .toSorted((a, b) => outlivedRank(a) - outlivedRank(b) || b.sinceMs - a.sinceMs || b.generation - a.generation)
    .slice(0, MAX_REPORTS);

const selectAbandoned = (ranges: readonly AbandonedGenerations[]): AbandonedGenerations[] =>
  [...new Map(ranges.map((range) => [`${range.generation} ${range.fromMs} ${range.toMs}`, range])).values()]
    .toSorted((a, b) => b.toMs - a.toMs || b.fromMs - a.fromMs || b.generation - a.generation)
    .slice(0, MAX_ABANDONED);

/** `ownSinceMs` is the start of this replica's generation, which has replaced all generations that started earlier. */
const mergeEvidence = (stored: Stored, update: EvidenceUpdate, ownSinceMs = 0): Stored => {
  const abandoned = selectAbandoned([...stored.abandoned, ...(update.abandoned ?? [])]);
  const isOpen = (report: GenerationReport): boolean =>
    (report.generation > stored.generation || ownSinceMs <= (report.replacedSinceMs ?? -1)) &&
    report.sinceMs >= ownSinceMs &&
    !isAbandoned(report, abandoned);
  const formerUrls = new Set([...stored.formerUrls, ...(update.formerUrls ?? [])]);
  return {
    ...stored,
    reports: selectReports([...stored.reports, ...(update.reports ?? [])].filter(isOpen)),
    abandoned,
    memberUrls: update.memberUrls?.toSorted() ?? stored.memberUrls,
    formerUrls: [...formerUrls].toSorted().slice(0, MAX_FORMER_URLS),
  };
};

/** Loads the evidence, and blocks all credentials if an earlier run did. */
export const openGenerationEvidence = async (
  { access, clusterId, generation, generationSinceMs, logger, observer, paths: { dataDir } }: EvidenceContext,
  quorumHistory: Pick<QuorumHistory, 'hadQuorumAt' | 'outlived'>,
) => {
  const empty: Stored = { v: 1, clusterId, generation, reports: [], abandoned: [], memberUrls: [], formerUrls: [] };
  const found = await readStored(dataDir);
  const previous = found?.clusterId === clusterId ? found : empty;
  let stored: Stored = { ...previous, generation };
  let saved = JSON.stringify(previous);
  let lastWrite = Promise.resolve();
  let unblock: (() => void) | null = null;

  /** A cluster that had quorum at the time was not replaced. A copy was started next to it. */
  const wasMissed = (report: GenerationReport): boolean =>
    report.isOutlived !== true &&
    !quorumHistory.hadQuorumAt(report.issuedAtMs) &&
    !quorumHistory.outlived().some((mark) => isSameGeneration(mark, report));
  /** Shares the decision with replicas that were down or not yet members at the time. A future time is not known. */
  const markOutlived = (): void => {
    const outlived = stored.reports.filter((report) => !wasMissed(report) && report.issuedAtMs <= systemClock.now());
    stored = mergeEvidence(stored, { reports: outlived.map((report) => ({ ...report, isOutlived: true })) });
  };
  const updateBlock = (): void => {
    const report = stored.reports.find(wasMissed);
    if (report === undefined) {
      unblock?.();
      unblock = null;
      return;
    }
    const message = `this replica rejects all credentials, because the cluster has moved to generation ${report.generation} without it`;
    unblock ??= access.blockCredentials(new AppError('STARTING', { message, hint: describeNewerGenerationRemedy() }));
  };
  const describe = () => {
    const report = stored.reports.find(wasMissed) ?? stored.reports[0];
    return report ? { holder: report.holder, newerGeneration: report.generation, isBlocking: unblock !== null } : null;
  };
  const write = async (): Promise<void> => {
    const text = JSON.stringify(stored);
    if (text === saved) return;
    await writeStored(dataDir, stored);
    saved = text;
  };
  const merge = (update: EvidenceUpdate): Promise<void> => {
    const before = describe();
    stored = mergeEvidence(stored, update, generationSinceMs ?? 0);
    markOutlived();
    updateBlock();
    if (!isDeepStrictEqual(before, describe())) observer.rebuildStatus();
    lastWrite = lastWrite
      .then(write)
      .catch((error: unknown) => logger.warn({ err: error }, 'failed to save the evidence of other generations'));
    return lastWrite;
  };
  await merge({ formerUrls: previous.generation === generation ? [] : previous.memberUrls });
  return {
    /** Adds evidence, which applies immediately. Resolves when it is saved. The next call retries a failed write. */
    merge,
    get: (): GenerationEvidence => ({ reports: stored.reports, abandoned: stored.abandoned }),
    /** Returns the replica URLs of the members of earlier generations. Some may be members again. */
    formerUrls: (): readonly string[] => stored.formerUrls,
    /** Returns the facts for the health check, or null if no generation is reported. */
    describe,
  };
};
export type GenerationEvidenceStore = Awaited<ReturnType<typeof openGenerationEvidence>>;

/**
 * Marks all reported generations as abandoned, and returns the highest number. The caller must hold the data
 * directory's lock.
 *
 * @throws AppError `NOT_FOUND` if no generation is reported.
 */
export const dismissNewerGeneration = async (dataDir: string): Promise<number> => {
  const stored = await readStored(dataDir);
  if (stored === null || stored.reports.length === 0)
    throw new AppError('NOT_FOUND', {
      message: 'no newer generation has been reported to this replica',
      hint: 'There is nothing to dismiss.',
    });
  // This comes first, so that a crash cannot leave a dismissal without an audit entry.
  for (const { generation, holder } of stored.reports)
    await recordDismissal(dataDir, { generation, holder, atMs: systemClock.now() });
  await writeStored(dataDir, mergeEvidence(stored, { abandoned: stored.reports.map(toAbandoned) }));
  return Math.max(...stored.reports.map(({ generation }) => generation));
};

/**
 * Returns the highest generation that is known to exist or to have existed elsewhere. A recovery or a restore on this
 * host must not reuse it.
 */
export const readLatestOtherGeneration = async (dataDir: string): Promise<number> => {
  const { reports = [], abandoned = [] } = (await readStored(dataDir)) ?? {};
  const known = [...reports, ...abandoned].map(({ generation }) => generation);
  return Math.max(await readLatestOutlivedGeneration(dataDir), ...known);
};
