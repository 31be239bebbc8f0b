/**
 * API schemas for quorum recovery (`/v1/recovery`), which restarts the cluster from one surviving voter after the
 * quorum is permanently lost. Requests are sent to that surviving replica.
 */
import * as z from 'zod';
import { MemberIdSchema, MemberRoleSchema } from '../cluster/member';
import { RECOVERY_PHASES } from '../cluster-restore/recovery/phases';
import { SurvivorReportSchema } from '../cluster-restore/recovery/survivor-report';
import { CheckSchema } from '../plans/check';

/** What the responding replica knows about a member. */
export const SurvivorSchema = z.object({
  id: MemberIdSchema,
  name: z.string(),
  isSelf: z.boolean(),
  role: MemberRoleSchema,
  /** A summary of the data on the member's disk, or null if it is unknown. */
  report: SurvivorReportSchema.nullable(),
  /** The member's addresses that accepted a connection. */
  reachableAddresses: z.array(z.string()),
  /** The generation that the member's replica listener reported, or null if it reported none. */
  generation: z.number().int().nullable(),
  /** The reason why a running member would not stop for the recovery. Null if it would stop, or is not running. */
  rejection: z.string().nullable(),
});
export type Survivor = z.output<typeof SurvivorSchema>;
export const RecoveryReportSchema = z.object({ members: z.array(SurvivorSchema) });
export type RecoveryReport = z.output<typeof RecoveryReportSchema>;

export const RecoveryPlanSchema = z.object({
  memberName: z.string(),
  clusterId: z.string(),
  fromGeneration: z.number().int(),
  toGeneration: z.number().int(),
  /** All members, starting with this replica. */
  members: z.array(SurvivorSchema),
  /** The members whose Raft logs are known, most up-to-date first. */
  survivors: z.array(SurvivorReportSchema.extend({ entriesBehind: z.string() })),
  mostRecent: z.string(),
  /** The voters for which no data was reported. */
  missing: z.array(z.string()),
  /** Descriptions of the data that may be lost. Empty if nothing is lost. */
  losses: z.array(z.string()),
  /** The problems that prevent the recovery. `acceptLoss` overrides those whose verdict is `warn`. */
  blockers: z.array(CheckSchema),
  /** The running replicas that the recovery will stop. */
  replicasToStop: z.array(z.string()),
  /** Describes how the recovery can pause this host's VMs for lack of disk space. Null if it cannot. */
  pauseWarning: z.string().nullable(),
  /** The text that the user must enter to confirm this plan. */
  confirmation: z.string(),
});
export type RecoveryPlanOutput = z.output<typeof RecoveryPlanSchema>;

/** The latest recovery on this host. */
export const RecoverySchema = z.object({
  by: z.string(),
  requestedAt: z.string(),
  /** `open` means in progress. `failed` means that the operation was aborted and the host is unchanged. */
  outcome: z.enum(['open', 'done', 'failed']),
  /** Null if the operation has not started yet. */
  phase: z.enum(RECOVERY_PHASES).nullable(),
  fromGeneration: z.number().int(),
  toGeneration: z.number().int(),
  losses: z.array(z.string()),
  /**
   * The revision and key count that etcd served from the replayed log, and again from the data rebuilt from that log.
   */
  verification: z.object({ revision: z.string(), keys: z.string() }).nullable(),
  /** The directory in set-aside/ that holds the data of the old generation. */
  folder: z.string().nullable(),
  /** The reason for the failure, or null. */
  problem: z.string().nullable(),
  /**
   * True if the cluster has had quorum with other voters since this recovery, so that a current loss of quorum is a new
   * incident.
   */
  isPast: z.boolean(),
  steps: z.array(z.object({ at: z.string(), text: z.string() })),
});
export type Recovery = z.output<typeof RecoverySchema>;

export const RecoveryStatusSchema = z.object({
  /** The name of the responding replica. `generation` is its current generation. */
  name: z.string(),
  generation: z.number().int(),
  /** How long this replica has observed no quorum, or null if the cluster has quorum. */
  lostForMs: z.number().nullable(),
  /** How long the quorum must have been lost before a recovery can start. */
  neededMs: z.number(),
  /** The reason why a recovery cannot start on this replica now, or null if it can. */
  rejection: z.string().nullable(),
  /** The other host that is recovering the cluster, and for which this host has stopped its etcd. */
  recoveringHost: z.string().optional(),
  /** Null if this host has never run a recovery. */
  recovery: RecoverySchema.nullable(),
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
