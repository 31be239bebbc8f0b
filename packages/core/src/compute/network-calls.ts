/** What is asked of a node about its networks, and about what a guest is told of itself at its first start. */
import { z } from 'zod';
import { nodeCall } from './link';
import { ProtectionSchema, RuleSetSchema } from './network-rules';
import { ComputeNameSchema, VmNicSchema, VmSpecSchema, VolumeSchema } from './vm';

/** The virtual size of a seed volume: a 1.44 MB floppy disk. */
export const SEED_BYTES = 1_474_560;

/** Whom cloud-init lets in. `passwordHash`: as in /etc/shadow; null: by key alone. */
export const SeedUserSchema = z.object({
  user: z.string(),
  passwordHash: z.string().nullable(),
  sshKeys: z.array(z.string()),
});
export type SeedUser = z.infer<typeof SeedUserSchema>;

export const SeedSchema = z.object({
  instanceId: z.string(),
  hostname: ComputeNameSchema,
  cloudInit: SeedUserSchema.nullable(),
  nics: z.array(VmNicSchema),
});
export type Seed = z.infer<typeof SeedSchema>;

const SeedVmSchema = VmSpecSchema.pick({ id: true, name: true, seed: true, nics: true });
export type SeedVm = z.infer<typeof SeedVmSchema>;

export const seedCalls = {
  /** A raw volume, to be given to the machine as a disk that is only read. Never overwrites: finding it made is success. */
  write: nodeCall('seed.write', SeedSchema.extend({ volume: VolumeSchema }), z.object({})),
  /** Adapts a seed that was copied from another VM to this VM, and keeps its user. Nodes before 0.4.0 reject the call. */
  update: nodeCall('seed.update', SeedVmSchema, z.object({})),
};

/** `members`: the names of all replicas. The node forgets the reports of former members. */
const FilterUpdateSchema = z.object({
  replica: z.string(),
  members: z.array(z.string()),
  protection: ProtectionSchema,
  rules: RuleSetSchema,
});
export type FilterUpdate = z.infer<typeof FilterUpdateSchema>;

export const networkCalls = {
  /** Each replica sends this when a link starts and after every change. Resolves when the node enforces the update. */
  filter: nodeCall('network.filter', FilterUpdateSchema, z.object({})),
  /** Those that its host has now. */
  bridges: nodeCall('network.bridges', z.object({}), z.object({ bridges: z.array(z.string()) })),
};
