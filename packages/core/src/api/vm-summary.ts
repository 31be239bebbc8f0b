import * as z from 'zod';
import { VmStateSchema } from '../vms/vm';

/** Totals over all VMs. */
export const VmSummarySchema = z.object({
  total: z.number(),
  /** The number of VMs in each state. States without VMs are omitted. */
  byState: z.partialRecord(VmStateSchema, z.number()),
  /** The number of VMs whose node is not responding. They are not counted in `byState`. */
  stale: z.number(),
  /** `allocated` counts the VMs that should be running, and `total` counts the nodes that are responding. */
  cpus: z.object({ allocated: z.number(), used: z.number(), total: z.number() }),
  memoryBytes: z.object({ allocated: z.number(), used: z.number(), total: z.number() }),
  /** `allocated` is the size of all disks. `used` and `total` describe the pools, and are null until first measured. */
  storageBytes: z.object({ allocated: z.number(), used: z.number().nullable(), total: z.number().nullable() }),
  /** The number of VM operations that are not jobs. `tasks` lists 100 of them, starting with those in progress. */
  taskCount: z.number(),
  tasks: z.array(
    z.object({
      id: z.string(),
      name: z.string().describe('The name of the VM.'),
      kind: z
        .string()
        .describe('`vm.start`, `vm.stop`, `vm.edit`, or `vm.restore-copy` for the copy of an instant restore.'),
      isFailed: z.boolean(),
      percent: z.number().nullable(),
      detail: z.string().nullable().describe('What the operation is doing or waiting for, or why it failed.'),
      startedBy: z.string().optional(),
      startedAt: z.string().optional(),
    }),
  ),
});
export type VmSummary = z.infer<typeof VmSummarySchema>;
