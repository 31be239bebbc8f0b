/** Who holds other data than the rest: members that hashed their records at one revision, compared. Pure. */

export type MemberHash = {
  readonly id: string;
  readonly name: string;
  readonly hash: number;
  /** Hashes count from the last compaction: two are comparable only where it is the same. */
  readonly compactRevision: string;
};

export type HashVerdict =
  /** All that can be compared are the same, or there is nothing to compare. */
  | { readonly kind: 'same'; readonly compared: number }
  /** A clear majority of all voters agrees, and these do not. */
  | { readonly kind: 'minority'; readonly wrong: readonly MemberHash[]; readonly right: readonly MemberHash[] }
  /** They differ, and nobody can say who is right. */
  | { readonly kind: 'split'; readonly hashes: readonly MemberHash[] };

/** `voters`: of the whole cluster, those that did not answer included; only voters answer. */
export const judgeHashes = (voters: number, answers: readonly MemberHash[]): HashVerdict => {
  const compared = largestBy(answers, ({ compactRevision }) => compactRevision);
  const right = largestBy(compared, ({ hash }) => String(hash));
  if (right.length === compared.length) return { kind: 'same', compared: compared.length };
  if (right.length * 2 <= voters) return { kind: 'split', hashes: compared };
  return { kind: 'minority', wrong: compared.filter((one) => !right.includes(one)), right };
};

/** The largest group of those with the same word. */
const largestBy = (answers: readonly MemberHash[], wordOf: (answer: MemberHash) => string): readonly MemberHash[] => {
  const groups = new Map<string, MemberHash[]>();
  for (const answer of answers) groups.set(wordOf(answer), [...(groups.get(wordOf(answer)) ?? []), answer]);
  return [...groups.values()].reduce((largest, group) => (group.length > largest.length ? group : largest), []);
};

/** What several rounds say together: only who was alone in each of them is named. One round alone may have met a compaction. */
export const confirmVerdicts = (rounds: readonly HashVerdict[]): HashVerdict => {
  const last = rounds.at(-1);
  if (last === undefined || last.kind !== 'minority') return last ?? { kind: 'same', compared: 0 };
  const wrong = last.wrong.filter(({ id }) =>
    rounds.every((round) => round.kind === 'minority' && round.wrong.some((one) => one.id === id)),
  );
  return wrong.length === 0 ? { kind: 'same', compared: last.right.length } : { ...last, wrong };
};

export const hashText = (hash: number): string => (hash >>> 0).toString(16).padStart(8, '0');
