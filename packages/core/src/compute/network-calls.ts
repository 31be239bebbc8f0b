/**
 * The calls that a replica makes to a node's agent about networks and cloud-init seeds. A seed is a small volume from
 * which cloud-init configures the guest.
 */
import { z } from 'zod';
import { nodeCall } from './link';
import { ProtectionSchema, RuleSetSchema } from './network-rules';
import { ComputeNameSchema, ForwardSchema, VmNicSchema, VmSpecSchema, VolumeSchema } from './vm';

/** The virtual size of a seed volume: a 1.44 MB floppy disk. */
export const SEED_BYTES = 1_474_560;

/**
 * The user that cloud-init creates. `passwordHash` has the format of /etc/shadow, and is null if only SSH keys are
 * allowed.
 */
export const SeedUserSchema = z.object({
  user: z.string(),
  passwordHash: z.string().nullable(),
  sshKeys: z.array(z.string()),
});
export type SeedUser = z.infer<typeof SeedUserSchema>;

/** The content of a cloud-init seed. */
export const SeedSchema = z.object({
  instanceId: z.string(),
  hostname: ComputeNameSchema,
  cloudInit: SeedUserSchema.nullable(),
  nics: z.array(VmNicSchema),
});
export type Seed = z.infer<typeof SeedSchema>;

const SeedVmSchema = VmSpecSchema.pick({ id: true, name: true, seed: true, nics: true });
export type SeedVm = z.infer<typeof SeedVmSchema>;

/** The calls that write cloud-init seeds. */
export const seedCalls = {
  /**
   * Writes the seed as a raw volume, which the VM gets as a read-only disk. If the volume exists, the call succeeds
   * without overwriting it.
   */
  write: nodeCall('seed.write', SeedSchema.extend({ volume: VolumeSchema }), z.object({})),
  /**
   * Adapts a seed that was copied from another VM to this VM, and keeps its user. Nodes before 0.4.0 reject the call.
   */
  update: nodeCall('seed.update', SeedVmSchema, z.object({})),
};

/**
 * One replica's input for a node's packet filter. `members` lists all replicas, and the node discards the reports of
 * former members.
 */
const FilterUpdateSchema = z.object({
  replica: z.string(),
  members: z.array(z.string()),
  protection: ProtectionSchema,
  rules: RuleSetSchema,
});
export type FilterUpdate = z.infer<typeof FilterUpdateSchema>;

/** The calls about a node's networks. */
export const networkCalls = {
  /** Each replica sends this when a link starts and after every change. Resolves when the node enforces the update. */
  filter: nodeCall('network.filter', FilterUpdateSchema, z.object({})),
  /** Returns the first of the TCP ports that the node can forward now. Nodes before 0.4.0 reject the call. */
  findFreePort: nodeCall(
    'network.find-free-port',
    z.object({ ports: z.array(ForwardSchema.shape.hostPort).max(64) }),
    z.object({ port: ForwardSchema.shape.hostPort.nullable() }),
  ),
  /** Lists the network bridges that currently exist on the host. */
  bridges: nodeCall('network.bridges', z.object({}), z.object({ bridges: z.array(z.string()) })),
};
