/** API schemas for manifests. The schemas of the documents themselves are in `manifests/documents.ts`. */

import * as z from 'zod';
import { JobIdSchema } from '../jobs/job-id-schema';
import { StepsSchema } from '../steps/step-schema';
import { ComputeNameSchema } from '../vms/vm';
import { CONSENT_FIELD, ConsequenceSchema } from './consequences';
import { MANIFEST_KINDS, ManifestKindSchema } from './manifest-kinds';
import { API_VERSION, SelectorSchema } from './resources';
import { WarningsSchema } from './warnings';

export const MAX_DOCUMENTS = 5_000;
export const MANIFEST_BODY_MAX_BYTES = 8 * 2 ** 20;

/** The position of a field in a document, such as `['spec', 'nics', 0, 'network']`. */
const FieldPathSchema = z.array(z.union([z.string(), z.number()]));
export type FieldPath = z.infer<typeof FieldPathSchema>;

export const PlanManifestInputSchema = z.strictObject({
  documents: z
    .array(z.unknown())
    .min(1)
    .max(MAX_DOCUMENTS)
    .meta({ secret: true, description: 'The documents of the manifest, in any order.' }),
  mode: z.enum(['apply', 'delete']).default('apply').describe('`delete` deletes the resources in the documents.'),
  set: ComputeNameSchema.optional().describe('Name of the set. New resources record it, so that they can be pruned.'),
  prune: z.boolean().default(false).describe('Delete the resources that `set` created and that have no document.'),
  allowDataLoss: z.boolean().default(false).describe('Allow changes that destroy VMs, disks or images.'),
  confirmed: z
    .array(z.string().max(128))
    .max(4 * MAX_DOCUMENTS)
    .optional()
    .describe('If set, only these resources may be deleted or lose data. An entry is `KIND/FULL-NAME`.'),
});
export type PlanManifestInput = z.output<typeof PlanManifestInputSchema>;

const ManifestProblemSchema = z.object({
  document: z.number().int().nullable().describe('Index in `documents`. Null for a resource that is pruned.'),
  path: FieldPathSchema,
  code: z.string(),
  message: z.string().describe('For a schema violation, the text follows the name of the field: "must be a list".'),
  hint: z.string().optional(),
  steps: StepsSchema,
});
export type ManifestProblem = z.infer<typeof ManifestProblemSchema>;

/**
 * `from` is absent for an added field, and `to` is absent for a removed field. A secret has neither, and has
 * `destroysData` if a replacement removes the secret.
 */
const FieldChangeSchema = z.object({
  path: FieldPathSchema,
  from: z.unknown().optional(),
  to: z.unknown().optional(),
  isSecret: z.boolean().optional(),
  needsRestart: z.boolean().optional().describe('The running VM gets the change at its next restart.'),
  destroysData: z.boolean().optional(),
});
export type FieldChange = z.infer<typeof FieldChangeSchema>;

const PlannedResourceSchema = z.object({
  kind: ManifestKindSchema,
  name: z.string().describe('The full name.'),
  project: z.string().nullable().describe('Null for a resource of the cluster.'),
  document: ManifestProblemSchema.shape.document,
  action: z
    .enum(['create', 'update', 'replace', 'delete', 'none'])
    .describe('What remains to be requested. `replace` deletes the resource and creates it again.'),
  changes: z.array(FieldChangeSchema),
  destroysData: z.boolean(),
});
export type PlannedResource = z.infer<typeof PlannedResourceSchema>;

/** The resources are in the order in which they are changed. A plan with problems cannot be applied. */
export const ManifestPlanSchema = z.object({
  resources: z.array(PlannedResourceSchema),
  problems: z.array(ManifestProblemSchema),
  // A replica of version 0.6.0 sends none of the following fields.
  consequences: z.array(ConsequenceSchema).optional().describe('What an apply must accept, if anything.'),
  confirmation: z.string().optional().describe('The value of `acceptConsequences` that accepts these consequences.'),
  gaps: z
    .array(z.string())
    .optional()
    .describe('A sentence for each existing VM that gets its first backup policy or security group from the manifest.'),
});
export type ManifestPlan = z.infer<typeof ManifestPlanSchema>;

/** The requests that earlier rounds made for one resource, and the job of the latest request. */
const SubmittedSchema = z.object({
  resource: z.string().max(128),
  steps: z.array(z.string().max(64)).max(256),
  jobId: JobIdSchema.nullable(),
});
export type Submitted = z.infer<typeof SubmittedSchema>;

export const ApplyManifestInputSchema = PlanManifestInputSchema.extend({
  submitted: z
    .array(SubmittedSchema)
    .max(4 * MAX_DOCUMENTS)
    .default([])
    .describe('`submitted` from the previous round. With it, a change that failed is reported instead of repeated.'),
  ...CONSENT_FIELD,
});
export type ApplyManifestInput = z.output<typeof ApplyManifestInputSchema>;

const AppliedResourceSchema = PlannedResourceSchema.extend({
  state: z
    .enum(['waiting', 'running', 'done', 'failed'])
    .describe('`waiting` requires another round. `running` finishes without one.'),
  jobId: z.string().optional(),
  message: z.string().optional(),
  warnings: WarningsSchema,
});
export type AppliedResource = z.infer<typeof AppliedResourceSchema>;

/** The result of one round. `action` and `changes` are those of the plan at the start of the round. */
export const ManifestRoundSchema = z.object({
  state: z
    .enum(['rejected', 'failed', 'waiting', 'running', 'done'])
    .describe(
      'Repeat the request while the state is `waiting`. Repeat it while `running` to follow the result. `rejected` means that validation failed and that this round changed nothing.',
    ),
  resources: z.array(AppliedResourceSchema),
  problems: z.array(ManifestProblemSchema),
  submitted: z.array(SubmittedSchema),
});
export type ManifestRound = z.infer<typeof ManifestRoundSchema>;

export const ExportManifestInputSchema = z.strictObject({
  kinds: z
    .array(ManifestKindSchema)
    .max(MANIFEST_KINDS.length)
    .optional()
    .describe('Default: all kinds that the caller may read.'),
  name: z.string().min(1).max(128).optional().describe('Local or full name. Fails with NOT_FOUND if nothing matches.'),
  selector: SelectorSchema,
  set: ComputeNameSchema.optional().describe('Return only the resources that this set created.'),
});
export type ExportManifestInput = z.output<typeof ExportManifestInputSchema>;

const ManifestDocumentSchema = z.object({
  apiVersion: z.literal(API_VERSION),
  kind: ManifestKindSchema,
  metadata: z.object({
    name: z.string(),
    project: z.string().optional(),
    labels: z.record(z.string(), z.string()).optional(),
    description: z.string().optional(),
  }),
  spec: z.record(z.string(), z.unknown()),
});
export type ManifestDocument = z.infer<typeof ManifestDocumentSchema>;
export const ExportManifestOutputSchema = z.object({ documents: z.array(ManifestDocumentSchema) });
