import { z } from 'zod';
import { JoinProgressSchema } from '../join/saga';

/** A member id as etcd's tools print it: lower-case hex of an unsigned 64-bit number (it exceeds 2^53, so never a number). */
export const MemberIdSchema = z
  .string()
  .regex(
    /^[0-9a-f]{1,16}$/,
    'a member ID must be 1 to 16 lowercase hex digits, as shown by "quorate cluster member list"',
  );

/** Member names go into certificates, etcd flags and pages: letters, digits, dot, dash, underscore; starts with a letter or digit; 63 at most. */
export const MemberNameSchema = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
    'the name must be 1 to 63 letters, digits, ".", "_" or "-", and must start with a letter or digit',
  );

/** A `learner` is on its way; a `standby` is one that was kept on purpose: it has all data, serves, and never votes. */
export const MEMBER_ROLES = ['voter', 'learner', 'standby'] as const;
export const MemberRoleSchema = z.enum(MEMBER_ROLES);
export type MemberRole = z.infer<typeof MemberRoleSchema>;

/**
 * What a member is doing, as its peers see it.
 * - `unstarted`: added to the cluster, its etcd has never been seen
 * - `catching-up`: a learner that copies the log
 * - `stalled`: a learner without progress (it is evicted when that lasts)
 * - `ready`: a voter or a standby in contact
 * - `slow`: a voter or a standby that is up, but responds slowly. It counts toward quorum; safety checks do not rely on it
 * - `unreachable`: a voter or a standby that nobody has heard of for a while
 */
export const MEMBER_PHASES = ['unstarted', 'catching-up', 'stalled', 'ready', 'slow', 'unreachable'] as const;
export const MemberPhaseSchema = z.enum(MEMBER_PHASES);
export type MemberPhase = z.infer<typeof MemberPhaseSchema>;

/** Whether a voter or a standby is up, however slowly it responds. Safety checks require the phase `ready` instead. */
export const isUp = ({ phase }: { readonly phase: MemberPhase }): boolean => phase === 'ready' || phase === 'slow';

/**
 * Whether a voter is to lead.
 * - `any`: whenever it is elected
 * - `preferred`: whenever it is well; one member at most
 * - `never`: a witness. It votes, and hands leadership on when it is elected
 */
export const LEADERSHIPS = ['any', 'preferred', 'never'] as const;
export const LeadershipSchema = z.enum(LEADERSHIPS);
export type Leadership = z.infer<typeof LeadershipSchema>;

/** A replica that is under repair: it raises no warnings, does not lead and takes no jobs. It votes as before. */
export const MaintenanceSchema = z.object({
  /** When the mark ends by itself. ISO 8601, UTC. */
  until: z.string(),
  reason: z.string(),
  by: z.string(),
});
export type Maintenance = z.infer<typeof MaintenanceSchema>;

/** A member with every figure that the API, the CLI and the page show. Null means: not known to the answering replica. */
export const MemberSchema = z.object({
  id: MemberIdSchema,
  /** Empty while the member is `unstarted` and no join record names it. */
  name: z.string(),
  peerUrls: z.array(z.string()),
  /** Replica listener, https://host:8443. */
  replicaUrl: z.string().nullable(),
  /** Public listener, where its page and API are. */
  publicUrl: z.string().nullable(),
  role: MemberRoleSchema,
  isLeader: z.boolean(),
  leadership: LeadershipSchema.default('any'),
  maintenance: MaintenanceSchema.nullable().default(null),
  /** Of a standby: it takes the place of a voter that has been away for so many milliseconds. Absent: it takes none. */
  replacesAfterMs: z.number().int().optional(),
  /** True for the replica that answered. */
  isSelf: z.boolean(),
  phase: MemberPhaseSchema,
  etcdVersion: z.string().nullable(),
  quorateVersion: z.string().nullable(),
  /** Raft applied index, decimal. */
  raftAppliedIndex: z.string().nullable(),
  /** Entries behind the leader's applied index; 0 for the leader. */
  lagEntries: z.number().int().nonnegative().nullable(),
  dbSizeBytes: z.number().int().nonnegative().nullable(),
  /** ISO 8601, UTC. */
  lastContactAt: z.string().nullable(),
  /** Round trip of the last status call from the answering replica. */
  rttMs: z.number().nonnegative().nullable(),
  /** The join that brought this member, while it is not finished. */
  join: JoinProgressSchema.nullable(),
});
export type Member = z.infer<typeof MemberSchema>;
