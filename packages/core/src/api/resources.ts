/**
 * The shape that all resources share, `{apiVersion, kind, metadata, spec, status}`. Responses, requests and manifests
 * use this shape, so the output of `-o yaml` is a valid manifest. `defineKind` derives the schemas of one kind.
 */

import * as z from 'zod';
import { LabelSelectorSchema } from '../resources/label-selector';
import {
  ConditionSchema,
  DescriptionSchema,
  LabelKeySchema,
  LabelsSchema,
  LabelValueSchema,
  MAX_LABELS,
  MetadataSchema,
} from '../resources/metadata';
import { ProjectNameSchema } from '../resources/names';
import type { Wording } from '../steps/advice';
import { ComputeNameSchema, FullNameSchema } from '../vms/vm';
import { CONSENT_FIELD } from './consequences';
import { SearchSchema } from './search';
import { WarningsSchema } from './warnings';

export const API_VERSION = 'quorate/v1';

export const SelectorSchema = LabelSelectorSchema.optional().describe(
  'Return only results whose labels match this selector, such as `app=web,tier!=db`.',
);
export const ListResourcesInputSchema = z.object({
  selector: SelectorSchema,
  search: SearchSchema,
  limit: z.number().int().min(1).max(200).optional().describe('The size of a page. Default: all results.'),
  cursor: z.string().max(160).optional().describe('The `nextCursor` of the previous page.'),
});
export type ListResourcesInput = z.output<typeof ListResourcesInputSchema>;

/** A watch cannot be resumed, so `lastEventId` is accepted and ignored. */
export const WatchResourcesInputSchema = z.object({
  selector: SelectorSchema,
  lastEventId: z.string().max(64).nullish(),
});

export const ResourceVersionSchema = z
  .string()
  .regex(/^\d{1,20}$/, 'must be the value of metadata.resourceVersion')
  .optional()
  .describe('If set, the request fails with CONFLICT unless the resource still has this `metadata.resourceVersion`.');

/** A request can contain the fields that only Quorate sets, so that a client can send a response back. */
const IGNORED = z.unknown().optional().describe('Set by Quorate, and ignored in a request.');
const IGNORED_METADATA = {
  id: IGNORED,
  fullName: IGNORED,
  generation: IGNORED,
  resourceVersion: IGNORED,
  createdAt: IGNORED,
  createdBy: IGNORED,
  isBuiltIn: IGNORED,
};
const WRITABLE_METADATA = {
  labels: LabelsSchema.optional().describe('All labels of the resource. Other labels are removed.'),
  description: DescriptionSchema.optional(),
};

/** The metadata of an update. An omitted field keeps its value. */
export const UpdateMetadataSchema = z.strictObject({
  ...WRITABLE_METADATA,
  ...IGNORED_METADATA,
  name: IGNORED,
  project: IGNORED,
  id: z
    .string()
    .max(64)
    .optional()
    .describe('If set, the request fails with CONFLICT unless the resource has this ID.'),
  resourceVersion: ResourceVersionSchema,
});
export type UpdateMetadata = z.output<typeof UpdateMetadataSchema>;

const SetMetadataFieldsSchema = z.object({
  labels: z
    .record(LabelKeySchema, LabelValueSchema.nullable())
    .refine((labels) => Object.keys(labels).length <= 2 * MAX_LABELS, `must change at most ${2 * MAX_LABELS} labels`)
    .optional()
    .describe('Labels to set. A value of null removes the label. Other labels are kept.'),
  description: DescriptionSchema.optional().describe('New description. An empty string removes the description.'),
  resourceVersion: ResourceVersionSchema,
  ...CONSENT_FIELD,
});
export type SetMetadataInput = z.output<typeof SetMetadataFieldsSchema> & { readonly name: string };

const COMMON_STATUS = {
  /** The generation of the spec that the status refers to, or 0 if nothing has been observed. */
  observedGeneration: z.number().int(),
  conditions: z.array(ConditionSchema),
};

