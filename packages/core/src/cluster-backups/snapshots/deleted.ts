/** The schemas and the pure decisions for cluster backups that were deleted and are still recoverable. */
import * as z from 'zod';
import { parseSnapshotTime } from './snapshot-name';

/** `move` is the file that stays behind when the backup directory changes. */
export const DeletionReasonSchema = z.enum(['request', 'retention', 'move']);
export type DeletionReason = z.output<typeof DeletionReasonSchema>;

/** Why a copy was deleted, and when it is removed permanently (Unix milliseconds). It is stored with the copy. */
export const DeletionMarkerSchema = z.object({ reason: DeletionReasonSchema, untilMs: z.number() });
export type DeletionMarker = z.output<typeof DeletionMarkerSchema>;
// @stored backup/deletion
export const DeletionMarkerFileSchema = z.object({ v: z.literal(1), marker: DeletionMarkerSchema });

/** The record that lists a deleted copy in etcd. No copy is removed because of a record. */
// @stored etcd/backups/deleted
export const DeletedCopySchema = DeletionMarkerSchema.extend({
  v: z.literal(1),
  name: z.string(),
  sizeBytes: z.number(),
  isUndeleteRequested: z.boolean().optional(),
});
export type DeletedCopy = z.output<typeof DeletedCopySchema>;

/** Two backups count as separate runs of a schedule if at least this share of its interval is between them. */
const MIN_GAP = 0.9;
/** A run can be late by its own duration, or by a restart of the replica. */
const MAX_DELAY_MS = 3_600_000;

const toTime = (name: string | undefined): number => parseSnapshotTime(name ?? '') ?? Number.NaN;

/**
 * Returns the snapshot that the schedule in a configuration file has just replaced, or null. That requires `newest`
 * later snapshots at the schedule's pace, so a user who creates backups or changes the policy cannot cause it.
 *
 * @param names - The snapshots in the directory, oldest first.
 */
export const findRotatedSnapshot = (
  names: readonly string[],
  { newest, intervalMs }: { readonly newest: number; readonly intervalMs: number },
): string | null => {
  if (names.length <= newest) return null;
  const chain = names.slice(-newest - 1);
  const gapsMs = chain.slice(1).map((name, index) => toTime(name) - toTime(chain[index]));
  const isRegular = gapsMs.every((ms) => ms >= MIN_GAP * intervalMs && ms <= intervalMs + MAX_DELAY_MS);
  return isRegular ? (chain[0] ?? null) : null;
};
