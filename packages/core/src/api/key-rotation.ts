/** API schemas for rotating the cluster key (`/v1/cluster-key/rotation`). */
import { z } from 'zod';
import { KeyRotationPhaseSchema } from '../cluster/key-rotation';
import { MemberIdSchema } from '../cluster/member';

export const KeyRotationStatusSchema = z.object({
  id: z.string(),
  phase: KeyRotationPhaseSchema,
  /** The ID of the old key. `to` is the ID of the new key. */
  from: z.string(),
  to: z.string(),
  startedAt: z.string(),
  startedBy: z.string(),
  /** A description of what the rotation is doing or waiting for, or null if it has finished. */
  now: z.string().nullable(),
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      hasNewKey: z.boolean(),
      usesNewKey: z.boolean(),
      isStepComplete: z.boolean(),
    }),
  ),
});
export type KeyRotationStatus = z.infer<typeof KeyRotationStatusSchema>;

/** The latest rotation, or null if the key was never rotated. */
export const KeyRotationOutputSchema = z.object({ rotation: KeyRotationStatusSchema.nullable() });
export type KeyRotationOutput = z.infer<typeof KeyRotationOutputSchema>;
