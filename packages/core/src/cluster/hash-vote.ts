/** Finds members with corrupt data by comparing the hashes of the voters' key-value stores at the same revision. */

export type MemberHash = {
  readonly id: string;
  readonly name: string;
  readonly hash: number;
  /** A hash covers the history since the last compaction, so two hashes are comparable only if this value is equal. */
  readonly compactRevision: string;
};

export type HashVerdict =
  /** All comparable hashes are equal, or there is nothing to compare. */
  | { readonly kind: 'same'; readonly compared: number }
  /** A majority of all voters agrees (`right`), and the members in `wrong` differ. */
  | { readonly kind: 'minority'; readonly wrong: readonly MemberHash[]; readonly right: readonly MemberHash[] }
  /** The hashes differ, and no majority agrees. */
  | { readonly kind: 'split'; readonly hashes: readonly MemberHash[] };

/**
 * Compares the hashes of the voters that responded.
 *
 * @param voters - The number of voters in the cluster, including those that did not respond.
 */
export const compareHashes = (voters: number, hashes: readonly MemberHash[]): HashVerdict => {
  const compared = findLargestGroup(hashes, ({ compactRevision }) => compactRevision);
  const majority = findLargestGroup(compared, ({ hash }) => String(hash));
  if (majority.length === compared.length) return { kind: 'same', compared: compared.length };
  if (majority.length * 2 <= voters) return { kind: 'split', hashes: compared };
  return { kind: 'minority', wrong: compared.filter((member) => !majority.includes(member)), right: majority };
};

/** Groups the hashes by key and returns the largest group. */
const findLargestGroup = (
  hashes: readonly MemberHash[],
  getKey: (entry: MemberHash) => string,
): readonly MemberHash[] => {
  const groups = new Map<string, MemberHash[]>();
  for (const entry of hashes) groups.set(getKey(entry), [...(groups.get(getKey(entry)) ?? []), entry]);
  return [...groups.values()].reduce((largest, group) => (group.length > largest.length ? group : largest), []);
};

/**
 * Combines several comparison rounds. A member is reported only if it was in the minority in every round, because a
 * single round may have coincided with a compaction.
 */
export const confirmVerdicts = (rounds: readonly HashVerdict[]): HashVerdict => {
  const last = rounds.at(-1);
  if (last === undefined || last.kind !== 'minority') return last ?? { kind: 'same', compared: 0 };
  const wrong = last.wrong.filter(({ id }) =>
    rounds.every((round) => round.kind === 'minority' && round.wrong.some((member) => member.id === id)),
  );
  return wrong.length === 0 ? { kind: 'same', compared: last.right.length } : { ...last, wrong };
};

/** Formats a 32-bit hash as eight hex digits. */
export const formatHash = (hash: number): string => (hash >>> 0).toString(16).padStart(8, '0');
