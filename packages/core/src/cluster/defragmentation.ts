/** The schemas with which replicas report the defragmentation of their etcd members to each other. */

import { z } from 'zod';

/** A replica's response to another replica's request to defragment its etcd member. */
export const DefragmentResultSchema = z.object({
  bytesBefore: z.number().int(),
  bytesAfter: z.number().int(),
  tookMs: z.number(),
});
export type DefragmentResult = z.infer<typeof DefragmentResultSchema>;
