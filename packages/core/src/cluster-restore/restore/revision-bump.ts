// Computes how far a restore advances etcd's revision, so that the cluster never uses a revision twice.

/**
 * The safety margin. It is far more than the writes that can go unnoticed between two snapshots or during a restore.
 */
export const REVISIONS_SKIPPED = 1_000_000_000n;

/**
 * Returns the amount to add to a snapshot's revision. Either input is null if unknown.
 *
 * @param reached - The highest revision that the cluster is known to have reached, in any generation.
 * @param snapshot - The snapshot's revision, or a lower bound for it.
 */
export const revisionBump = ({
  reached,
  snapshot,
}: {
  readonly reached: bigint | string | null;
  readonly snapshot: bigint | string | null;
}): bigint => {
  const ahead = BigInt(reached ?? 0) - BigInt(snapshot ?? 0);
  return REVISIONS_SKIPPED + (ahead > 0n ? ahead : 0n);
};

/**
 * Returns the first revision of the data from a restore, even if that restore was undone. Returns 0 if there was no
 * restore or the revision is unknown.
 */
export const firstRestoredRevision = (
  operation: { readonly reachedRevision?: string | undefined } | undefined,
): bigint => (operation?.reachedRevision === undefined ? 0n : BigInt(operation.reachedRevision) + REVISIONS_SKIPPED);

/** Returns the highest of the revisions, or 0 for an empty list. */
export const maxRevision = (revisions: readonly bigint[]): bigint =>
  revisions.reduce((max, revision) => (revision - max > 0n ? revision : max), 0n);
