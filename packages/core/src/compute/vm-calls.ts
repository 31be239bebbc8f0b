/** What is asked of a node about its machines. Each call may be repeated; one that finds done what it was to do succeeds. */
import { z } from 'zod';
import { nodeAsk, nodeCall, nodeStream } from './link';
import { ComputeNameSchema, VmIdSchema, VmSampleSchema, VmSnapshotSchema, VmSpecSchema, VmStatusSchema } from './vm';

const One = z.object({ id: VmIdSchema });
/** `fence`: of the job's attempt. A node keeps the highest for each machine, and refuses a lower one with JOB_LEASE_LOST. */
export const FencedSchema = One.extend({ fence: z.string().regex(/^\d{1,20}$/) });
const OfSnapshot = FencedSchema.extend({ name: ComputeNameSchema });

export const vmCalls = {
  /** From memory, at once. */
  list: nodeCall('vm.list', z.object({}), z.object({ vms: z.array(VmStatusSchema) })),
  /** All that the node keeps, or one, for comparing with the records. */
  specs: nodeCall(
    'vm.specs',
    One.partial(),
    z.object({
      vms: z.array(
        z.object({
          spec: VmSpecSchema,
          status: VmStatusSchema,
          fence: FencedSchema.shape.fence,
          /** The actual memory size of the VM's process (see guest-memory.ts). Absent without a process, and on 0.3.2 nodes. */
          processMemoryBytes: z.number().int().positive().optional(),
        }),
      ),
    }),
  ),
  /** Keeps the spec, on disk; a process that runs stays as it is. */
  define: nodeCall('vm.define', FencedSchema.extend({ spec: VmSpecSchema }), VmStatusSchema),
  /** Forgets the machine and its console's log; its volumes stay. Throws VM_STATE while it has a process. */
  undefine: nodeCall('vm.undefine', FencedSchema, z.object({})),
  /** Defines it and answers when the guest runs. From then on it starts again after a power cut. */
  start: nodeCall('vm.start', FencedSchema.extend({ spec: VmSpecSchema }), VmStatusSchema),
  /** Presses the button and waits `waitMs` (0: no button); then ends the process if `isForced`, else throws VM_SHUTDOWN_TIMEOUT. */
  stop: nodeCall(
    'vm.stop',
    FencedSchema.extend({ waitMs: z.number().int().min(0), isForced: z.boolean() }),
    VmStatusSchema,
  ),
  reset: nodeCall('vm.reset', FencedSchema, VmStatusSchema),
  pause: nodeCall('vm.pause', FencedSchema, VmStatusSchema),
  /** Also from `out-of-space`, but only when there is room: throws POOL_FULL. */
  resume: nodeCall('vm.resume', FencedSchema, VmStatusSchema),
  /** `disk`: its place in the spec. Running or not. */
  grow: nodeCall(
    'vm.grow',
    FencedSchema.extend({ disk: z.number().int().min(0), sizeBytes: z.number().int().positive() }),
    VmStatusSchema,
  ),
  /** Within its disks; with its memory while it has a process. */
  snapshot: nodeCall('vm.snapshot', OfSnapshot, VmSnapshotSchema),
  /** With memory it then runs as it did, without it is stopped. */
  revert: nodeCall('vm.revert', OfSnapshot.extend({ hasMemory: z.boolean() }), VmStatusSchema),
  deleteSnapshot: nodeCall('vm.delete-snapshot', OfSnapshot, z.object({})),
  /** Of one machine: what the node has kept, oldest first. */
  samples: nodeCall('vm.samples', One, z.object({ samples: z.array(VmSampleSchema) })),
  /** Of all that run: the newest. */
  counters: nodeCall(
    'vm.counters',
    z.object({}),
    z.object({ vms: z.array(VmSampleSchema.extend({ id: VmIdSchema })) }),
  ),
  /** The end of what the serial console printed, also in earlier runs. */
  consoleLog: nodeCall(
    'vm.console-log',
    One.extend({ maxBytes: z.number().int().positive() }),
    z.object({ text: z.string() }),
  ),
};

export const vmStreams = {
  /** Begins with the end of the log; all who look may type. Goes on over a stop and a start. */
  serial: nodeStream('vm.serial', One),
  /** RFB (RFC 6143), as QEMU speaks it. */
  screen: nodeStream('vm.screen', One),
};

export const vmAsks = {
  /** A machine did something that nobody had asked of it: powered off, panicked, died, ran out of space, or was started after a power cut. */
  happened: nodeAsk('vm.happened', z.object({ status: VmStatusSchema }), z.object({})),
};
