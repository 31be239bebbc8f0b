import type { Member } from '@quorate/core/cluster/member';

type Addressed = Pick<Member, 'name' | 'publicUrl'>;

/** Names of the members whose public address was not known at first: those that the page may not call yet. */
export const newReplicas = (atFirst: readonly Addressed[], now: readonly Addressed[]): readonly string[] => {
  const known = new Set(atFirst.map((member) => member.publicUrl));
  return now
    .filter((member) => member.publicUrl !== null && member.name !== '' && !known.has(member.publicUrl))
    .map((member) => member.name);
};