type Scope = 'cluster' | 'project';
type KindDeclaration<Kind, Plural, InScope> = {
  /** The value of the field `kind`, such as "SecurityGroup". */
  readonly kind: Kind;
  /** The name in REST paths and etcd keys, such as "security-groups". In camel case, it names the tRPC router. */
  readonly plural: Plural;
  /** The name in messages, such as "security group". */
  readonly noun: string;
  /** The CLI's words for the kind, such as "network security-group". */
  readonly command: string;
  /** Whether a resource belongs to a project. */
  readonly scope: InScope;
  /** The schemas of a name with and without its project. Default: those of VMs. */
  readonly names?: { readonly local: z.ZodString; readonly full: z.ZodString };
  /** Completes "This record …" in the error that rejects the restore of a single record. Default: a general reason. */
  readonly restoreRejection?: Wording;
  /** The dotted paths of the fields of the stored record that contain encrypted secrets. */
  readonly storedSecrets?: readonly string[];
  /** The name and the spec for the examples in the API reference and in the CLI's help. */
  readonly example: { readonly name: string; readonly spec: object };
};
type KindSchemas<Spec, ResponseSpec, Status, CreateSpec, UpdateSpec> = {
  /** The spec in requests and manifests. It may fill in defaults, but must not change the type of a value. */
  readonly spec: Spec;
  /** A stricter form of `spec` for a new resource. */
  readonly createSpec?: CreateSpec;
  /** A stricter form of `spec` for an update, or the subset of its fields that can change. */
  readonly updateSpec?: UpdateSpec;
  /** The spec in responses. Every value must also be valid for `spec`. It should tolerate a newer version's fields. */
  readonly responseSpec: ResponseSpec;
  /** The fields of the status, other than `conditions` and `observedGeneration`. */
  readonly status: Status;
};

const ProjectMetadataSchema = MetadataSchema.required({ project: true });
const PROJECT_FIELD = { project: ProjectNameSchema.optional().describe('Default: the project of the request.') };
type ByScope<InScope, InProject, InCluster> = InScope extends 'project' ? InProject : InCluster;

export const pluralizeNoun = (noun: string): string => `${noun.replace(/([^aeiou])y$/, '$1ie')}s`;

/** Declares a kind of resource. List the result in `resource-kinds.ts`. */
export const defineKind = <
  const Kind extends string,
  const Plural extends string,
  const InScope extends Scope,
  Spec extends z.ZodType,
  ResponseSpec extends z.ZodType,
  Status extends z.ZodRawShape,
  CreateSpec extends z.ZodType = Spec,
  UpdateSpec extends z.ZodType = Spec,
