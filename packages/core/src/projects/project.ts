/** The spec of a project, which limits what the project may use, and the usage that counts toward its quota. */

import * as z from 'zod';
import { sizeSchema, toBytes } from '../resources/size';
import { LOCAL_POOL } from '../storage/pool-types';
import { rangeListSchema } from '../text/range-list';
import { ComputeNameSchema } from '../vms/vm';
import { BudgetOverridesSchema } from './budgets';

/** The entry in a list of pools or bridge networks that allows all of them. */
export const ALLOW_ALL = '*';
const DEFAULT_BACKUP_RETENTION_DAYS = 7;

const limit = (description: string) =>
  z.number().int().min(0).nullable().default(null).describe(`${description} Null means unlimited.`);

const AllowedNamesSchema = z
  .array(
    z
      .string()
      .refine(
        (name) => name === ALLOW_ALL || ComputeNameSchema.safeParse(name).success,
        `must be a name, or "${ALLOW_ALL}" for all`,
      ),
  )
  .max(256);

const sizeLimit = (description: string) =>
  sizeSchema(z.number().int().min(0)).nullable().default(null).describe(`${description} Null means unlimited.`);

export const ProjectQuotaSchema = z.strictObject({
  vms: limit('Maximum number of VMs.'),
  cpus: limit('Maximum number of vCPUs of all VMs, including stopped VMs.'),
  memory: sizeLimit('Maximum memory of all VMs, including stopped VMs, such as `64GiB`.'),
  disk: sizeLimit('Maximum size of all VM disks, snapshots and private images, such as `1TiB`.'),
});

/** Converts a quota to the fields of `ProjectUsage`. Null means unlimited. */
export const toQuotaLimits = ({ memory, disk, ...counts }: ProjectSpec['quota']) => ({
  ...counts,
  memoryBytes: toBytes(memory),
  diskBytes: toBytes(disk),
});

/** What a project may use. The defaults are those of a new project. */
export const ProjectSpecSchema = z.strictObject({
  quota: ProjectQuotaSchema.prefault({}),
  budgets: BudgetOverridesSchema.prefault({}).describe('Budgets that differ from their defaults.'),
  pools: AllowedNamesSchema.default([LOCAL_POOL]).describe(
    'Storage pools for disks, images and backups. `*` allows all pools.',
  ),
  bridges: AllowedNamesSchema.default([]).describe('Bridge networks that VMs may use. `*` allows all of them.'),
  vlans: rangeListSchema(4_094, '10,100-199')
    .prefault('')
    .describe('VLANs that a NIC may use as its tag or in its trunks, such as `10,100-199`.'),
  publishedPorts: rangeListSchema(65_535, '443,22000-22099')
    .prefault('')
    .describe('Node ports for port forwards and published load balancers, such as `443,22000-22099`.'),
  backupRetentionDays: z
    .number()
    .int()
    .min(0)
    .max(3_650)
    .default(DEFAULT_BACKUP_RETENTION_DAYS)
    .describe('Minimum number of days for which only an administrator can delete a new VM backup.'),
});
export type ProjectSpec = z.output<typeof ProjectSpecSchema>;

/** The spec of the project `default` until an administrator changes it. */
export const UNRESTRICTED_PROJECT_SPEC: ProjectSpec = {
  quota: { vms: null, cpus: null, memory: null, disk: null },
  budgets: {},
  pools: [ALLOW_ALL],
  bridges: [ALLOW_ALL],
  vlans: '1-4094',
  publishedPorts: '1-65535',
  backupRetentionDays: DEFAULT_BACKUP_RETENTION_DAYS,
};

export const ProjectUsageSchema = z.object({
  vms: z.number(),
  cpus: z.number(),
  memoryBytes: z.number(),
  diskBytes: z.number(),
});
export type ProjectUsage = z.infer<typeof ProjectUsageSchema>;
