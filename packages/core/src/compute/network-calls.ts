/** What is asked of a node about its networks, and about what a guest is told of itself at its first start. */
import { z } from 'zod';
import { nodeCall } from './link';
import { ComputeNameSchema, VmNicSchema, VolumeSchema } from './vm';

/** Whom cloud-init lets in. `passwordHash`: as in /etc/shadow; null: by key alone. */
export const SeedUserSchema = z.object({ user: z.string(), passwordHash: z.string().nullable(), sshKeys: z.array(z.string()) });
export type SeedUser = z.infer<typeof SeedUserSchema>;

export const SeedSchema = z.object({
  instanceId: z.string(),
  hostname: ComputeNameSchema,
  cloudInit: SeedUserSchema.nullable(),
  nics: z.array(VmNicSchema),
});
export type Seed = z.infer<typeof SeedSchema>;

export const seedCalls = {
  /** A raw volume, to be given to the machine as a disk that is only read. Never overwrites: finding it made is success. */
  write: nodeCall('seed.write', SeedSchema.extend({ volume: VolumeSchema }), z.object({})),
};

export const networkCalls = {
  /** Those that its host has now. */
  bridges: nodeCall('network.bridges', z.object({}), z.object({ bridges: z.array(z.string()) })),
};
