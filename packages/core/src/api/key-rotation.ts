/** Replacing the cluster key. `/v1/cluster-key/rotation`. */
import { z } from 'zod';
import { KeyRotationPhaseSchema } from '../cluster/key-rotation';
import { MemberIdSchema } from '../cluster/member';

export const KeyRotationStatusSchema = z.object({
  id: z.string(),
  phase: KeyRotationPhaseSchema,
  /** Ids of the old key and of the new one. */
  from: z.string(),
  to: z.string(),
  startedAt: z.string(),
  startedBy: z.string(),
  /** What it waits for or does; null when it is done. */
  now: z.string().nullable(),
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      holdsNew: z.boolean(),
      usesNew: z.boolean(),
      isStepComplete: z.boolean(),
    }),
  ),
});
export type KeyRotationStatus = z.infer<typeof KeyRotationStatusSchema>;

/** Null: the key was never replaced. */
export const KeyRotationOutputSchema = z.object({ rotation: KeyRotationStatusSchema.nullable() });
export type KeyRotationOutput = z.infer<typeof KeyRotationOutputSchema>;
