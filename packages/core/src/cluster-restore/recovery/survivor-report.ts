/**
 * A report of the data that a replica has on disk, used to plan a quorum recovery. The report is read from the
 * write-ahead log without starting etcd.
 */
import * as z from 'zod';
import { MemberIdSchema, MemberNameSchema, MemberRoleSchema } from '../../cluster/member';

const IndexSchema = z.string().regex(/^[0-9]{1,20}$/);

// @stored message/survivor-report
export const SurvivorReportSchema = z.object({
  v: z.literal(1),
  clusterId: z.string().regex(/^[0-9a-f]{16}$/),
  generation: z.number().int().positive(),
  memberName: MemberNameSchema,
  memberId: MemberIdSchema,
  /** The latest Raft term that the member has seen. */
  raftTerm: IndexSchema,
  /** The term and index of the last log entry, by which Raft determines the most recent log. */
  lastTerm: IndexSchema,
  lastIndex: IndexSchema,
  /** The last entry that the member knew to be committed. */
  commitIndex: IndexSchema,
  /** When the log was last written, in Unix milliseconds. */
  lastWriteAtMs: z.number().nonnegative(),
  takenAtMs: z.number().nonnegative(),
  /** Whether the host has the CA key, which is required to sign the new generation. */
  hasCaKey: z.boolean(),
  /** The members that the replica knew, including itself. */
  members: z.array(z.object({ id: MemberIdSchema, name: z.string(), role: MemberRoleSchema })),
});
export type SurvivorReport = z.output<typeof SurvivorReportSchema>;

/**
 * Compares two logs by last term and then by last index, as Raft does. Returns 1 if `a` is newer, -1 if `b` is, and
 * otherwise 0.
 */
export const compareLogs = (
  a: Pick<SurvivorReport, 'lastTerm' | 'lastIndex'>,
  b: Pick<SurvivorReport, 'lastTerm' | 'lastIndex'>,
): number => {
  const difference =
    a.lastTerm === b.lastTerm ? BigInt(a.lastIndex) - BigInt(b.lastIndex) : BigInt(a.lastTerm) - BigInt(b.lastTerm);
  return difference > 0n ? 1 : difference < 0n ? -1 : 0;
};
