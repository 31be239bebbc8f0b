/** The definition of a kind whose record consists of the common fields and the spec. */
import type { ResourceKind } from '@quorate/core/api/resources';
import * as z from 'zod';
import {
  ClusterRecordSchema,
  ProjectRecordSchema,
  type ResourceDefinition,
  type ResourceRecord,
} from '../../../platform/resources/resource-store';

/** A definition with the exact type of its kind, from which the service and the manifest handler get their types. */
export type KindDefinition<
  Kind extends ResourceKind,
  R extends ResourceRecord,
  Report,
  Index extends string = never,
> = ResourceDefinition<R, Report, Index> & { readonly kind: Kind };

export type StandardRecord<Kind extends ResourceKind> = z.infer<
  Kind['scope'] extends 'project' ? typeof ProjectRecordSchema : typeof ClusterRecordSchema
> & { spec: z.output<Kind['responseSpec']> };

/** Returns a definition without a stored status and without indexes. */
export const defineStandardResource = <Kind extends ResourceKind>(
  kind: Kind,
): KindDefinition<Kind, StandardRecord<Kind>, never> => {
  const base: z.ZodObject = kind.scope === 'project' ? ProjectRecordSchema : ClusterRecordSchema;
  return {
    kind,
    schema: base.extend({ spec: kind.responseSpec }) as unknown as z.ZodType<StandardRecord<Kind>>,
    reportSchema: z.never(),
    getIdentity: (record) => record,
    getSpec: ({ spec }) => spec,
    indexes: {},
  };
};
