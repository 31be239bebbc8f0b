/**
 * API schemas for resources: the form `{kind, metadata, spec, status}` that VMs, nodes, storage pools, images,
 * networks and VM backup policies share.
 */
import { z } from 'zod';
import { compileSelector, LabelSelectorSchema } from '../resources/label-selector';
import {
  ConditionSchema,
  DescriptionSchema,
  LabelKeySchema,
  type Labels,
  LabelValueSchema,
  MAX_LABELS,
  MetadataSchema,
} from '../resources/metadata';

export const ResourceKindSchema = z.enum([
  'vm',
  'node',
  'pool',
  'image',
  'network',
  'security-group',
  'load-balancer',
  'vm-backup-policy',
]);
export type ApiResourceKind = z.infer<typeof ResourceKindSchema>;
/** The name of each kind in messages. */
export const RESOURCE_NOUNS = {
  vm: 'VM',
  node: 'node',
  pool: 'storage pool',
  image: 'image',
  network: 'network',
  'security-group': 'security group',
  'load-balancer': 'load balancer',
  'vm-backup-policy': 'VM backup policy',
} as const satisfies Record<ApiResourceKind, string>;
/** The name of each kind's router in `resources`. */
export const RESOURCE_ROUTERS = {
  vm: 'vms',
  node: 'nodes',
  pool: 'pools',
  image: 'images',
  network: 'networks',
  'security-group': 'securityGroups',
  'load-balancer': 'loadBalancers',
  'vm-backup-policy': 'vmBackupPolicies',
} as const satisfies Record<ApiResourceKind, string>;

/** Returns the plural of a kind or of its noun. */
export const pluralizeKind = (text: string): string => `${text.replace(/y$/, 'ie')}s`;
/** Returns the CLI command that manages a kind, such as "quorate pool". */
export const getKindCommand = (kind: ApiResourceKind): string =>
  `quorate ${kind === 'vm-backup-policy' ? 'vm backup policy' : kind}`;

export const ResourceSchema = z.object({
  kind: ResourceKindSchema,
  metadata: MetadataSchema,
  /** The desired state. Its fields depend on the kind. */
  spec: z.record(z.string(), z.unknown()),
  status: z.object({
    /** What was last observed, or null if nothing was observed. Its fields depend on the kind. */
    report: z.record(z.string(), z.unknown()).nullable(),
    /** When the report last changed, in ISO 8601 format, or null if that is unknown. */
    reportedAt: z.string().nullable(),
    /** The generation of the spec that the status refers to, or 0 if there is no status yet. */
    observedGeneration: z.number().int(),
    conditions: z.array(ConditionSchema),
  }),
});
export type ApiResource = z.infer<typeof ResourceSchema>;

export const SelectorSchema = LabelSelectorSchema.optional().describe(
  'Return only results whose labels match this selector, such as `app=web,tier!=db`.',
);
/** The optional input of a list endpoint whose only filter is a label selector. */
export const SelectorInputSchema = z.strictObject({ selector: SelectorSchema }).optional();

/** Returns the rows whose labels match the selector, or all rows if there is no selector. */
export const filterBySelector = <Row extends { readonly labels: Labels }>(
  rows: readonly Row[],
  selector: string | undefined,
): Row[] => {
  const matches = compileSelector(selector);
  return rows.filter(({ labels }) => matches(labels));
};

const ResourceNameSchema = z
  .string()
  .regex(/^[\w.@-]{1,128}$/, 'must be 1 to 128 letters, digits, ".", "_", "@" or "-"');
export const NamedResourceSchema = z.object({ name: ResourceNameSchema });

export const ListResourcesInputSchema = z.object({
  selector: SelectorSchema,
  limit: z.number().int().min(1).max(200).default(50),
  cursor: z.string().max(128).optional().describe('The `nextCursor` of the previous page.'),
});
export type ListResourcesInput = z.output<typeof ListResourcesInputSchema>;
/** A page of resources, sorted by name. `unreadable` lists the names of the records that this replica cannot decode. */
export const ListResourcesOutputSchema = z.object({
  items: z.array(ResourceSchema),
  nextCursor: z.string().nullable(),
  unreadable: z.array(z.string()),
});
export type ListResourcesOutput = z.infer<typeof ListResourcesOutputSchema>;

/** One event of a watch. A watch sends all matching resources first, and then their changes. */
export const ResourceChangesSchema = z.object({
  /** True for the first event after each connection. The client must discard the resources that it knows. */
  isReset: z.boolean(),
  /** True once all resources that existed at the start of the watch have been sent. */
  isSynced: z.boolean(),
  changed: z.array(ResourceSchema),
  /** The names of the resources that were deleted or no longer match the selector. */
  deleted: z.array(z.string()),
});
export type ResourceChanges = z.infer<typeof ResourceChangesSchema>;

export const UpdateResourceInputSchema = NamedResourceSchema.extend({
  labels: z
    .record(LabelKeySchema, LabelValueSchema.nullable())
    .refine((labels) => Object.keys(labels).length <= 2 * MAX_LABELS, `must change at most ${2 * MAX_LABELS} labels`)
    .optional()
    .describe('Labels to set. A value of null removes the label. Other labels are kept.'),
  description: DescriptionSchema.optional().describe('New description. An empty string removes the description.'),
  resourceVersion: z
    .string()
    .regex(/^\d{1,20}$/, 'must be the value of metadata.resourceVersion')
    .optional()
    .describe('If set, the update fails with CONFLICT unless the resource still has this `metadata.resourceVersion`.'),
});
export type UpdateResourceInput = z.output<typeof UpdateResourceInputSchema>;
