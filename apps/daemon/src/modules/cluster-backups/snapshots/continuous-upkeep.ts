/** The tasks of continuous backup that maintain the uploaded segments: finding missing ones and deleting old ones. */
import {
  type ContinuousRecord,
  coversRevisions,
  createObsoleteSegmentFilter,
  segmentName,
} from '@quorate/core/cluster-backups/snapshots/continuous';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { errorChain } from '@quorate/core/errors/app-error';
import type { ObjectStore } from '@quorate/host/object-store';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalPass } from '@quorate/kit/external-gate';
import type { Logger } from '@quorate/kit/logger';
import { listBucketSnapshots, listSegments } from './segments';

/** The part of an upload session that these tasks use. The uploader updates `progress` in place. */
type UpkeepSession = {
  readonly objects: ObjectStore;
  readonly location: { readonly folder: string; readonly segmentFolder: string };
  readonly progress: ContinuousRecord;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly externalPass: ExternalPass;
  readonly snapshots: (signal: AbortSignal) => Promise<readonly Snapshot[]>;
};

/** How often the bucket is searched for missing segments. One request lists a thousand segments. */
const SEGMENT_CHECK_INTERVAL_MS = 5 * 60_000;
const BASE_POLL_INTERVAL_MS = 1_000;

/** Requests a new base snapshot if a segment that follows the base is missing, because a replay would stop there. */
export const checkSegments = async (session: UpkeepSession): Promise<never> => {
  const { objects, location, progress, clock, logger, externalPass } = session;
  const check = async (): Promise<void> => {
    const { base, generation, upTo } = progress;
    const revision = (await session.snapshots(externalPass)).find(({ name }) => name === base)?.revision;
    if (revision == null) return;
    const segments = await listSegments(objects, location.segmentFolder, externalPass);
    const isComplete = coversRevisions(segments, { generation, after: BigInt(revision), upTo: BigInt(upTo) });
    // The segments of a former base may have been pruned during the listing.
    if (isComplete || progress.base !== base) return;
    logger.warn({ base }, 'a continuous backup segment is missing; restarting from a new base backup');
    Object.assign(progress, { after: progress.upTo, base: null });
  };
  for (; ; await clock.sleep(SEGMENT_CHECK_INTERVAL_MS, externalPass))
    await check().catch((error: unknown) => {
      externalPass.throwIfAborted();
      logger.warn({ chain: errorChain(error) }, 'failed to list the continuous backup segments');
    });
};

/**
 * Deletes obsolete segments whenever the base snapshot changes. The decision uses the bucket's contents instead of the
 * catalog. After a failure, the segments remain until the base changes again.
 */
export const pruneSegments = async (session: UpkeepSession): Promise<never> => {
  const { objects, location, progress, clock, logger, externalPass } = session;
  for (let base: string | null = null; ; await clock.sleep(BASE_POLL_INTERVAL_MS, externalPass)) {
    if (progress.base === null || progress.base === base) continue;
    base = progress.base;
    try {
      const stored = (await listBucketSnapshots(objects, location.folder, externalPass)).filter(
        ({ folder }) => folder === location.folder,
      );
      const bases = stored.flatMap(({ manifest, deletion }) =>
        manifest?.cluster && manifest.revision && manifest.origin !== 'imported'
          ? [
              {
                generation: manifest.cluster.generation,
                revision: BigInt(manifest.revision),
                deleted: deletion?.reason,
              },
            ]
          : [],
      );
      if (stored.some(({ manifest }) => !manifest?.cluster || !manifest.revision)) continue;
      const obsolete = (await listSegments(objects, location.segmentFolder, externalPass)).filter(
        createObsoleteSegmentFilter(bases, progress.generation),
      );
      for (const segment of obsolete) await objects.remove(location.segmentFolder + segmentName(segment), externalPass);
      if (obsolete.length > 0) logger.info({ segments: obsolete.length }, 'deleted old continuous backup segments');
    } catch (error) {
      externalPass.throwIfAborted();
      logger.warn({ chain: errorChain(error) }, 'failed to delete old continuous backup segments');
    }
  }
};
