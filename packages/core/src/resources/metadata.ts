/** The parts that all resources share: `metadata`, and the conditions in their `status`. */
import * as z from 'zod';

/** The project that always exists. A resource belongs to it unless the user selects another project. */
export const DEFAULT_PROJECT = 'default';
export const MAX_LABELS = 64;

/** The syntax of labels follows Kubernetes: https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/ */
const LABEL_NAME = '[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?';
export const LabelKeySchema = z
  .string()
  .regex(
    new RegExp(`^([a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?/)?${LABEL_NAME}$`),
    'must be a label key of 1 to 63 letters, digits, ".", "_" or "-" that starts and ends with a letter or digit, with an optional prefix such as "example.com/"',
  );
export const LabelValueSchema = z
  .string()
  .regex(
    new RegExp(`^(${LABEL_NAME})?$`),
    'must be a label value of at most 63 letters, digits, ".", "_" or "-" that starts and ends with a letter or digit',
  );
export const LabelsSchema = z
  .record(LabelKeySchema, LabelValueSchema)
  .refine((labels) => Object.keys(labels).length <= MAX_LABELS, `must have at most ${MAX_LABELS} labels`);
export type Labels = z.infer<typeof LabelsSchema>;
export const DescriptionSchema = z.string().max(1_024);

export const LABEL_FIELDS = {
  labels: z.record(z.string(), z.string()),
  description: z.string(),
};

/** Returns the labels and the description of a record. Built-in resources have neither. */
export const getLabelFields = (metadata?: {
  readonly labels?: Labels | undefined;
  readonly description?: string | undefined;
}) => ({ labels: metadata?.labels ?? {}, description: metadata?.description ?? '' });

export const MetadataSchema = z.object({
  /** Identifies the resource. It never changes, and a later resource with the same name has another ID. */
  id: z.string(),
  /** Unique among the resources of the same kind and project. */
  name: z.string(),
  /** Absent for a resource of the cluster, such as a node. */
  project: z.string().optional(),
  /** The name by which requests and other resources refer to the resource, such as `web.shop`. See `names.ts`. */
  fullName: z.string(),
  labels: z.record(z.string(), z.string()),
  description: z.string(),
  /** Increases whenever the spec changes. */
  generation: z.number().int().positive(),
  /** Changes whenever the resource, apart from its status, is written. An update can require a version. */
  resourceVersion: z.string(),
  /** Both are null for a built-in resource. */
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
  /** Present for a resource that always exists, such as the project `default`. */
  isBuiltIn: z.literal(true).optional(),
});
export type Metadata = z.infer<typeof MetadataSchema>;

/** One aspect of a resource's state, such as `Ready` or `Scheduled`. */
export const ConditionSchema = z.object({
  type: z.string().max(64),
  status: z.enum(['true', 'false', 'unknown']),
  /** A stable identifier for programs, such as `InsufficientMemory`. */
  reason: z.string().max(64),
  /** An explanation for people. Programs must not compare it. */
  message: z.string().max(2_000),
  /** When `status` last changed, in ISO 8601 format. */
  since: z.string(),
});
export type Condition = z.infer<typeof ConditionSchema>;

/**
 * Returns the conditions with one condition added or replaced, sorted by type. `since` is kept if the condition's
 * status is unchanged, and the message is truncated to its limit.
 */
export const withCondition = (
  conditions: readonly Condition[],
  next: Omit<Condition, 'since'>,
  nowMs: number,
): Condition[] => {
  const previous = conditions.find(({ type }) => type === next.type);
  const since = previous?.status === next.status ? previous.since : new Date(nowMs).toISOString();
  return [
    ...conditions.filter((condition) => condition !== previous),
    { ...next, message: next.message.slice(0, 2_000), since },
  ].sort((a, b) => (a.type < b.type ? -1 : 1));
};
