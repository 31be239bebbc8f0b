/** Who is to lead, who is under maintenance, and whether a replica may go down now. Below `/v1/cluster`. */
import { z } from 'zod';
import { DisplayNameSchema } from '../access/user-name';
import { LeadershipSchema, MemberIdSchema, MemberSchema } from '../cluster/member';
import { REPLACES_AFTER_MS } from '../cluster/standby';
import { DurationSchema } from '../config/duration';
import { QuorumReportSchema } from './cluster';

const MAINTENANCE_MS = { min: 1_000, max: 30 * 86_400_000 } as const;
/** The longest that one question waits; whoever has more time asks again. */
export const SAFETY_WAIT_MAX_MS = 5_000;

export const NamedMemberInputSchema = z.object({ id: MemberIdSchema.describe('Id of the member, as the list of members shows it.') });

export const SetMemberInputSchema = NamedMemberInputSchema.extend({
  leadership: LeadershipSchema.optional().describe(
    'Of a voter. "preferred": it leads whenever it is well. "never": a witness, which votes and does not lead. "any": neither.',
  ),
  replacesAfter: DurationSchema.refine((ms) => ms >= REPLACES_AFTER_MS.min && ms <= REPLACES_AFTER_MS.max, 'a standby waits between 10s and 7d')
    .nullable()
    .optional()
    .describe('Of a standby: it takes the place of a voter that has been away for so long, "10s" to "7d". Null: it takes none.'),
});
export type SetMemberInput = z.output<typeof SetMemberInputSchema>;

export const BeginMaintenanceInputSchema = NamedMemberInputSchema.extend({
  for: DurationSchema.refine((ms) => ms >= MAINTENANCE_MS.min && ms <= MAINTENANCE_MS.max, 'maintenance lasts between 1s and 30d').describe(
    'After how long it ends by itself, "1s" to "30d".',
  ),
  reason: DisplayNameSchema.optional().describe('For whoever finds the mark.'),
});
export type BeginMaintenanceInput = z.output<typeof BeginMaintenanceInputSchema>;

/** The member as it is afterwards. */
export const MemberOutputSchema = z.object({ member: MemberSchema });
export type MemberOutput = z.infer<typeof MemberOutputSchema>;

export const FailoverSafeInputSchema = z.object({
  wait: DurationSchema.refine((ms) => ms <= SAFETY_WAIT_MAX_MS, 'one question waits for 5s at most')
    .optional()
    .describe('How long to wait for it to become safe, "5s" at most.'),
});
export const RebootSafeInputSchema = NamedMemberInputSchema.extend(FailoverSafeInputSchema.shape);

export const SafetySchema = z.object({
  isSafe: z.boolean(),
  /** Whose going was judged; null: that of the leader, and there is none. */
  member: z.object({ id: MemberIdSchema, name: z.string() }).nullable(),
  /** Why not, one sentence each; empty when it is safe. */
  reasons: z.array(z.string()),
  before: QuorumReportSchema,
  after: QuorumReportSchema,
});
export type Safety = z.infer<typeof SafetySchema>;

export const RestartMemberInputSchema = NamedMemberInputSchema.extend({
  force: z.boolean().default(false).describe('Restarts it although nothing can be written meanwhile.'),
});
export type RestartMemberInput = z.output<typeof RestartMemberInputSchema>;

export const DemoteMemberInputSchema = NamedMemberInputSchema.extend({
  force: z.boolean().default(false).describe('Takes its vote although the cluster then survives fewer failures than is safe.'),
});
export type DemoteMemberInput = z.output<typeof DemoteMemberInputSchema>;
/** Its member is gone then; it comes back as a standby under its name, with another id. */
export const DemotedSchema = z.object({ name: z.string(), before: QuorumReportSchema, after: QuorumReportSchema });
export type Demoted = z.infer<typeof DemotedSchema>;

/** `POST /v1/replica/restart`, at the replica that is to restart. */
export const RestartRequestSchema = z.object({ force: z.boolean(), by: z.string().max(200) });
export type RestartRequest = z.infer<typeof RestartRequestSchema>;
