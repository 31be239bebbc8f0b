/**
 * The stored member settings, or "duties": the preferred leader, the witnesses, the replicas in maintenance mode, the
 * leaders that were recently too slow, and the standbys.
 *
 * The whole cluster shares one record, so rules that span members are checked atomically. The record identifies members
 * by name, so the settings survive a rejoin.
 */
import * as z from 'zod';
import { AppError } from '../errors/app-error';
import type { Leadership, Member } from './member';
import { votesNeeded } from './quorum';

const StandbySchema = z.object({
  name: z.string(),
  /** The ID of the learner that is kept as a standby, or null if the replica has not joined as a standby yet. */
  memberId: z.string().nullable(),
  replacesAfterMs: z.number().int().nullable(),
  /** When the replica was demoted, which lets it rejoin without approval. Null once it has rejoined. */
  demotedAtMs: z.number().int().nullable(),
  /** The hash of the replica's public key at its demotion. Only the host with this key may rejoin without approval. */
  publicKeySha256: z.string().optional(),
});
export type Standby = z.infer<typeof StandbySchema>;

// @stored etcd/duties
export const DutiesSchema = z.object({
  v: z.literal(1),
  preferred: z.string().nullable(),
  witnesses: z.array(z.string()),
  maintenance: z.array(z.object({ name: z.string(), untilMs: z.number().int(), reason: z.string(), by: z.string() })),
  /** The leaders that transferred leadership because they were slow. */
  slow: z.array(z.object({ name: z.string(), atMs: z.number().int() })),
  standbys: z.array(StandbySchema).optional(),
});
export type Duties = z.infer<typeof DutiesSchema>;
export type MaintenanceMark = Duties['maintenance'][number];

/** The settings of a cluster that has no stored record. */
export const NO_DUTIES: Duties = { v: 1, preferred: null, witnesses: [], maintenance: [], slow: [] };

const getLeadership = (duties: Duties, name: string): Leadership => {
  if (duties.witnesses.includes(name)) return 'never';
  return duties.preferred === name ? 'preferred' : 'any';
};

/** Returns the settings that apply to the named member at `nowMs`. Expired maintenance is ignored. */
export const getMemberDuties = (
  duties: Duties,
  name: string,
  nowMs: number,
): Pick<Member, 'leadership' | 'maintenance' | 'replacesAfterMs'> => {
  const replacesAfterMs = duties.standbys?.find((entry) => entry.name === name)?.replacesAfterMs ?? null;
  const mark = duties.maintenance.find((entry) => entry.name === name && entry.untilMs > nowMs);
  return {
    leadership: getLeadership(duties, name),
    maintenance:
      mark === undefined ? null : { until: new Date(mark.untilMs).toISOString(), reason: mark.reason, by: mark.by },
    ...(replacesAfterMs === null ? {} : { replacesAfterMs }),
  };
};

/**
 * Returns the reason why the named member cannot be a witness, or null if it can. Every majority must contain a voter
 * that can become the leader.
 */
export const findWitnessBlocker = (
  members: readonly Pick<Member, 'name' | 'role' | 'leadership'>[],
  name: string,
): string | null => {
  const voters = members.filter((member) => member.role === 'voter' || member.name === name);
  const witnesses = voters.filter((member) => member.leadership === 'never' || member.name === name).length;
  const maxWitnesses = votesNeeded(voters.length) - 1;
  if (witnesses <= maxWitnesses) return null;
  return maxWitnesses === 0
    ? 'The only voter must be able to become the leader.'
    : `With ${voters.length} voters, at most ${maxWitnesses} can be ${maxWitnesses === 1 ? 'a witness' : 'witnesses'}. Otherwise, a quorum could consist only of witnesses, which cannot become the leader.`;
};

/** Returns the settings with the member as a witness. The caller has checked `findWitnessBlocker`. */
export const withWitness = (duties: Duties, name: string): Duties => ({
  ...duties,
  preferred: duties.preferred === name ? null : duties.preferred,
  witnesses: [...duties.witnesses.filter((entry) => entry !== name), name],
});

type LeadershipChange = { readonly name: string; readonly leadership: Leadership; readonly members: readonly Member[] };

/**
 * Returns the settings with one member's leadership preference changed. A new preferred leader replaces the old one.
 *
 * @throws AppError `CONFLICT` if the cluster would have too many witnesses.
 */
export const withLeadership = (duties: Duties, { name, leadership, members }: LeadershipChange): Duties => {
  const stored = members.map((member) => ({
    ...member,
    leadership: getMemberDuties(duties, member.name, 0).leadership,
  }));
  const blocker = leadership === 'never' ? findWitnessBlocker(stored, name) : null;
  if (blocker !== null)
    throw new AppError('CONFLICT', {
      message: `${name} cannot be a witness. ${blocker}`,
      hint: 'Add voters first, or change an existing witness back to a regular voter.',
    });
  if (leadership === 'never') return withWitness(duties, name);
  const otherPreferred = duties.preferred === name ? null : duties.preferred;
  return {
    ...duties,
    preferred: leadership === 'preferred' ? name : otherPreferred,
    witnesses: duties.witnesses.filter((entry) => entry !== name),
  };
};

/** Returns the settings with the member's maintenance entry replaced, or removed if `mark` is null. */
export const withMaintenance = (duties: Duties, name: string, mark: Omit<MaintenanceMark, 'name'> | null): Duties => ({
  ...duties,
  maintenance: [
    ...duties.maintenance.filter((entry) => entry.name !== name),
    ...(mark === null ? [] : [{ name, ...mark }]),
  ],
});

/** Describes the effects of putting a member into maintenance mode, as messages for the user. */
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
