/**
 * The duties service manages leadership preferences and maintenance mode, which are stored in one etcd record, and
 * offers safety checks and restarts. See DESIGN.md.
 *
 * Other code acts on the record: the membership service transfers leadership and changes voters, and the job queue
 * stops running jobs on a replica in maintenance mode.
 */
import { isDeepStrictEqual } from 'node:util';
import type { MemberOutput, SetMemberInput, StartMaintenanceInput } from '@quorate/core/api/member-operations';
import { type Duties, getMemberDuties, withLeadership, withMaintenance } from '@quorate/core/cluster/duties';
import type { Leadership, Member } from '@quorate/core/cluster/member';
import { describeReplacementPolicy, withStandby } from '@quorate/core/cluster/standby';
import { AppError } from '@quorate/core/errors/app-error';
import type { EventType } from '@quorate/core/events/event';
import { formatTime } from '@quorate/core/text/format';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { createFitnessMeter, type FitnessContext } from './fitness';
import { type LeadershipLoopContext, type LeadershipLoopDeps, startLeadershipLoop } from './leadership-loop';
import { createSafetyChecks, findMember, type SafetyContext, type SafetyDeps } from './safe-restart';

type DutiesContext = FitnessContext & SafetyContext & LeadershipLoopContext & Pick<ServiceContext, 'events'>;

type DutiesDeps = Pick<LeadershipLoopDeps, 'handOver'> &
  Pick<SafetyDeps, 'mayRestart'> & {
    readonly isStopping: () => boolean;
    /** Refreshes the cluster status. */
    readonly onChange: () => void;
  };

const LEADERSHIP_DESCRIPTIONS = {
  any: 'can be elected leader',
  preferred: 'is the preferred leader',
  never: 'is a witness',
} as const satisfies Record<Leadership, string>;

export const createDutiesService = (
  context: DutiesContext,
  { handOver, isStopping, mayRestart, onChange }: DutiesDeps,
) => {
  const { clock, events, observer, stores } = context;
  const members = () => observer.feed.get().members;
  const fitness = createFitnessMeter(context, isStopping);
  const safety = createSafetyChecks(context, { fitness, mayRestart });

  type DescribedChange = { readonly duties: Duties; readonly type: EventType; readonly detail: string };
  const applyChange = async (
    member: Member,
    decide: (duties: Duties) => DescribedChange | null,
    { audit, signal }: AuditedMutationContext,
  ): Promise<MemberOutput> => {
    const duties = await stores.duties.change(async (before) => {
      const update = decide(before);
      return (
        update && {
          duties: update.duties,
          extraOps: [await events.toPut({ type: update.type, subject: member.name, detail: update.detail }, signal)],
        }
      );
    }, signal);
    const after = getMemberDuties(duties, member.name, clock.now());
    audit.change({
      target: member.name,
      before: {
        leadership: member.leadership,
        maintenance: member.maintenance,
        replacesAfterMs: member.replacesAfterMs,
      },
      after,
    });
    onChange();
    const { replacesAfterMs: _before, ...rest } = member;
    return { member: { ...rest, ...after } };
  };

  return {
    ...safety,
    /** Measures this replica's fitness for another replica. */
    fitness: fitness.measureLocal,
    /** Starts the loop in which the leader transfers leadership automatically. */
    startLeadershipLoop: (): void => startLeadershipLoop(context, { fitness, handOver }),
    /**
     * Sets a voter's leadership preference or a standby's replacement delay.
     * @throws AppError `MEMBER_NOT_FOUND`, `MEMBER_NOT_READY`, `INVALID_INPUT` or `CONFLICT`.
     */
    setMember: async (input: SetMemberInput, mutation: AuditedMutationContext): Promise<MemberOutput> => {
      const member = requireNonLearner(members(), input.id);
      const decide = (before: Duties): DescribedChange | null => {
        const { duties, description } = applyMemberSettings(before, input, { member, members: members() });
        const isSame = isDeepStrictEqual(
          getMemberDuties(before, member.name, 0),
          getMemberDuties(duties, member.name, 0),
        );
        return isSame
          ? null
          : { duties, type: 'member.changed', detail: `Changed by ${mutation.actor.name}: the host ${description}` };
      };
      return applyChange(member, decide, mutation);
    },
    /**
     * Puts a replica in maintenance mode, replacing any current maintenance period.
     * @throws AppError `MEMBER_NOT_FOUND`, `MEMBER_NOT_READY` or `CONFLICT`.
     */
    beginMaintenance: async (
      { id, for: forMs, reason = '' }: StartMaintenanceInput,
      mutation: AuditedMutationContext,
    ): Promise<MemberOutput> => {
      const member = requireNonLearner(members(), id);
      const period = { untilMs: Math.round(clock.now() + forMs), reason, by: mutation.actor.name };
      const detail = `Started by ${period.by}, until ${formatTime(period.untilMs)}${reason === '' ? '' : `. Reason: ${reason}`}`;
      return applyChange(
        member,
        (before) => ({
          duties: withMaintenance(before, member.name, period),
          type: 'member.maintenance-started',
          detail,
        }),
        mutation,
      );
    },
    /**
     * Takes a replica out of maintenance mode, or does nothing if it is not in that mode.
     * @throws AppError `MEMBER_NOT_FOUND`.
     */
    endMaintenance: async (
      { id }: { readonly id: string },
      mutation: AuditedMutationContext,
    ): Promise<MemberOutput> => {
      const member = findMember(members(), id);
      const decide = (before: Duties): DescribedChange | null =>
        before.maintenance.some(({ name }) => name === member.name)
          ? {
              duties: withMaintenance(before, member.name, null),
              type: 'member.maintenance-ended',
              detail: `Ended by ${mutation.actor.name}`,
            }
          : null;
      return applyChange(member, decide, mutation);
    },
  };
};
export type DutiesService = ReturnType<typeof createDutiesService>;

const requireNonLearner = (members: readonly Member[], id: string): Member => {
  const member = findMember(members, id);
  if (member.role === 'learner')
    throw new AppError('MEMBER_NOT_READY', {
      message: `${member.name || id} is a learner, and this operation applies only to voters`,
    });
  return member;
};

/**
 * Applies a member's new settings to the duties, and describes the change.
 * @throws AppError `INVALID_INPUT` if the setting does not apply to the member's role, or `CONFLICT`.
 */
const applyMemberSettings = (
  duties: Duties,
  { leadership, replacesAfter }: SetMemberInput,
  { member, members }: { member: Member; members: readonly Member[] },
) => {
  const { name, role } = member;
  if (role === 'voter' && leadership !== undefined && replacesAfter === undefined)
    return {
      duties: withLeadership(duties, { name, leadership, members }),
      description: LEADERSHIP_DESCRIPTIONS[leadership],
    };
  if (role === 'standby' && replacesAfter !== undefined && leadership === undefined)
    return {
      duties: withStandby(duties, name, { replacesAfterMs: replacesAfter }),
      description: describeReplacementPolicy(replacesAfter),
    };
  throw new AppError('INVALID_INPUT', {
    message: `${name} is a ${role}, so you can set only ${role === 'voter' ? 'its leader preference ("leadership")' : 'the delay before it replaces a failed voter ("replacesAfter")'}`,
  });
};
