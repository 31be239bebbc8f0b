import * as z from 'zod';

/**
 * One sample of a VM's metrics. `memoryBytes` is the host memory that the process uses, and `guestMemoryBytes` is what
 * the guest reports as used. The other metrics are totals since the process started.
 */
export const VmSampleSchema = z.object({
  atMs: z.number(),
  cpuSeconds: z.number(),
  memoryBytes: z.number(),
  diskReadBytes: z.number(),
  diskWrittenBytes: z.number(),
  networkReceivedBytes: z.number(),
  networkSentBytes: z.number(),
  guestMemoryBytes: z.number().optional(),
  cpuWaitSeconds: z.number().optional(),
  diskOperations: z.number().optional(),
  diskSeconds: z.number().optional(),
});
export type VmSample = z.infer<typeof VmSampleSchema>;
