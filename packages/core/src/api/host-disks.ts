/** The API for the disks of hosts, and for the storage pools that Quorate creates on them or mounts over NFS. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import {
  DiskSelectionsSchema,
  HostDisksSchema,
  HostMountSchema,
  NfsSourceSchema,
  ReplaceRequestSchema,
  WipeRequestSchema,
} from '../hosts/disks';
import { ComputeNameSchema } from '../vms/vm';

export const ListHostDisksOutputSchema = HostDisksSchema.extend({
  name: z.string(),
  mounts: z.array(
    HostMountSchema.extend({
      isRegistered: z.boolean().describe('False if no storage pool uses the file system on this host.'),
    }),
  ),
});
export type ListHostDisksOutput = z.infer<typeof ListHostDisksOutputSchema>;

const HostPoolSchema = z.strictObject({
  name: MemberNameSchema.describe('The name of the host.'),
  pool: ComputeNameSchema.describe('The name of the storage pool.'),
});

export const CreateDiskPoolInputSchema = HostPoolSchema.extend({
  disks: DiskSelectionsSchema.describe('One disk, or two for a mirror. All data on them is erased.'),
});
export type CreateDiskPoolInput = z.infer<typeof CreateDiskPoolInputSchema>;

export const ReplaceDiskInputSchema = HostPoolSchema.pick({ name: true }).extend(ReplaceRequestSchema.shape);
export type ReplaceDiskInput = z.infer<typeof ReplaceDiskInputSchema>;
export const ReplaceDiskOutputSchema = z.object({ name: z.string(), pool: z.string().nullable(), disk: z.string() });

export const DeleteDiskPoolInputSchema = HostPoolSchema.extend({
  uuid: z.uuid().describe('The UUID of the file system, which the list of disks shows as `source`.'),
  eraseFiles: z.boolean().default(false).describe('Also erase files that belong to no VM. Backups are never erased.'),
});
export type DeleteDiskPoolInput = z.infer<typeof DeleteDiskPoolInputSchema>;

export const WipeDisksInputSchema = HostPoolSchema.pick({ name: true }).extend(WipeRequestSchema.shape);
export type WipeDisksInput = z.infer<typeof WipeDisksInputSchema>;
export const WipeDisksOutputSchema = z.object({ name: z.string(), disks: z.array(z.string()) });

export const DiskPoolOutputSchema = z.object({ name: z.string(), pool: z.string(), path: z.string() });

export const UnmountNfsInputSchema = HostPoolSchema.pick({ pool: true });
export const MountNfsInputSchema = UnmountNfsInputSchema.extend({
  source: NfsSourceSchema.describe('The export, such as nas:/srv/vms.'),
});
export type MountNfsInput = z.infer<typeof MountNfsInputSchema>;

export const NfsOutputSchema = z.object({
  pool: z.string(),
  path: z.string(),
  skipped: z
    .array(z.object({ node: z.string(), reason: z.string() }))
    .describe('The nodes on which the export was not mounted, or not unmounted.'),
});
export type NfsOutput = z.infer<typeof NfsOutputSchema>;
