/**
 * The calls, streams and requests between replicas and a node's agent about the node's VMs. Every call is idempotent:
 * it succeeds if its work is already done.
 */
import * as z from 'zod';
import { agentRequest, nodeCall, nodeStream } from '../nodes/link';
import { ChangeResultSchema, DesiredPowerSchema } from './change-result';
import { SignedVmSchema } from './signed-vm';
import { ComputeNameSchema, VmIdSchema, VmIsoSchema, VmSnapshotSchema, VmSpecSchema, VmStatusSchema } from './vm';
import { VmSampleSchema } from './vm-sample';

const VmInputSchema = z.object({ id: VmIdSchema });
/**
 * The input of a call that changes a VM. `fence` is the fencing token of the job attempt. A node stores the highest
 * token for each VM, and rejects a lower one with `JOB_LEASE_LOST`.
 */
export const FencedSchema = VmInputSchema.extend({ fence: z.string().regex(/^\d{1,20}$/) });
/**
 * The input of a call that stores a spec. The node stores `signed` in the same write. A job's `call` function adds the
 * field, so its callers omit it.
 */
export const SpecInputSchema = FencedSchema.extend({ spec: VmSpecSchema, signed: SignedVmSchema.optional() });
const SnapshotInputSchema = FencedSchema.extend({ name: ComputeNameSchema });

/** The maximum number of VMs in one announcement of changes. */
export const MAX_CHANGED_VMS = 50;
const VmIdsSchema = z.array(VmIdSchema).max(MAX_CHANGED_VMS);

export const ListedVmStatusSchema = VmStatusSchema.extend({
  /** How often the status has changed since the agent started. It distinguishes a status from an equal, earlier one. */
  changeCount: z.number().int(),
});
export type ListedVmStatus = z.infer<typeof ListedVmStatusSchema>;

const LatestVmSampleSchema = VmSampleSchema.extend({
  id: VmIdSchema,
  /** The average number of busy CPUs since the previous sample. Absent for the first sample. */
  busyCpus: z.number().optional(),
});
export type LatestVmSample = z.infer<typeof LatestVmSampleSchema>;

/** The desired state of one VM. `fence` is derived from the etcd revision of the VM's record. */
const DesiredVmSchema = SpecInputSchema.extend({
  changeId: ChangeResultSchema.shape.id,
  /** Null leaves the VM running or stopped as it is. */
  power: DesiredPowerSchema.nullable(),
});
export type DesiredVm = z.infer<typeof DesiredVmSchema>;

/** The most VMs in one `vm.start-turns` request, which must fit in 16 KiB. */
export const MAX_VMS_PER_TURN_REQUEST = 300;
const StartTurnsSchema = z.object({
  /** While this is true, no VM may start. */
  isShuttingDown: z.boolean(),
  /** The VMs that must wait, each with the start order of the VMs for which it waits. */
  waiting: z.array(z.object({ id: VmIdSchema, startOrder: z.number().int() })),
});
export type StartTurns = z.infer<typeof StartTurnsSchema>;

