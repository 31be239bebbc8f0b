/**
 * API schemas under `/v1/cluster` for operating individual members: leadership preference, maintenance mode, restart,
 * demotion, and checking whether a replica can be shut down safely.
 */
import * as z from 'zod';
import { DisplayNameSchema } from '../access/user-name';
import { LeadershipSchema, MemberIdSchema, MemberSchema } from '../cluster/member';
import { QuorumReportSchema } from '../cluster/reports';
import { REPLACES_AFTER_MS } from '../cluster/standby';
import { DurationSchema } from '../text/duration';

const MAINTENANCE_MS = { min: 1_000, max: 30 * 86_400_000 } as const;
/** The maximum time that one safety check waits. A client that wants to wait longer repeats the request. */
export const SAFETY_WAIT_MAX_MS = 5_000;

export const NamedMemberInputSchema = z.object({
  id: MemberIdSchema.describe('Member ID, as shown in the member list.'),
});

export const SetMemberInputSchema = NamedMemberInputSchema.extend({
  leadership: LeadershipSchema.optional().describe(
    'Leadership preference of a voter. A "preferred" voter becomes the leader whenever it is healthy. "never" makes the voter a witness, which votes but never becomes the leader. "any" sets no preference.',
  ),
  replacesAfter: DurationSchema.refine(
    (ms) => ms >= REPLACES_AFTER_MS.min && ms <= REPLACES_AFTER_MS.max,
    'must be between 10s and 7d',
  )
    .nullable()
    .optional()
    .describe(
      'How long a voter must be unreachable before this standby replaces it, from "10s" to "7d". Use null to disable automatic replacement.',
    ),
});
export type SetMemberInput = z.output<typeof SetMemberInputSchema>;

export const StartMaintenanceInputSchema = NamedMemberInputSchema.extend({
  for: DurationSchema.refine(
    (ms) => ms >= MAINTENANCE_MS.min && ms <= MAINTENANCE_MS.max,
    'must be between 1s and 30d',
  ).describe('Duration of maintenance mode, from "1s" to "30d". Maintenance mode ends automatically after this time.'),
  reason: DisplayNameSchema.optional().describe('Reason for the maintenance, shown to other users.'),
});
export type StartMaintenanceInput = z.output<typeof StartMaintenanceInputSchema>;

/** The member after the change. */
export const MemberOutputSchema = z.object({ member: MemberSchema });
export type MemberOutput = z.infer<typeof MemberOutputSchema>;

export const FailoverSafeInputSchema = z.object({
  wait: DurationSchema.refine((ms) => ms <= SAFETY_WAIT_MAX_MS, 'must be at most 5s')
    .optional()
    .describe('How long to wait for the check to pass, at most "5s".'),
});
export const RebootSafeInputSchema = NamedMemberInputSchema.extend({
  ...FailoverSafeInputSchema.shape,
  daemonOnly: z
    .boolean()
    .optional()
    .describe(
      "Check a restart of only the daemon, which leaves the host's VMs running. Default: a reboot of the host.",
    ),
});
export type RebootSafeInput = z.output<typeof RebootSafeInputSchema>;

export const RestartMemberInputSchema = NamedMemberInputSchema.extend({
  force: z
    .boolean()
    .default(false)
    .describe('Restart the replica even if the cluster cannot accept writes during the restart.'),
});
export type RestartMemberInput = z.output<typeof RestartMemberInputSchema>;

export const DemoteMemberInputSchema = NamedMemberInputSchema.extend({
  force: z
    .boolean()
    .default(false)
    .describe('Demote the voter even if this reduces failure tolerance to an unsafe level.'),
});
export type DemoteMemberInput = z.output<typeof DemoteMemberInputSchema>;
/**
 * The result of a demotion. The member has been removed, and the replica rejoins as a standby with the same name and a
 * new ID.
 */
export const DemoteMemberOutputSchema = z.object({
  name: z.string(),
  before: QuorumReportSchema,
  after: QuorumReportSchema,
});
export type DemoteMemberOutput = z.infer<typeof DemoteMemberOutputSchema>;

/** `POST /v1/replica/restart`, sent to the replica that should restart. */
export const RestartRequestSchema = z.object({ force: z.boolean(), by: z.string().max(200) });
export type RestartRequest = z.infer<typeof RestartRequestSchema>;
