/**
 * Pure logic of continuous backup, which uploads every etcd revision to the object store in objects called segments.
 * Defines the progress record, the segment names, and which segments can be deleted.
 */

import * as z from 'zod';
import type { DeletionReason } from './deleted';

const RevisionSchema = z.string().regex(/^\d{1,19}$/);

/** The progress record. The replica that holds the continuous backup lock updates it every few seconds. */
// @stored etcd/backups/continuous
export const ContinuousRecordSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  /** The object store location. The revisions in this record are valid only for this location and generation. */
  place: z.string(),
  generation: z.number(),
  /** The object store contains every revision after `after`, up to and including `upTo`. */
  after: RevisionSchema,
  upTo: RevisionSchema,
  /** The newest uploaded snapshot onto which the segments can be replayed, or null if there is none yet. */
  base: z.string().nullable(),
  /**
   * All writes acknowledged before this time can be restored. Null if nothing has become restorable since `sinceMs`.
   */
  completeAtMs: z.number().nullable(),
  sinceMs: z.number(),
  /** The longest period of writes that could have been lost since the previous update of this record. */
  lagMs: z.number(),
  atMs: z.number(),
  problem: z.string().nullable(),
});
export type ContinuousRecord = z.output<typeof ContinuousRecordSchema>;

/** The status of continuous backup, as the API reports it. */
export const ContinuousStatusSchema = ContinuousRecordSchema.pick({
  replica: true,
  place: true,
  base: true,
  lagMs: true,
  problem: true,
}).extend({
  /** Whether the lag is large enough to fail a health check. */
  isBehind: z.boolean(),
});
export type ContinuousStatus = z.output<typeof ContinuousStatusSchema>;

/** The interval at which the progress record is written to etcd. */
export const PROGRESS_REPORT_INTERVAL_MS = 10_000;
const MAX_HEALTHY_LAG_MS = 30_000;

/**
 * Computes the status from the progress record. If the record is stale, has no base snapshot or reports a problem, the
 * lag is the time since the backup was last complete.
 */
export const toContinuousStatus = (record: ContinuousRecord, nowMs: number): ContinuousStatus => {
  const { replica, place, base } = record;
  const isStale = Math.abs(nowMs - record.atMs) > 2 * PROGRESS_REPORT_INTERVAL_MS;
  const problem =
    record.problem ??
    (base === null
      ? 'the object store does not contain a base backup yet'
      : isStale
        ? 'no host is uploading changes'
        : null);
  const lagMs = Math.round(problem === null ? record.lagMs : Math.abs(nowMs - (record.completeAtMs ?? record.sinceMs)));
  return { replica, place, base, lagMs, problem, isBehind: lagMs > MAX_HEALTHY_LAG_MS };
};

/** A range of complete revisions, from `first` to `last` inclusive. */
export type Segment = { readonly generation: number; readonly first: bigint; readonly last: bigint };

/**
 * Returns the folder of the segments: "prod/4f0c…/g2-1f0a9c/" maps to "prod/4f0c….changes/g2-1f0a9c/". Segments are
 * stored outside the snapshot folder, because that folder is listed often and must stay small.
 */
export const getSegmentFolder = (folder: string, clusterFolder: string): string =>
  `${clusterFolder.slice(0, -1)}.changes/${folder.slice(clusterFolder.length)}`;

const padRevision = (revision: bigint): string => String(revision).padStart(19, '0');
/** Returns a segment's object name. Revisions are zero-padded, so that a generation's names sort by revision. */
export const segmentName = ({ generation, first, last }: Segment): string =>
  `${generation}-${padRevision(first)}-${padRevision(last)}.seg`;

/** Parses a segment's object name. Returns null for other names, including names in a subfolder. */
export const parseSegmentName = (name: string): Segment | null => {
  const [, generation, first = '', last = ''] = /^(\d{1,9})-(\d{19})-(\d{19})\.seg$/.exec(name) ?? [];
  return generation === undefined ? null : { generation: Number(generation), first: BigInt(first), last: BigInt(last) };
};

/** Segments are kept for this many of a generation's newest snapshots, because the newest one may be corrupt. */
const BASES_KEPT = 2;

type Base = { readonly generation: number; readonly revision: bigint; readonly deleted?: DeletionReason | undefined };

/**
 * Returns a predicate that is true for segments that no snapshot needs anymore. All segments of the current generation
 * are kept until that generation has a snapshot in the object store. A deleted snapshot that is still recoverable keeps
 * the segments that it would need, and does not take the place of another snapshot.
 */
export const createObsoleteSegmentFilter = (snapshots: readonly Base[], currentGeneration: number) => {
  const newestFirst = snapshots.toSorted((a, b) => Number(b.revision - a.revision));
  return ({ generation, last }: Segment): boolean => {
    const all = newestFirst.filter((snapshot) => snapshot.generation === generation);
    if (all.length === 0) return generation < currentGeneration;
    const needing = [
      ...all.slice(0, BASES_KEPT),
      ...all.filter(({ deleted }) => deleted === undefined).slice(0, BASES_KEPT),
      ...all.filter(({ deleted }) => deleted === 'request'),
    ];
    return needing.every(({ revision }) => last <= revision);
  };
};

/** Returns whether the segments contain every revision of a generation above `after`, up to and including `upTo`. */
export const coversRevisions = (
  segments: readonly Segment[],
  { generation, after, upTo }: { readonly generation: number; readonly after: bigint; readonly upTo: bigint },
): boolean => {
  let covered = after;
  for (const segment of segments.toSorted((a, b) => Number(a.first - b.first)))
    if (segment.generation === generation && segment.first <= covered + 1n && segment.last > covered)
      covered = segment.last;
  return covered >= upTo;
};