export const vmCalls = {
  /**
   * Gives the node the desired state of its VMs. The node applies it in the background, and reports each result in the
   * VM's status. A VM that is not listed is left as it is. `staleIds` lists the VMs that the node has ignored because
   * it has seen a higher fencing token.
   */
  converge: nodeCall(
    'vm.converge',
    z.object({ vms: z.array(DesiredVmSchema).max(MAX_CHANGED_VMS) }),
    z.object({ staleIds: VmIdsSchema }),
  ),
  /** Returns the status of all VMs, or of the VMs in `ids`, immediately from the agent's memory. */
  list: nodeCall(
    'vm.list',
    z.object({ ids: VmIdsSchema.optional() }),
    z.object({ vms: z.array(ListedVmStatusSchema) }),
  ),
  /**
   * Returns the stored specs of all VMs, or of one VM, for comparison with the cluster's records. If the signed copies
   * have the digest `unlessDigest` (`getCopiesDigest`), the response has `unchanged` and no VMs.
   */
  specs: nodeCall(
    'vm.specs',
    VmInputSchema.partial().extend({ unlessDigest: z.string().optional() }),
    z.object({
      unchanged: z.object({ highestToken: FencedSchema.shape.fence }).optional(),
      vms: z.array(
        z.object({
          spec: VmSpecSchema,
          status: VmStatusSchema,
          fence: FencedSchema.shape.fence,
          /** `content` is included only if the request names one VM, so that the list stays small. */
          signed: SignedVmSchema.partial({ content: true }).optional(),
        }),
      ),
    }),
  ),
  /**
   * Stores signed records without waiting for the VMs' locks. `skippedIds` lists the VMs that the node does not have,
   * and those whose migration is not decided.
   */
  storeSigned: nodeCall(
    'vm.store-signed',
    z.object({ vms: z.array(VmInputSchema.extend({ signed: SignedVmSchema })).max(MAX_CHANGED_VMS) }),
    z.object({ skippedIds: VmIdsSchema }),
  ),
  /** Stores the spec on disk. A running process is not affected. */
  define: nodeCall('vm.define', SpecInputSchema, VmStatusSchema),
  /** Stores the spec, and applies to a running process what needs no restart. */
  apply: nodeCall('vm.apply', SpecInputSchema, VmStatusSchema),
  /** Deletes the VM's spec and console log, and keeps its volumes. Throws `VM_STATE` while the VM has a process. */
  undefine: nodeCall('vm.undefine', FencedSchema, z.object({})),
  /**
   * Stores the spec, starts the VM, and returns when the guest runs. From then on, the node restarts the VM after a
   * power failure. With `bootIso`, the new process boots from that image.
   */
  start: nodeCall('vm.start', SpecInputSchema.extend({ bootIso: VmIsoSchema.optional() }), VmStatusSchema),
  /**
   * Presses the ACPI power button and waits up to `waitMs` (0 skips the button). Then kills the process if `isForced`
   * is set, and throws `VM_SHUTDOWN_TIMEOUT` otherwise.
   */
  stop: nodeCall(
    'vm.stop',
    FencedSchema.extend({ waitMs: z.number().int().min(0), isForced: z.boolean() }),
    VmStatusSchema,
  ),
  /**
   * Presses the power button of each guest once, or with `isForced` kills its process, and does not wait for the
   * guests. A VM that stops in response starts again when the cluster shutdown is over. A busy VM is skipped.
   */
  stopForShutdown: nodeCall(
    'vm.stop-for-shutdown',
    z.object({ ids: VmIdsSchema, isForced: z.boolean() }),
    z.object({}),
  ),
  reset: nodeCall('vm.reset', FencedSchema, VmStatusSchema),
  pause: nodeCall('vm.pause', FencedSchema, VmStatusSchema),
  /**
   * Resumes a paused VM. For a VM in the state `out-of-space`, throws `POOL_FULL` unless the pool has free space again.
   */
  resume: nodeCall('vm.resume', FencedSchema, VmStatusSchema),
  /** Enlarges a disk of a running or stopped VM. `disk` is the disk's slot. */
  resizeDisk: nodeCall(
    'vm.resize',
    FencedSchema.extend({ disk: z.number().int().min(0), sizeBytes: z.number().int().positive() }),
    VmStatusSchema,
  ),
  /** Creates a snapshot of all disks at one instant. `hasMemory` also saves the memory, and requires a process. */
  snapshot: nodeCall(
    'vm.snapshot',
    SnapshotInputSchema.extend({ hasMemory: z.boolean().optional() }),
    VmSnapshotSchema,
  ),
  /**
   * Reverts to a snapshot. If the snapshot includes memory, the VM continues from that state. Otherwise the VM is
   * stopped.
   */
  revert: nodeCall(
    'vm.revert',
    SnapshotInputSchema.extend({
      hasMemory: z.boolean(),
      /** A revert that has completed with this ID is not repeated, because the guest may have written data since. */
      requestId: z.string().optional(),
    }),
    VmStatusSchema,
  ),
  deleteSnapshot: nodeCall('vm.delete-snapshot', SnapshotInputSchema, z.object({})),
  /** Returns the latest metric sample of each running VM. */
  counters: nodeCall('vm.counters', z.object({}), z.object({ vms: z.array(LatestVmSampleSchema) })),
  /** Returns the end of the serial console's output, including output of earlier processes. */
  consoleLog: nodeCall(
    'vm.console-log',
    VmInputSchema.extend({ maxBytes: z.number().int().positive() }),
    z.object({ text: z.string() }),
  ),
};

/** The console streams of a VM. */
export const vmStreams = {
  /**
   * The serial console. The stream starts with the end of the log and stays open across a stop and a start. All viewers
   * can type.
   */
  serial: nodeStream('vm.serial', VmInputSchema),
  /** The VNC console: QEMU's RFB stream (RFC 6143). */
  vnc: nodeStream('vm.screen', VmInputSchema),
  /** A TCP connection to a port of the guest. Each direction can end separately. */
  tunnel: nodeStream('vm.tunnel', VmInputSchema.extend({ port: z.number().int().min(1).max(65_535) })),
};

export const vmRequests = {
  /** Asks which of these VMs, which ran before a reboot or a cluster shutdown, must not start yet. */
  startTurns: agentRequest(
    'vm.start-turns',
    z.object({ ids: z.array(VmIdSchema).max(MAX_VMS_PER_TURN_REQUEST) }),
    StartTurnsSchema,
  ),
  /**
   * Announces that the status of these VMs has changed. The replica reads the statuses with `vmCalls.list`, and
   * responds once they are stored.
   */
  changed: agentRequest('vm.changed', z.object({ ids: VmIdsSchema }), z.object({})),
  /**
   * Reports a state change that no job requested: the guest powered off, panicked or ran out of space, the process
   * died, or the VM was started after a power failure.
   */
  statusChanged: agentRequest('vm.event', z.object({ status: VmStatusSchema }), z.object({})),
};