>(
  declaration: KindDeclaration<Kind, Plural, InScope> & KindSchemas<Spec, ResponseSpec, Status, CreateSpec, UpdateSpec>,
) => {
  const { kind, plural, noun, scope, spec, responseSpec } = declaration;
  const createSpec = (declaration.createSpec ?? spec) as CreateSpec;
  const updateSpec = (declaration.updateSpec ?? spec) as UpdateSpec;
  const byScope = <A, B>(inProject: A, inCluster: B) =>
    (scope === 'project' ? inProject : inCluster) as ByScope<InScope, A, B>;
  const { local, full } = declaration.names ?? {
    local: ComputeNameSchema,
    full: scope === 'project' ? FullNameSchema : ComputeNameSchema,
  };
  const typeFields = { apiVersion: z.literal(API_VERSION), kind: z.literal(kind) };
  const optionalFields = {
    apiVersion: typeFields.apiVersion.optional(),
    kind: typeFields.kind.optional(),
    status: IGNORED,
    warnings: IGNORED,
  };
  const toNewMetadata = (name: z.ZodString) => {
    const fields = { name: name.describe('Name of the resource.'), ...WRITABLE_METADATA, ...IGNORED_METADATA };
    return byScope(z.strictObject({ ...fields, ...PROJECT_FIELD }), z.strictObject(fields));
  };
  const resourceSchema = z.object({
    ...typeFields,
    metadata: byScope(ProjectMetadataSchema, MetadataSchema),
    spec: responseSpec,
    status: z.object({ ...declaration.status, ...COMMON_STATUS }),
  });
  const namedSchema = z.strictObject({ name: full });
  return {
    ...declaration,
    nouns: pluralizeNoun(noun),
    router: plural.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase()),
    resourceSchema,
    /** The response to a write that is complete when it returns. */
    savedSchema: resourceSchema.extend({ warnings: WarningsSchema }),
    /** Built-in resources come first, and the others are sorted by full name. */
    listSchema: z.object({
      items: z.array(resourceSchema),
      /** The number of matching resources on all pages. */
      total: z.number().int(),
      nextCursor: z.string().nullable(),
      /** The full names of the records that this replica cannot decode. */
      unreadable: z.array(z.string()),
    }),
    /** One event of a watch. A watch sends all matching resources first, and then their changes. */
    changesSchema: z.object({
      /** True for the first event after each connection. The client must discard the resources that it knows. */
      isReset: z.boolean(),
      /** True once all resources that existed at the start of the watch have been sent. */
      isSynced: z.boolean(),
      changed: z.array(resourceSchema),
      /** The full names of the resources that were deleted or no longer match the selector. */
      deleted: z.array(z.string()),
    }),
    /** A document in a manifest. */
    documentSchema: z.strictObject({ ...optionalFields, ...typeFields, metadata: toNewMetadata(local), spec }),
    /** Like a document, but `apiVersion` and `kind` are optional, and the name can include the project. */
    createSchema: z.strictObject({ ...optionalFields, metadata: toNewMetadata(full), spec: createSpec }),
    updateSchema: namedSchema.extend({
      ...optionalFields,
      metadata: UpdateMetadataSchema.optional(),
      spec: updateSpec,
      ...CONSENT_FIELD,
    }),
    setMetadataSchema: namedSchema.extend(SetMetadataFieldsSchema.shape),
    deleteSchema: namedSchema.extend({ resourceVersion: ResourceVersionSchema, ...CONSENT_FIELD }),
    namedSchema,
  };
};

/** The fields that every resource in a response has. */
export type AnyResource = {
  readonly apiVersion: typeof API_VERSION;
  readonly kind: string;
  readonly metadata: z.infer<typeof MetadataSchema>;
  readonly spec: unknown;
  readonly status: z.infer<z.ZodObject<typeof COMMON_STATUS>>;
};
export type ResourceList<Item> = { items: Item[]; total: number; nextCursor: string | null; unreadable: string[] };
export type ResourceChanges<Item> = { isReset: boolean; isSynced: boolean; changed: Item[]; deleted: string[] };
/** The metadata of a request that creates a resource. A service receives the full name in `name`. */
export type NewMetadata = Pick<UpdateMetadata, 'labels' | 'description'> & {
  readonly name: string;
  readonly project?: string | undefined;
};

/** The result of `defineKind`, for code that handles every kind. */
export type ResourceKind = KindDeclaration<string, string, Scope> & {
  readonly nouns: string;
  readonly router: string;
  readonly spec: z.ZodType;
  readonly responseSpec: z.ZodType;
  readonly resourceSchema: z.ZodType<AnyResource>;
  readonly savedSchema: z.ZodType<AnyResource>;
  readonly listSchema: z.ZodType<ResourceList<AnyResource>>;
  readonly changesSchema: z.ZodType<ResourceChanges<AnyResource>>;
  readonly documentSchema: z.ZodType;
  readonly createSchema: z.ZodType<{ readonly metadata: NewMetadata; readonly spec: unknown }>;
  readonly updateSchema: z.ZodType<{
    readonly name: string;
    readonly metadata?: UpdateMetadata | undefined;
    readonly spec: unknown;
  }>;
  readonly setMetadataSchema: z.ZodType<SetMetadataInput>;
  readonly deleteSchema: z.ZodType<{ readonly name: string; readonly resourceVersion?: string | undefined }>;
  readonly namedSchema: z.ZodType<{ readonly name: string }>;
};
export type ResourceOf<Kind extends Pick<ResourceKind, 'resourceSchema'>> = z.output<Kind['resourceSchema']>;

/** The response to a deletion that is complete when it returns. `name` is the full name. */
export const DeletedResourceSchema = z.object({ name: z.string() });
