/** The calls with which root manages the VMs of one host through its agent, without a replica and without quorum. */
import * as z from 'zod';
import { nodeCall } from '../nodes/link';
import { VmIdSchema, VmStatusSchema } from './vm';

/** The agent's socket, relative to the data directory. It has its own directory, which VM units cannot access. */
export const AGENT_SOCKET_PATH = 'node/socket/agent.sock';

/** The default time that a guest has to shut down. */
export const SHUTDOWN_TIMEOUT_MS = 120_000;

const LocalVmSchema = VmStatusSchema.pick({ id: true, state: true, detail: true }).extend({
  /** The full name, which includes the project. */
  name: z.string(),
  ha: z.boolean(),
  cpus: z.number(),
  memoryBytes: z.number(),
});
export type LocalVm = z.infer<typeof LocalVmSchema>;

export const localVmCalls = {
  list: nodeCall('vm.local-list', z.object({}), z.object({ vms: z.array(LocalVmSchema) })),
  /**
   * Like `vmCalls.stop`, but the VM counts as powered off by its guest. The agent reports that when it reaches a quorum,
   * and the cluster then leaves the VM off. Throws `VM_BUSY` during a migration, unless the VM is killed immediately.
   */
  stop: nodeCall(
    'vm.local-stop',
    z.object({ id: VmIdSchema, waitMs: z.number().int().min(0), isForced: z.boolean() }),
    z.object({}),
  ),
  /** Says that the host is shutting down. It responds when no more VMs can migrate to other nodes. */
  evacuate: nodeCall('vm.local-evacuate', z.object({}), z.object({})),
};
