/**
 * Decides which HA lease a replica grants, and which lease it must assume that nodes hold, while `node.lease` changes.
 * The invariant is that no replica grants more than any other replica's `longestMs`. The daemon's
 * `modules/settings/DESIGN.md` has the argument.
 */

/** All values are in milliseconds. */
export type LeaseLimits = {
  /** The lease that this replica grants to nodes. */
  readonly grantedMs: number;
  /** The longest lease that a node may hold, from any replica. */
  readonly longestMs: number;
  /** The longest lease that a replica is configured with. */
  readonly neededMs: number;
  /**
   * The monotonic time since which no replica can have granted more than `neededMs`, or null if that is unknown.
   * `stateId` identifies the edit and the processes for which that holds.
   */
  readonly steady: { readonly stateId: string; readonly sinceMs: number } | null;
};

/** What a replica has reported. `edit` is the edit of the settings that the replica has applied. */
type PeerReport = {
  readonly edit: string | null;
  readonly startedAtMs: number;
  readonly lease: { readonly configuredMs: number; readonly longestMs: number };
};

export type LeaseObservation = {
  /** The current edit of the settings. */
  readonly edit: string | null;
  /** This replica's `node.lease`. */
  readonly configuredMs: number;
  /** The report of every other member, or null for a member that has not reported yet. */
  readonly peers: readonly (PeerReport | null)[];
  /** True if this replica has never reported, so that it may have missed a longer lease. */
  readonly isNew: boolean;
  /** False in a suspended cluster, whose nodes may still get leases from the original cluster. */
  readonly controlsNodes: boolean;
  /** The monotonic time. */
  readonly nowMs: number;
};

/** Returns the limits after a linearizable read of the settings and the reports. */
export const planLeaseLimits = (before: LeaseLimits, observed: LeaseObservation): LeaseLimits => {
  const { edit, configuredMs, peers, isNew, controlsNodes, nowMs } = observed;
  const reports = peers.filter((peer) => peer !== null);
  const neededMs = Math.max(configuredMs, ...reports.map((peer) => peer.lease.configuredMs));
  const inheritedMs = isNew ? reports.map((peer) => peer.lease.longestMs) : [];
  const heldMs = Math.max(before.longestMs, neededMs, ...inheritedMs);
  // After an edit or a restart, a replica may have granted a longer lease for a time that this replica did not observe.
  const stateId = JSON.stringify([edit, reports.map(({ startedAtMs }) => startedAtMs).sort()]);
  const isKnown = controlsNodes && !isNew && peers.every((peer) => peer?.edit === edit);
  const sinceMs = before.steady?.stateId === stateId ? before.steady.sinceMs : nowMs;
  const hasExpired = isKnown && nowMs - sinceMs >= heldMs;
  return {
    grantedMs: Math.min(configuredMs, ...peers.map((peer) => peer?.lease.longestMs ?? before.grantedMs)),
    longestMs: hasExpired ? neededMs : heldMs,
    neededMs,
    steady: isKnown ? { stateId, sinceMs } : null,
  };
};
