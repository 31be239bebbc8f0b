/** Far more than a cluster writes without anybody knowing: between two snapshots, or while it is being restored. */
export const REVISIONS_SKIPPED = 1_000_000_000n;

/**
 * By how much the revision of a snapshot is raised, so that none is given out twice. `reached`: the
 * highest that the cluster is known to have had, in any generation. `snapshot`: its revision, or one below. Null: not known. Pure.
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

/** Where the revisions of the data of this restore began, also if it was taken back; 0 where there was none, or that is not known. */
export const beginningOf = (operation: { readonly reachedRevision?: string | undefined } | undefined): bigint =>
  operation?.reachedRevision === undefined ? 0n : BigInt(operation.reachedRevision) + REVISIONS_SKIPPED;

/** The highest of them. */
export const highest = (revisions: readonly bigint[]): bigint =>
  revisions.reduce((most, one) => (one - most > 0n ? one : most), 0n);
