/**
 * Decides whether a member may start with the data on its disk.
 *
 * Data can be older than what the member once had, for example after a VM was restored or a directory was copied. Such
 * data lacks entries that the member acknowledged. Those entries count as stored on a majority, so the next failure
 * could lose them. etcd does not detect this.
 */
import * as z from 'zod';

/** The response of `GET /v1/replica/known/<member id>`: what another replica knows about a member that is starting. */
export const KnownMemberResponseSchema = z.object({
  /** The highest log index that the responder has seen the member report, or null if it has seen none. */
  index: z.string().regex(/^\d+$/).nullable(),
  /** Whether the cluster has quorum without the starting member. */
  hasQuorum: z.boolean(),
  /** True if the responder itself started with stale data, because there was no quorum otherwise. */
  hasStaleData: z.boolean(),
});
export type KnownMemberResponse = z.output<typeof KnownMemberResponseSchema>;

export type StartFacts = {
  /** The last index of the log on this host's disk. */
  readonly ownIndex: bigint;
  /** The index that this replica last recorded for the member, or null if there is none. */
  readonly notedIndex: bigint | null;
  /** The responses of the reachable replicas. */
  readonly others: readonly KnownMemberResponse[];
  /** The number of other voters, including those that did not respond. */
  readonly otherVoters: number;
  /** The time since the other replicas were first asked. */
  readonly waitedMs: number;
};

/**
 * How long to wait if all voters respond. This allows for an election among replicas that start at the same time on a
 * busy host.
 */
const ELECTION_WAIT_MS = 15_000;
/**
 * How long to wait if some voters do not respond, which allows a slow host to boot. After that, the cluster needs this
 * member for quorum.
 */
const MISSING_VOTER_WAIT_MS = 120_000;

/**
 * Decides what a starting member does.
 * - `start`: the data is up to date, or no better data is available. Replicas that were rolled back together continue
 *   together.
 * - `refuse`: the data is stale, and a running quorum has a newer log.
 * - `wait`: the outcome is not known yet.
 */
export const decideStart = ({
  ownIndex,
  notedIndex,
  others,
  otherVoters,
  waitedMs,
}: StartFacts): 'start' | 'refuse' | 'wait' => {
  const isStale = highestKnownIndex(notedIndex, others) > ownIndex;
  if (!isStale || otherVoters === 0) return 'start';
  const withQuorum = others.filter(({ hasQuorum }) => hasQuorum);
  // If the quorum also started from stale data, this member was rolled back together with it and may start.
  if (withQuorum.length > 0) return withQuorum.some(({ hasStaleData }) => hasStaleData) ? 'start' : 'refuse';
  if (others.length === 0) return 'wait';
  return waitedMs >= (others.length >= otherVoters ? ELECTION_WAIT_MS : MISSING_VOTER_WAIT_MS) ? 'start' : 'wait';
};

/** Returns the highest log index that the member is known to have had, or 0 if none is known. */
export const highestKnownIndex = (
  notedIndex: bigint | null,
  others: readonly Pick<KnownMemberResponse, 'index'>[],
): bigint =>
  others.reduce(
    (newest, { index }) => (index !== null && BigInt(index) > newest ? BigInt(index) : newest),
    notedIndex ?? 0n,
  );
