/** API schemas for projects, shared by the daemon, the CLI and the dashboard. */
import { z } from 'zod';
import { ComputeNameSchema } from '../compute/vm';
import { DescriptionSchema, LABEL_FIELDS, LabelsSchema } from '../resources/metadata';
import { ProjectNameSchema } from '../resources/names';
import { LOCAL_POOL } from './pools';
import { UpdateResourceInputSchema } from './resources';
import { WarningsSchema } from './warnings';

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

const rangeList = (max: number, example: string) => {
  const isRange = (range: string): boolean => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return /^\d+(-\d+)?$/.test(range) && first >= 1 && first <= last && last <= max;
  };
  return z
    .string()
    .max(1_024)
    .refine(
      (text) => text === '' || text.split(',').every(isRange),
      `must be numbers or ranges from 1 to ${max}, separated by commas, such as "${example}"`,
    )
    .default('');
};

export const ProjectQuotaSchema = z.strictObject({
  vms: limit('Maximum number of VMs.'),
  cpus: limit('Maximum number of vCPUs of all VMs, including stopped VMs.'),
  memoryBytes: limit('Maximum memory of all VMs in bytes, including stopped VMs.'),
  diskBytes: limit('Maximum size of all VM disks and private images in bytes.'),
});
export type ProjectQuota = z.output<typeof ProjectQuotaSchema>;

/** What a project may use. The defaults are those of a new project. */
export const ProjectSpecSchema = z.strictObject({
  quota: ProjectQuotaSchema.prefault({}),
  pools: AllowedNamesSchema.default([LOCAL_POOL]).describe(
    'Storage pools for disks, images and backups. `*` allows all pools.',
  ),
  bridges: AllowedNamesSchema.default([]).describe('Bridge networks that VMs may use. `*` allows all of them.'),
  vlans: rangeList(4_094, '10,100-199').describe('VLAN tags that a NIC may set, such as `10,100-199`.'),
  publishedPorts: rangeList(65_535, '443,22000-22099').describe(
    'Node ports for port forwards and published load balancers, such as `443,22000-22099`.',
  ),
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
  quota: { vms: null, cpus: null, memoryBytes: null, diskBytes: null },
  pools: [ALLOW_ALL],
  bridges: [ALLOW_ALL],
  vlans: '1-4094',
  publishedPorts: '1-65535',
  backupRetentionDays: DEFAULT_BACKUP_RETENTION_DAYS,
};

const ProjectUsageSchema = z.object({
  vms: z.number(),
  cpus: z.number(),
  memoryBytes: z.number(),
  diskBytes: z.number(),
});
export type ProjectUsage = z.infer<typeof ProjectUsageSchema>;

/** The spec in records and responses, which may contain fields of a newer version. */
export const StoredProjectSpecSchema = z.object({
  ...ProjectSpecSchema.shape,
  quota: z.object(ProjectQuotaSchema.shape),
});

export const ProjectSchema = z.object({
  name: z.string(),
  ...LABEL_FIELDS,
  /** `0` for the project `default` until it is changed. */
  resourceVersion: z.string(),
  spec: StoredProjectSpecSchema,
  /** What counts toward `spec.quota`. */
  used: ProjectUsageSchema,
  /** Both are null for the project `default`. */
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Project = z.infer<typeof ProjectSchema>;
export const SavedProjectSchema = ProjectSchema.extend({ warnings: WarningsSchema });
export type SavedProject = z.infer<typeof SavedProjectSchema>;

export const ListProjectsOutputSchema = z.object({ projects: z.array(ProjectSchema) });
export const NamedProjectSchema = z.object({ name: ProjectNameSchema });

export const CreateProjectInputSchema = NamedProjectSchema.extend({
  spec: ProjectSpecSchema.prefault({}),
  labels: LabelsSchema.optional(),
  description: DescriptionSchema.optional(),
});
export type CreateProjectInput = z.output<typeof CreateProjectInputSchema>;

/** An update replaces the whole spec. The labels and the description are kept if they are omitted. */
export const UpdateProjectInputSchema = CreateProjectInputSchema.extend({
  spec: ProjectSpecSchema,
  resourceVersion: UpdateResourceInputSchema.shape.resourceVersion,
});
export type UpdateProjectInput = z.output<typeof UpdateProjectInputSchema>;
