import type { Member } from '@quorate/core/cluster/member';

type MemberAddress = Pick<Member, 'name' | 'publicUrl'>;

/**
 * Returns the names of the members whose public URL was unknown when the page was loaded. The page's
 * Content-Security-Policy does not allow requests to them.
 */
export const findNewReplicas = (
  initial: readonly MemberAddress[],
  current: readonly MemberAddress[],
): readonly string[] => {
  const initialUrls = new Set(initial.map((member) => member.publicUrl));
  return current
    .filter((member) => member.publicUrl !== null && member.name !== '' && !initialUrls.has(member.publicUrl))
    .map((member) => member.name);
};
