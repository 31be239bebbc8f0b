/**
 * What replicas are to do beyond voting: who is preferred as leader, who is a witness, who is under maintenance, who was too slow to lead, who stands by.
 * One record for the whole cluster, by the names of members, so that it outlasts a rejoin and its rules hold over all of them at once. Pure.
 */
import { z } from 'zod';
import { AppError } from '../errors/app-error';
import type { Leadership, Member } from './member';
import { votesNeeded } from './quorum';

const StandbySchema = z.object({
  name: z.string(),
  /** The learner that is kept; null: it has not joined as one yet. */
  memberId: z.string().nullable(),
  replacesAfterMs: z.number().int().nullable(),
  /** When its vote was taken: it is let in again without anybody being asked. Null once it is back. */
  demotedAtMs: z.number().int().nullable(),
  /** Of the certificate that it had then: that holds for this host alone. */
  publicKeySha256: z.string().optional(),
});
export type Standby = z.infer<typeof StandbySchema>;

export const DutiesSchema = z.object({
  v: z.literal(1),
  preferred: z.string().nullable(),
  witnesses: z.array(z.string()),
  maintenance: z.array(z.object({ name: z.string(), untilMs: z.number().int(), reason: z.string(), by: z.string() })),
  /** Leaders that handed over because they were slow. */
  slow: z.array(z.object({ name: z.string(), atMs: z.number().int() })),
  standbys: z.array(StandbySchema).optional(),
});
export type Duties = z.infer<typeof DutiesSchema>;
export type MaintenanceMark = Duties['maintenance'][number];

export const NO_DUTIES: Duties = { v: 1, preferred: null, witnesses: [], maintenance: [], slow: [] };

/** What holds for the member of this name at this time. */
export const dutiesOf = (
  duties: Duties,
  name: string,
  nowMs: number,
): Pick<Member, 'leadership' | 'maintenance' | 'replacesAfterMs'> => {
  const replacesAfterMs = duties.standbys?.find((one) => one.name === name)?.replacesAfterMs ?? null;
  const mark = duties.maintenance.find((one) => one.name === name && one.untilMs > nowMs);
  return {
    leadership: duties.witnesses.includes(name) ? 'never' : duties.preferred === name ? 'preferred' : 'any',
    maintenance:
      mark === undefined ? null : { until: new Date(mark.untilMs).toISOString(), reason: mark.reason, by: mark.by },
    ...(replacesAfterMs === null ? {} : { replacesAfterMs }),
  };
};

/** Why this member cannot be a witness; null: it can. Every majority has to hold somebody who may lead. */
export const whyNoWitness = (
  members: readonly Pick<Member, 'name' | 'role' | 'leadership'>[],
  name: string,
): string | null => {
  const voters = members.filter((member) => member.role === 'voter' || member.name === name);
  const witnesses = voters.filter((member) => member.leadership === 'never' || member.name === name).length;
  const most = votesNeeded(voters.length) - 1;
  if (witnesses <= most) return null;
  return most === 0
    ? 'The only voter must be able to become the leader.'
    : `With ${voters.length} voters, at most ${most} can be ${most === 1 ? 'a witness' : 'witnesses'}. Otherwise, a quorum could consist only of witnesses, which cannot become the leader.`;
};

type Wish = { readonly name: string; readonly leadership: Leadership; readonly members: readonly Member[] };

/**
 * The duties with another part in leading for one member. Whoever was preferred before is not any more.
 *
 * @throws AppError CONFLICT for one witness too many.
 */
export const withLeadership = (duties: Duties, { name, leadership, members }: Wish): Duties => {
  const stored = members.map((member) => ({ ...member, leadership: dutiesOf(duties, member.name, 0).leadership }));
  const why = leadership === 'never' ? whyNoWitness(stored, name) : null;
  if (why !== null)
    throw new AppError('CONFLICT', {
      message: `${name} cannot be a witness. ${why}`,
      hint: 'Add voters first, or change an existing witness back to a regular voter.',
    });
  return {
    ...duties,
    preferred: leadership === 'preferred' ? name : duties.preferred === name ? null : duties.preferred,
    witnesses: [...duties.witnesses.filter((one) => one !== name), ...(leadership === 'never' ? [name] : [])],
  };
};

/** The duties with this mark in the place of the member's former one; null: with none. */
export const withMaintenance = (duties: Duties, name: string, mark: Omit<MaintenanceMark, 'name'> | null): Duties => ({
  ...duties,
  maintenance: [
    ...duties.maintenance.filter((one) => one.name !== name),
    ...(mark === null ? [] : [{ name, ...mark }]),
  ],
});

/** What a mark would mean for this member, one sentence each. */
export const describeMaintenance = (members: readonly Member[], member: Member): string[] => {
  const others = members.filter(
    (other) =>
      other.id !== member.id && other.role === 'voter' && other.phase === 'ready' && other.maintenance === null,
  );
  return [
    ...(member.isLeader
      ? [
          others.length > 0
            ? 'Leadership is transferred to another voter.'
            : 'The replica remains the leader, because no other voter is available.',
        ]
      : []),
    others.length > 0
      ? 'Running jobs are requeued, and the replica accepts no new jobs. Jobs that are pinned to this replica wait.'
      : 'Running jobs are requeued. No other replica can run jobs, so all jobs wait, including backups.',
    'The replica keeps voting and serving requests while it runs. Stopping it triggers no alert unless quorum is lost.',
  ];
};
