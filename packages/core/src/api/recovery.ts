/** Going on with one survivor when the quorum is lost for good, asked of that very replica. `/v1/recovery`. */
import { z } from 'zod';
import { MemberIdSchema, MemberRoleSchema } from '../cluster/member';
import { RECOVERY_PHASES } from '../recovery/phases';
import { SurvivorReportSchema } from '../recovery/survivor-report';

/** A member as the replica that is asked knows it. */
export const SurvivorSchema = z.object({
  id: MemberIdSchema,
  name: z.string(),
  isSelf: z.boolean(),
  role: MemberRoleSchema,
  /** What its disk holds; null: nobody can tell. */
  report: SurvivorReportSchema.nullable(),
  /** Which of its addresses accepted a connection. */
  answersAt: z.array(z.string()),
  /** The generation that its replica listener told; null: it did not. */
  generation: z.number().int().nullable(),
  /** Why it would not stand aside, where it runs; null: it would, or it does not run. */
  refusal: z.string().nullable(),
});
export type Survivor = z.output<typeof SurvivorSchema>;
export const RecoveryReportSchema = z.object({ members: z.array(SurvivorSchema) });
export type RecoveryReport = z.output<typeof RecoveryReportSchema>;

export const RecoveryPlanSchema = z.object({
  memberName: z.string(),
  clusterId: z.string(),
  fromGeneration: z.number().int(),
  toGeneration: z.number().int(),
  /** Every member, this replica first, and what is known of it. */
  members: z.array(SurvivorSchema),
  /** Those whose logs are known, the newest first. */
  survivors: z.array(SurvivorReportSchema.extend({ entriesBehind: z.string() })),
  freshest: z.string(),
  /** Voters whose data nobody has reported. */
  missing: z.array(z.string()),
  /** What may be lost, in words; empty: nothing. */
  losses: z.array(z.string()),
  /** `canAccept`: `acceptLoss` overrides it. */
  blockers: z.array(z.object({ text: z.string(), fix: z.string(), canAccept: z.boolean() })),
  /** Replicas that run, and will be stopped when this one goes on alone. */
  replicasToStop: z.array(z.string()),
  /** What is to be typed to confirm this very plan. */
  confirmation: z.string(),
});
export type RecoveryPlanOutput = z.output<typeof RecoveryPlanSchema>;

/** The newest recovery of this host. */
export const RecoverySchema = z.object({
  /** `recover`, or the taking back of it. */
  kind: z.enum(['recover', 'undo']),
  by: z.string(),
  askedAt: z.string(),
  /** `failed`: given up, and the host is as it was before. */
  outcome: z.enum(['open', 'done', 'failed']),
  /** Null: it has not begun yet. */
  phase: z.enum(RECOVERY_PHASES).nullable(),
  fromGeneration: z.number().int(),
  toGeneration: z.number().int(),
  losses: z.array(z.string()),
  /** What etcd served from the replayed log, and again from the data that were made of it. */
  verification: z.object({ revision: z.string(), keys: z.string() }).nullable(),
  /** Folder below set-aside/ that holds the data of the old generation. */
  folder: z.string().nullable(),
  /** Why it failed. */
  problem: z.string().nullable(),
  /** There was a quorum with other voters since: a quorum that is lost now is another loss. */
  isPast: z.boolean(),
  steps: z.array(z.object({ at: z.string(), text: z.string() })),
});
export type Recovery = z.output<typeof RecoverySchema>;

export const RecoveryStatusSchema = z.object({
  /** The replica that answers, and its generation now. */
  name: z.string(),
  generation: z.number().int(),
  /** Milliseconds for which this replica itself has seen no quorum; null: there is one. */
  lostForMs: z.number().nullable(),
  /** For so long it must have seen none before a recovery may begin. */
  neededMs: z.number(),
  /** Why none may begin here now; null: one may. */
  refusal: z.string().nullable(),
  /** Null: there never was one. */
  recovery: RecoverySchema.nullable(),
  /** Why it cannot be taken back; null: it can. */
  undoRefusal: z.string().nullable(),
  /** What is to be typed to take it back; null: there is nothing to take back. */
  undoConfirmation: z.string().nullable(),
});
export type RecoveryStatus = z.output<typeof RecoveryStatusSchema>;

const ConfirmSchema = z.string().max(128);
export const ApplyRecoveryInputSchema = z.object({
  confirm: ConfirmSchema.describe(
    'The confirmation text from the recovery plan: the replica name and the next generation, for example "n1-g2".',
  ),
  acceptLoss: z
    .boolean()
    .default(false)
    .describe('Proceed even if the plan shows another option that would lose less data.'),
});
export const UndoRecoveryInputSchema = z.object({
  confirm: ConfirmSchema.describe('The replica name and generation of the recovery to undo, for example "n1-g2".'),
});
