/** The manifest handler of a kind whose whole spec can be replaced with one request. Other handlers extend it. */
import type { KnownKind } from '@quorate/core/api/resource-kinds';
import type { ResourceKind } from '@quorate/core/api/resources';
import type { ResourceDefinition, ResourceRecord } from '../../../platform/resources/resource-store';
import { describeMetadata, type Existing, type KindHandler } from '../kind-handler';

/** Creates a handler that reads the specs from the store, and calls the routes of `createResourceRoutes`. */
export const createStandardHandler = <
  Kind extends KnownKind['kind'],
  R extends ResourceRecord,
  Report,
  Index extends string,
>(
  definition: ResourceDefinition<R, Report, Index> & { readonly kind: ResourceKind & { readonly kind: Kind } },
): KindHandler<Kind> => {
  const { router } = definition.kind;
  return {
    readProcedure: `${router}.get`,
    labelProcedure: `${router}.setMetadata`,
    list: async ({ resources, signal }) =>
      (await resources.of(definition).read(signal))
        .all()
        .map(
          (resource) => ({ ...describeMetadata(resource), spec: definition.getSpec(resource.value) }) as Existing<Kind>,
        ),
    create: ({ name, labels, description, spec }) => [
      { procedure: `${router}.create`, input: { metadata: { name, labels, description }, spec } },
    ],
    update: ({ name, spec }) => [{ procedure: `${router}.update`, input: { name, spec } }],
    remove: ({ name }) => [{ procedure: `${router}.delete`, input: { name } }],
  };
};
