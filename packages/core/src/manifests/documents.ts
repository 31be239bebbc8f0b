/**
 * The schemas of manifest documents. They are derived from the schemas of the API's requests. A parsed document must be
 * a valid document again, so these schemas may fill in defaults but must not change the type of a value.
 */
import { z } from 'zod';
import { PutChannelInputSchema } from '../api/alerts';
import { CreateSshKeyInputSchema } from '../api/cloud-init';
import { SetCatalogInputSchema } from '../api/image-catalogs';
import { AddImageInputSchema, ImageDefaultsSchema, ImageNameSchema } from '../api/images';
import { CreateNetworkInputSchema } from '../api/networks';
import { CreatePoolInputSchema } from '../api/pools';
import { ProjectQuotaSchema, ProjectSpecSchema } from '../api/projects';
import { PutScheduleInputSchema } from '../api/schedules';
import { CreateVmBackupPolicyInputSchema } from '../api/vm-backup-policies';
import { MemberNameSchema } from '../cluster/member';
import { LoadBalancerSpecSchema } from '../compute/load-balancer';
import { NetworkRulesSchema } from '../compute/network-rules';
import { CephConnectionSchema } from '../compute/rbd';
import { SecurityGroupSpecSchema } from '../compute/security-rules';
import { ComputeNameSchema } from '../compute/vm';
import { DescriptionSchema, LabelsSchema } from '../resources/metadata';
import { ProjectNameSchema } from '../resources/names';
import { MANIFEST_API_VERSION, type ManifestKind } from './kinds';
import { ScheduleManifestSpecSchema } from './schedule-spec';
import { sizeSchema } from './size';
import { VmManifestSpecSchema } from './vm-spec';

const named = (name: z.ZodString) => z.strictObject({ name: name.describe('Name of the resource.') });
const labeled = (name: z.ZodString) =>
  named(name).extend({
    labels: LabelsSchema.optional().describe('All labels of the resource. Other labels are removed.'),
    description: DescriptionSchema.optional(),
  });
const inProject = (name: z.ZodString) =>
  labeled(name).extend({ project: ProjectNameSchema.optional().describe('Default: the project of the request.') });

const defineDocument = <Kind extends ManifestKind, Metadata extends z.ZodType, Spec extends z.ZodType>(
  kind: Kind,
  metadata: Metadata,
  spec: Spec,
) => z.strictObject({ apiVersion: z.literal(MANIFEST_API_VERSION), kind: z.literal(kind), metadata, spec });

/** Returns the fields of a request other than the name of the resource. */
const withoutName = <Shape extends z.ZodRawShape & { name: z.ZodType }>({ shape }: { readonly shape: Shape }) => {
  const { name: _, ...fields } = shape;
  return z.strictObject(fields);
};

const quotaSize = (description: string) =>
  sizeSchema(ProjectQuotaSchema.shape.diskBytes).nullable().default(null).describe(description);
const ProjectManifestSpecSchema = ProjectSpecSchema.extend({
  quota: ProjectQuotaSchema.omit({ memoryBytes: true, diskBytes: true })
    .extend({
      memory: quotaSize('Maximum memory of all VMs, such as `64GiB`. Null means unlimited.'),
      disk: quotaSize('Maximum size of all VM disks and private images, such as `1TiB`. Null means unlimited.'),
    })
    .prefault({}),
});

/** An existing pool keeps the values of the optional fields. The built-in pool has none of them. */
const PoolManifestSpecSchema = withoutName(CreatePoolInputSchema)
  .extend({ ceph: CephConnectionSchema.partial({ secret: true }).strict().describe('Required for the type rbd.') })
  .partial({ path: true, nodes: true, ceph: true });

const NetworkManifestSpecSchema = withoutName(CreateNetworkInputSchema).extend({
  type: z
    .enum(['overlay', 'bridge'])
    .default('overlay')
    .describe('An `overlay` network is private and spans all nodes. A `bridge` network uses a bridge of the hosts.'),
  rules: z
    .strictObject({
      allow: NetworkRulesSchema.shape.allow.default([]),
      deny: NetworkRulesSchema.shape.deny.default([]),
    })
    .optional()
    .describe('Outbound rules of an overlay network. If omitted, the current rules are kept.'),
});

const ImageManifestSpecSchema = withoutName(AddImageInputSchema).extend({
  defaults: ImageDefaultsSchema.omit({ memoryBytes: true, diskBytes: true })
    .extend({
      memory: sizeSchema(ImageDefaultsSchema.shape.memoryBytes).optional().describe('Memory size, such as `2GiB`.'),
      diskSize: sizeSchema(ImageDefaultsSchema.shape.diskBytes).optional().describe('Disk size, such as `20GiB`.'),
    })
    .strict()
    .optional()
    .describe('Default settings for VMs that are created from the image.'),
});

/** The schema of a whole document, by kind. */
export const DOCUMENT_SCHEMAS = {
  Node: defineDocument('Node', labeled(MemberNameSchema), z.strictObject({}).prefault({})),
  StoragePool: defineDocument('StoragePool', labeled(ComputeNameSchema), PoolManifestSpecSchema),
  ImageCatalog: defineDocument(
    'ImageCatalog',
    named(SetCatalogInputSchema.shape.name),
    withoutName(SetCatalogInputSchema),
  ),
  SSHKey: defineDocument('SSHKey', named(ComputeNameSchema), withoutName(CreateSshKeyInputSchema)),
  AlertChannel: defineDocument(
    'AlertChannel',
    named(PutChannelInputSchema.shape.name),
    withoutName(PutChannelInputSchema),
  ),
  Schedule: defineDocument('Schedule', named(PutScheduleInputSchema.shape.name), ScheduleManifestSpecSchema),
  Project: defineDocument('Project', labeled(ProjectNameSchema), ProjectManifestSpecSchema.prefault({})),
  Network: defineDocument('Network', inProject(ComputeNameSchema), NetworkManifestSpecSchema.prefault({})),
  SecurityGroup: defineDocument('SecurityGroup', inProject(ComputeNameSchema), SecurityGroupSpecSchema),
  Image: defineDocument(
    'Image',
    inProject(ImageNameSchema.regex(/^[^@]*$/, 'must not contain a project')),
    ImageManifestSpecSchema,
  ),
  VM: defineDocument('VM', inProject(ComputeNameSchema), VmManifestSpecSchema),
  LoadBalancer: defineDocument('LoadBalancer', inProject(ComputeNameSchema), LoadBalancerSpecSchema),
  BackupPolicy: defineDocument(
    'BackupPolicy',
    inProject(ComputeNameSchema),
    CreateVmBackupPolicyInputSchema.shape.spec,
  ),
} satisfies Record<ManifestKind, z.ZodType>;

/** The parsed spec of a kind. */
export type ManifestSpec<Kind extends ManifestKind> = z.output<(typeof DOCUMENT_SCHEMAS)[Kind]>['spec'];
