// The schemas of a cluster member as the API, the CLI and the dashboard show it.

import * as z from 'zod';
import { JoinProgressSchema } from './join-saga';

/**
 * A member ID as etcd's tools print it: an unsigned 64-bit integer in lowercase hex. It can exceed 2^53, so it is never
 * converted to a number.
 */
export const MemberIdSchema = z
  .string()
  .regex(
    /^[0-9a-f]{1,16}$/,
    'a member ID must be 1 to 16 lowercase hex digits, as shown by "quorate cluster member list"',
  );

/**
 * A member name. The character set is restricted because names appear in certificates, etcd flags and the dashboard.
 */
export const MemberNameSchema = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
    'the name must be 1 to 63 letters, digits, ".", "_" or "-", and must start with a letter or digit',
  );

/**
 * A `learner` is still joining. A `standby` is a permanent etcd learner: it has all data and serves requests, but never
 * votes.
 */
export const MEMBER_ROLES = ['voter', 'learner', 'standby'] as const;
export const MemberRoleSchema = z.enum(MEMBER_ROLES);
export type MemberRole = z.infer<typeof MemberRoleSchema>;

/**
 * The state of a member as the other replicas see it.
 * - `unstarted`: the member was added, but its etcd has never been seen.
 * - `catching-up`: a learner that is copying the Raft log.
 * - `stalled`: a learner that makes no progress. It is evicted if this continues.
 * - `ready`: a reachable voter or standby.
 * - `slow`: a voter or standby that is up but responds slowly. A slow voter counts toward quorum, but safety checks do
 *   not rely on it.
 * - `unreachable`: a voter or standby that has not responded for some time.
 */
export const MEMBER_PHASES = ['unstarted', 'catching-up', 'stalled', 'ready', 'slow', 'unreachable'] as const;
export const MemberPhaseSchema = z.enum(MEMBER_PHASES);
export type MemberPhase = z.infer<typeof MemberPhaseSchema>;

/** Whether a voter or a standby is up, however slowly it responds. Safety checks require the phase `ready` instead. */
export const isUp = ({ phase }: { readonly phase: MemberPhase }): boolean => phase === 'ready' || phase === 'slow';

/** Says why members are not ready, such as "n2 is unreachable". Slow members are named only if no member is down. */
export const describeNotReady = (
  members: readonly { readonly id: string; readonly name: string; readonly isSlow?: boolean }[],
): string => {
  const down = members.filter(({ isSlow }) => !isSlow);
  const names = (down.length > 0 ? down : members).map(({ id, name }) => name || id);
  const state = down.length > 0 ? 'unreachable' : 'responding slowly';
  return `${names.join(', ')} ${names.length === 1 ? 'is' : 'are'} ${state}`;
};

/**
 * A voter's leadership preference.
 * - `any`: the voter leads whenever it is elected.
 * - `preferred`: the voter leads whenever it is healthy. At most one member is preferred.
 * - `never`: the voter is a witness. It votes, but transfers leadership if it is elected.
 */
export const LEADERSHIPS = ['any', 'preferred', 'never'] as const;
export const LeadershipSchema = z.enum(LEADERSHIPS);
export type Leadership = z.infer<typeof LeadershipSchema>;

/**
 * Maintenance mode, in which a replica triggers no warnings, does not lead and runs no jobs. The replica still votes.
 */
export const MaintenanceSchema = z.object({
  /** When maintenance mode expires, in ISO 8601 (UTC). */
  until: z.string(),
  reason: z.string(),
  by: z.string(),
});
export type Maintenance = z.infer<typeof MaintenanceSchema>;

/** A member with its current status. A null measurement means that the responding replica does not know the value. */
export const MemberSchema = z.object({
  id: MemberIdSchema,
  /** Empty while the member is `unstarted` and has no join record. */
  name: z.string(),
  peerUrls: z.array(z.string()),
  /** The URL of the replica listener, such as https://host:8443. */
  replicaUrl: z.string().nullable(),
  /** The URL of the public listener, which serves the dashboard and the API. */
  publicUrl: z.string().nullable(),
  role: MemberRoleSchema,
  isLeader: z.boolean(),
  leadership: LeadershipSchema.default('any'),
  maintenance: MaintenanceSchema.nullable().default(null),
  /** For a standby: how long a voter must be unreachable before the standby replaces it. Absent if it never does. */
  replacesAfterMs: z.number().int().optional(),
  /** True for the replica that sent the response. */
  isSelf: z.boolean(),
  phase: MemberPhaseSchema,
  etcdVersion: z.string().nullable(),
  quorateVersion: z.string().nullable(),
  /** The Raft applied index, as a decimal string. */
  raftAppliedIndex: z.string().nullable(),
  /** The number of log entries by which the member trails the leader's applied index. Zero for the leader. */
  lagEntries: z.number().int().nonnegative().nullable(),
  dbSizeBytes: z.number().int().nonnegative().nullable(),
  /** When the member last responded, in ISO 8601 (UTC). */
  lastContactAt: z.string().nullable(),
  /** The round-trip time of the responding replica's last status request to this member. */
  rttMs: z.number().nonnegative().nullable(),
  /** The member's join while it is in progress, otherwise null. */
  join: JoinProgressSchema.nullable(),
});
export type Member = z.infer<typeof MemberSchema>;
