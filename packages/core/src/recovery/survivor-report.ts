/** What one replica of a cluster without quorum holds on its disk: read from its write-ahead log, without starting anything. */
import { z } from 'zod';
import { MemberIdSchema, MemberNameSchema, MemberRoleSchema } from '../cluster/member';

const IndexSchema = z.string().regex(/^[0-9]{1,20}$/);

export const SurvivorReportSchema = z.object({
  v: z.literal(1),
  clusterId: z.string().regex(/^[0-9a-f]{16}$/),
  generation: z.number().int().positive(),
  memberName: MemberNameSchema,
  memberId: MemberIdSchema,
  /** The newest term it has heard of. */
  raftTerm: IndexSchema,
  /** Term and index of the last entry in its log: raft's own measure of whose log is the newest. */
  lastTerm: IndexSchema,
  lastIndex: IndexSchema,
  /** The newest entry that it knew to be committed. */
  commitIndex: IndexSchema,
  /** When its log was last written. */
  lastWriteAtMs: z.number().nonnegative(),
  takenAtMs: z.number().nonnegative(),
  /** Whether it holds the key that signs certificates; without it nothing can be signed for the new generation. */
  hasCaKey: z.boolean(),
  /** The members it knew, itself included. */
  members: z.array(z.object({ id: MemberIdSchema, name: z.string(), role: MemberRoleSchema })),
});
export type SurvivorReport = z.output<typeof SurvivorReportSchema>;

/** Positive: `one` has the newer log, by raft's rule. */
export const compareLogs = (
  one: Pick<SurvivorReport, 'lastTerm' | 'lastIndex'>,
  other: Pick<SurvivorReport, 'lastTerm' | 'lastIndex'>,
): number => {
  const difference =
    one.lastTerm === other.lastTerm
      ? BigInt(one.lastIndex) - BigInt(other.lastIndex)
      : BigInt(one.lastTerm) - BigInt(other.lastTerm);
  return difference > 0n ? 1 : difference < 0n ? -1 : 0;
};
