/**
 * Whether a member may start with the data it finds. Data that are older than what the member had once (a restored virtual machine, a copied directory)
 * miss entries that it confirmed: counted as kept by a majority, they would be lost with the next failure. etcd itself does not see it. Pure.
 */
import { z } from 'zod';

/** `GET /v1/replica/known/<member id>`: what another replica knows of a member that is about to start. */
export const KnownMemberAnswerSchema = z.object({
  /** The newest entry of the log that it heard the member have; null: it has not heard of it. */
  index: z.string().regex(/^\d+$/).nullable(),
  /** A quorum lives without the member that asks. */
  hasQuorum: z.boolean(),
  /** It was itself started with older data, because there was no quorum without them. */
  wentBack: z.boolean(),
});
export type KnownMemberAnswer = z.output<typeof KnownMemberAnswerSchema>;

export type StartFacts = {
  /** Where the log on this disk ends. */
  readonly ownIndex: bigint;
  /** What this replica noted itself; null: nothing about this member. */
  readonly notedIndex: bigint | null;
  /** Replicas that answer. */
  readonly others: readonly KnownMemberAnswer[];
  /** Other voters, whether they answer or not. */
  readonly otherVoters: number;
  /** Since anybody was asked first. */
  readonly waitedMs: number;
};

/** Elections of replicas that start at the same time as this one, on a busy host. */
const ALL_ANSWER_MS = 15_000;
/** Without those that are missing the cluster needs this one: it has waited for them as long as a slow host boots. */
const SOME_ANSWER_MS = 120_000;

/**
 * `start`: the data are as new as anybody knows, or nobody can do better: replicas that went back together go on together.
 * `refuse`: a quorum lives, and its log outranks this one. `wait`: that is not known yet.
 */
export const judgeStart = ({
  ownIndex,
  notedIndex,
  others,
  otherVoters,
  waitedMs,
}: StartFacts): 'start' | 'refuse' | 'wait' => {
  const isOlder = newestOf(notedIndex, others) > ownIndex;
  if (!isOlder || otherVoters === 0) return 'start';
  const living = others.filter(({ hasQuorum }) => hasQuorum);
  // A quorum that began with old data itself is one of those that went back together: this one belongs to it.
  if (living.length > 0) return living.some(({ wentBack }) => wentBack) ? 'start' : 'refuse';
  if (others.length === 0) return 'wait';
  return waitedMs >= (others.length >= otherVoters ? ALL_ANSWER_MS : SOME_ANSWER_MS) ? 'start' : 'wait';
};

/** The newest entry that anybody knows the member to have had; 0 when nobody does. */
export const newestOf = (notedIndex: bigint | null, others: readonly Pick<KnownMemberAnswer, 'index'>[]): bigint =>
  others.reduce(
    (newest, { index }) => (index !== null && BigInt(index) > newest ? BigInt(index) : newest),
    notedIndex ?? 0n,
  );
