/**
 * The stored record that says whether a cluster is suspended, and which lineage it belongs to.
 *
 * A suspended cluster has no external effects: it runs no jobs and sends no alerts or uploads. A cluster that starts
 * from another cluster's data begins a new lineage, and is suspended until an administrator confirms that it replaces
 * the original. A cluster that was never restored or recovered has no record and is the original.
 */
import * as z from 'zod';

/**
 * The reasons for a suspension. `restored`: the data came from a snapshot. `cloned`: another cluster with the same
 * identity has been running for longer.
 */
export const SUSPENSION_REASONS = ['restored', 'cloned'] as const;

const LineageSchema = z.string().regex(/^[a-z0-9-]{0,40}$/);

/** The stored suspension and lineage of a cluster. */
// @stored etcd/suspension/state
export const SuspensionRecordSchema = z.object({
  v: z.literal(1),
  /** The name of the lineage, which is also the folder for the cluster's uploaded backups. Empty for the original. */
  lineage: LineageSchema,
  /** The ancestor lineages, oldest first. The cluster reads their backups but never modifies them. */
  former: z.array(LineageSchema),
  /** The suspension, with a message for users. Null if the cluster is not suspended. */
  hold: z.object({ reason: z.enum(SUSPENSION_REASONS), message: z.string(), sinceMs: z.number() }).nullable(),
  /** Set if another cluster writes to the same backup location (`place`). This cluster then stops writing there. */
  contested: z.object({ place: z.string(), message: z.string(), sinceMs: z.number() }).nullable(),
  /** The latest takeover: who confirmed that this cluster replaces the original, and when. */
  confirmation: z.object({ by: z.string(), atMs: z.number() }).nullable(),
});
export type SuspensionRecord = z.output<typeof SuspensionRecordSchema>;
export type Suspension = NonNullable<SuspensionRecord['hold']>;

/** The state of a cluster that has no stored record. */
export const ORIGINAL_CLUSTER: SuspensionRecord = {
  v: 1,
  lineage: '',
  former: [],
  hold: null,
  contested: null,
  confirmation: null,
};

/**
 * Builds a lineage name such as "g3-1f0a9c". The random hex suffix distinguishes clusters that were restored from the
 * same snapshot.
 */
export const formatLineage = (generation: number, random: string): string => `g${generation}-${random}`;

/**
 * Returns the record for a new lineage that descends from the current one. Replaces the suspension and the takeover
 * confirmation, and clears any backup location conflict.
 */
export const withNewLineage = (
  before: SuspensionRecord,
  { lineage, hold, confirmation }: Pick<SuspensionRecord, 'lineage' | 'hold' | 'confirmation'>,
): SuspensionRecord => ({
  ...before,
  lineage,
  former: [...before.former, before.lineage],
  hold,
  contested: null,
  confirmation,
});

/**
 * Returns the record after a takeover, which lifts the suspension. The cluster switches to the new `lineage` only if
 * another cluster writes to its current one.
 */
export const withTakeover = (
  before: SuspensionRecord,
  { lineage, confirmation }: { readonly lineage: string; readonly confirmation: SuspensionRecord['confirmation'] },
): SuspensionRecord =>
  before.contested !== null || before.hold?.reason === 'cloned'
    ? withNewLineage(before, { lineage, hold: null, confirmation })
    : { ...before, hold: null, confirmation };

/**
 * Returns the record after a quorum recovery, or undefined if this generation already has its own lineage. A recovery
 * starts a new lineage because the lost replicas may still be running somewhere. It does not suspend the cluster.
 */
export const withRecoveryLineage = (
  before: SuspensionRecord,
  { generation, random }: { readonly generation: number; readonly random: string },
): SuspensionRecord | undefined =>
  before.lineage.startsWith(formatLineage(generation, ''))
    ? undefined
    : withNewLineage(before, { ...before, lineage: formatLineage(generation, random) });
