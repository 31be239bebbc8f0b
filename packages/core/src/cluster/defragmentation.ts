/** The schemas with which replicas report the defragmentation of their etcd members to each other. */

import * as z from 'zod';

/** A replica's response to another replica's request to defragment its etcd member. */
export const DefragmentResultSchema = z.object({
  bytesBefore: z.number().int(),
  bytesAfter: z.number().int(),
  tookMs: z.number(),
});
export type DefragmentResult = z.infer<typeof DefragmentResultSchema>;

/** A replica's latest attempt to free the space of a full database. Replicas report it to each other. */
export const ReclaimStatusSchema = z.object({
  startedAt: z.string(),
  /** Null while the attempt runs. */
  endedAt: z.string().nullable(),
  error: z.object({ code: z.string(), message: z.string(), hint: z.string() }).nullable(),
});
export type ReclaimStatus = z.infer<typeof ReclaimStatusSchema>;
