/**
 * Opens the room: who is to lead, who is under maintenance, whether a replica may go down, and its restart. See DESIGN.md.
 *
 * Owns: the record of duties. Never: moves leadership itself (that is membership's), stops jobs (the queue looks at the mark), changes who votes.
 */
import { isDeepStrictEqual } from 'node:util';
import type { BeginMaintenanceInput, MemberOutput, SetMemberInput } from '@quorate/core/api/duties';
import { type Duties, dutiesOf, withLeadership, withMaintenance } from '@quorate/core/cluster/duties';
import type { Leadership, Member } from '@quorate/core/cluster/member';
import { describeReplacing, withStandby } from '@quorate/core/cluster/standby';
import { AppError } from '@quorate/core/errors/app-error';
import type { EventType } from '@quorate/core/events/event';
import { formatTime } from '@quorate/core/text/format';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import { createFitness, type FitnessHere } from './fitness';
import { createSafety, findMember, type SafetyGiven, type SafetyHere } from './safety';
import { type SteerGiven, type SteerHere, startSteering } from './steer';

type DutiesHere = FitnessHere & SafetyHere & SteerHere & Pick<Here, 'events'>;

type Given = Pick<SteerGiven, 'handOver'> &
  Pick<SafetyGiven, 'mayRestart'> & {
    readonly isStopping: () => boolean;
    /** The picture of the cluster is taken anew. */
    readonly onChange: () => void;
  };

const LEADERSHIP_WORDS = {
  any: 'can be elected leader',
  preferred: 'is the preferred leader',
  never: 'is a witness',
} as const satisfies Record<Leadership, string>;

export const openDutiesRoom = (here: DutiesHere, { handOver, isStopping, mayRestart, onChange }: Given) => {
  const { clock, events, observer, stores } = here;
  const members = () => observer.feed.get().members;
  const fitness = createFitness(here, isStopping);
  const safety = createSafety(here, { fitness, mayRestart });

  type Told = { readonly duties: Duties; readonly type: EventType; readonly detail: string };
  const change = async (
    member: Member,
    decide: (duties: Duties) => Told | null,
    { audit, signal }: AuditedChange,
  ): Promise<MemberOutput> => {
    const duties = await stores.duties.change(async (before) => {
      const told = decide(before);
      return (
        told && {
          duties: told.duties,
          besides: [await events.toPut({ type: told.type, subject: member.name, detail: told.detail }, signal)],
        }
      );
    }, signal);
    const after = dutiesOf(duties, member.name, clock.now());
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
    /** For other replicas. */
    fitness: fitness.own,
    /** Starts what the leader does by itself. */
    steer: (): void => startSteering(here, { fitness, handOver }),
    /** Throws MEMBER_NOT_FOUND, MEMBER_NOT_READY, CONFLICT. */
    setMember: async (input: SetMemberInput, asked: AuditedChange): Promise<MemberOutput> => {
      const member = requireAble(members(), input.id);
      const decide = (before: Duties): Told | null => {
        const { duties, words } = withWish(before, input, { member, members: members() });
        const isSame = isDeepStrictEqual(dutiesOf(before, member.name, 0), dutiesOf(duties, member.name, 0));
        return isSame
          ? null
          : { duties, type: 'member.changed', detail: `Changed by ${asked.actor.name}: the replica ${words}` };
      };
      return change(member, decide, asked);
    },
    /** In the place of a mark that it has. Throws MEMBER_NOT_FOUND, MEMBER_NOT_READY, CONFLICT. */
    beginMaintenance: async (
      { id, for: forMs, reason = '' }: BeginMaintenanceInput,
      asked: AuditedChange,
    ): Promise<MemberOutput> => {
      const member = requireAble(members(), id);
      const mark = { untilMs: Math.round(clock.now() + forMs), reason, by: asked.actor.name };
      const detail = `Started by ${mark.by}, until ${formatTime(mark.untilMs)}${reason === '' ? '' : `. Reason: ${reason}`}`;
      return change(
        member,
        (before) => ({
          duties: withMaintenance(before, member.name, mark),
          type: 'member.maintenance-started',
          detail,
        }),
        asked,
      );
    },
    /** That it has no mark is no error. Throws MEMBER_NOT_FOUND. */
    endMaintenance: async ({ id }: { readonly id: string }, asked: AuditedChange): Promise<MemberOutput> => {
      const member = findMember(members(), id);
      const decide = (before: Duties): Told | null =>
        before.maintenance.some(({ name }) => name === member.name)
          ? {
              duties: withMaintenance(before, member.name, null),
              type: 'member.maintenance-ended',
              detail: `Ended by ${asked.actor.name}`,
            }
          : null;
      return change(member, decide, asked);
    },
  };
};
export type DutiesRoom = ReturnType<typeof openDutiesRoom>;

const requireAble = (members: readonly Member[], id: string): Member => {
  const member = findMember(members, id);
  if (member.role === 'learner')
    throw new AppError('MEMBER_NOT_READY', {
      message: `${member.name || id} is a learner, and this operation applies only to voters`,
    });
  return member;
};

/** Throws INVALID_INPUT for what is not said of such a member, CONFLICT. */
const withWish = (
  duties: Duties,
  { leadership, replacesAfter }: SetMemberInput,
  { member, members }: { member: Member; members: readonly Member[] },
) => {
  const { name, role } = member;
  if (role === 'voter' && leadership !== undefined && replacesAfter === undefined)
    return { duties: withLeadership(duties, { name, leadership, members }), words: LEADERSHIP_WORDS[leadership] };
  if (role === 'standby' && replacesAfter !== undefined && leadership === undefined)
    return {
      duties: withStandby(duties, name, { replacesAfterMs: replacesAfter }),
      words: describeReplacing(replacesAfter),
    };
  throw new AppError('INVALID_INPUT', {
    message: `${name} is a ${role}, so you can set only ${role === 'voter' ? 'its leader preference ("leadership")' : 'the delay before it replaces a failed voter ("replacesAfter")'}`,
  });
};
