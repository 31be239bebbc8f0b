/** The schemas with which replicas report the defragmentation of their etcd members to each other. */

import { z } from 'zod';

/** A replica's response to another replica's request to defragment its etcd member. */
export const DefragmentResultSchema = z.object({
  bytesBefore: z.number().int(),
  bytesAfter: z.number().int(),
  tookMs: z.number(),
});
export type DefragmentResult = z.infer<typeof DefragmentResultSchema>;

export const DEFRAGMENT_STEP_PHASES = ['waiting', 'running', 'done', 'skipped', 'failed'] as const;
const DefragmentStepSchema = z.object({
  action: z.enum(['compact', 'defragment', 'disarm']),
  /** The member that is defragmented, or null for a cluster-wide step. */
  member: z.string().nullable(),
  phase: z.enum(DEFRAGMENT_STEP_PHASES),
  /** The result of the step, or the reason why it was skipped or failed. Empty until the step has finished. */
  message: z.string().max(500),
  bytesBefore: z.number().int().nullable(),
  bytesAfter: z.number().int().nullable(),
});
export type DefragmentStep = z.infer<typeof DefragmentStepSchema>;

/** The response of `POST` and `GET /v1/cluster/database/defragment`. Replicas also report it to each other. */
export const DefragmentStatusSchema = z.object({
  /** `none` means that no reachable replica has run a defragmentation since it started. */
  phase: z.enum(['none', 'running', 'done', 'failed']),
  /** The replica that coordinates the defragmentation. Empty if the phase is `none`. */
  replica: z.string(),
  startedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
  steps: z.array(DefragmentStepSchema).max(64),
  /** The error if the defragmentation failed, otherwise null. */
  error: z.object({ code: z.string(), message: z.string(), hint: z.string() }).nullable(),
});
export type DefragmentStatus = z.infer<typeof DefragmentStatusSchema>;
