import { z } from 'zod';
import { VmStateSchema } from '../compute/vm';

/** Totals over all VMs. */
export const VmSummarySchema = z.object({
  total: z.number(),
  /** The number of VMs in each state. States without VMs are omitted. */
  byState: z.partialRecord(VmStateSchema, z.number()),
  /** The number of VMs whose node is not responding. They are also counted under their last known state. */
  stale: z.number(),
  /** `allocated` counts the VMs that should be running, and `total` counts the nodes that are responding. */
  cpus: z.object({ allocated: z.number(), used: z.number(), total: z.number() }),
  memoryBytes: z.object({ allocated: z.number(), used: z.number(), total: z.number() }),
  /** `allocated` is the size of all disks. `used` and `total` describe the pools, and are null until first measured. */
  storageBytes: z.object({ allocated: z.number(), used: z.number().nullable(), total: z.number().nullable() }),
  /** The number of VMs that have a job or a pending start, stop or edit. `tasks` lists the first 100 of them by name. */
  taskCount: z.number(),
  /** `jobId` is null for a change that needs no job. Its `kind` is `vm.start`, `vm.stop` or `vm.edit`. */
  tasks: z.array(z.object({ name: z.string(), node: z.string(), jobId: z.string().nullable(), kind: z.string() })),
});
export type VmSummary = z.infer<typeof VmSummarySchema>;
