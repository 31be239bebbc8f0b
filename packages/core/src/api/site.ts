/** API schemas for site recovery, which restores files, images and VMs from the object store after all hosts are lost. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { JobIdSchema } from '../jobs/job-id-schema';
import { ComputeNameSchema } from '../vms/vm';
import { CopyFirstSchema } from './vm-instant-restore';

/** The word that confirms a site restore. */
export const SITE_RESTORE_CONFIRMATION = 'restore-site';

const SiteItemSchema = z.object({
  kind: z.enum(['file', 'image', 'vm']),
  name: z.string(),
  state: z
    .enum(['available', 'missing', 'deleted'])
    .describe('`missing`: no reachable host has the data. `deleted`: the VM was deleted, and only its backups exist.'),
  backedUpAt: z.string().nullable().describe('Time of the backup in the object store, or null if there is none.'),
  warning: z.string().optional().describe('Why a later backup of the VM is not used, and what to do.'),
});
export type SiteItem = z.infer<typeof SiteItemSchema>;

export const SiteStatusSchema = z.object({
  location: z.string().describe('The object store.'),
  unreachableNodes: z.array(z.string()),
  /** An uploaded image is listed as the file that contains it. */
  items: z.array(SiteItemSchema),
});
export type SiteStatus = z.infer<typeof SiteStatusSchema>;

export const SiteRestoreOptionsSchema = z.object({
  lostNodes: z
    .array(MemberNameSchema)
    .max(2_000)
    .describe('The nodes that are permanently down. This must include every unreachable node.'),
  start: z.boolean().default(true).describe('Start the VMs that were running.'),
  copyFirst: CopyFirstSchema,
  fallbackPool: ComputeNameSchema.optional().describe(
    'Storage pool for the disks whose own pool is unavailable. If this pool is not shared, HA is disabled for those VMs.',
  ),
  scan: z.boolean().default(true).describe('Scan the object store for VM backups that the cluster does not know.'),
  includeDeleted: z.boolean().default(false).describe('Also restore the deleted VMs that still have backups.'),
});
export type SiteRestoreOptions = z.output<typeof SiteRestoreOptionsSchema>;

export const RestoreSiteInputSchema = SiteRestoreOptionsSchema.extend({
  confirm: z.string().max(64).optional().describe(`The word \`${SITE_RESTORE_CONFIRMATION}\`, as confirmation.`),
});
export type RestoreSiteInput = z.output<typeof RestoreSiteInputSchema>;

/** The 202 response: the job will carry out the request. */
export const SiteTaskSchema = z.object({ jobId: JobIdSchema });

/** The result of the job `backup.site-restore`. The job fails if it could not restore everything. */
export const SiteRestoreResultSchema = z.object({
  files: z.number(),
  images: z.number(),
  vms: z.number(),
  /** The first differences from the lost site, such as a VM in another pool. The job's log has the others. */
  warnings: z.array(z.string()),
});
export type SiteRestoreResult = z.infer<typeof SiteRestoreResultSchema>;
