/** Whether the cluster would go on without one member, judged by what every voter says at this moment and not by the picture of a second ago. Pure. */

import { z } from 'zod';
import type { Safety } from '../api/duties';
import type { Condition, ConditionCode } from '../health/condition';
import { pluralize } from '../text/format';
import type { Member } from './member';
import { reportQuorum, toQuorumMember } from './quorum';

/** `GET /v1/replica/fitness`: how a replica is right now. */
export const FitnessSchema = z.object({
  memberId: z.string(),
  /** False while it starts, and from the moment that it was asked to stop or restart. */
  isServing: z.boolean(),
  /** Decimal. */
  raftAppliedIndex: z.string().regex(/^\d{1,20}$/),
  fsyncMs: z.number().nonnegative(),
  answerMs: z.number().nonnegative(),
});
export type Fitness = z.infer<typeof FitnessSchema>;

export type SafetyView = {
  readonly members: readonly Member[];
  readonly conditions: readonly Condition[];
  /** What the cluster had committed when the question came; null: it confirms nothing. */
  readonly committedIndex: bigint | null;
  /** By id; absent: it does not answer. */
  readonly fitness: ReadonlyMap<string, Fitness>;
};

/** Each of them restarts replicas by itself. */
const RESTARTING: readonly ConditionCode[] = ['UPGRADE_RUNNING', 'CA_ROTATION_RUNNING', 'RESTORE_RUNNING'];

/** What is under way that restarts replicas by itself. */
export const restartingNow = (conditions: readonly Condition[]): readonly Condition[] =>
  conditions.filter(({ code }) => RESTARTING.includes(code));

/** Safe: without `going` a majority of voters is left that serves and has every acknowledged write. `going` null: there is no leader to ask about. */
export const judgeSafety = (view: SafetyView, going: Member | null): Safety => {
  const flaws = new Map(view.members.map((member) => [member.id, flawOf(view, member)]));
  const upIf = (isUp: (id: string) => boolean) =>
    reportQuorum(view.members.map((member) => ({ ...toQuorumMember(member), up: isUp(member.id) })));
  const before = upIf((id) => (id === going?.id ? view.fitness.has(id) : flaws.get(id) === null));
  const after = upIf((id) => id !== going?.id && flaws.get(id) === null);
  const reasons = (): string[] => {
    if (going !== null && going.role !== 'voter') return [];
    if (going === null || view.committedIndex === null)
      return [
        'The cluster state cannot be confirmed, because there is no leader or this replica cannot reach the leader.',
      ];
    const busy = restartingNow(view.conditions).map(({ title }) => title);
    if (after.hasQuorum) return busy;
    const unfit = view.members.flatMap(({ id, name, role }) =>
      role === 'voter' && id !== going.id && flaws.get(id) ? [`${name} ${flaws.get(id)}.`] : [],
    );
    return [
      `Without ${going.name}, ${after.reachable} of ${after.voters} voters would be available, but quorum requires ${after.needed}.`,
      ...unfit,
      ...busy,
    ];
  };
  const found = reasons();
  return {
    isSafe: found.length === 0,
    member: going && { id: going.id, name: going.name },
    reasons: found,
    before,
    after,
  };
};

const flawOf = ({ fitness, committedIndex }: SafetyView, { id }: Member): string | null => {
  const told = fitness.get(id);
  if (told === undefined) return 'is unreachable';
  if (!told.isServing) return 'is starting or stopping';
  const behind = (committedIndex ?? 0n) - BigInt(told.raftAppliedIndex);
  return behind > 0n ? `is ${pluralize(behind, 'log entry', 'log entries')} behind the leader` : null;
};
