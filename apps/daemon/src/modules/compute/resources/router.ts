// The tRPC and REST routes that all kinds of resources share.

import {
  type ApiResourceKind,
  ListResourcesInputSchema,
  ListResourcesOutputSchema,
  NamedResourceSchema,
  pluralizeKind,
  RESOURCE_NOUNS,
  type ResourceChanges,
  ResourceChangesSchema,
  ResourceSchema,
  SelectorInputSchema,
  UpdateResourceInputSchema,
} from '@quorate/core/api/resources';
import type { ResourceApi } from '../../../platform/resources/resource-api';
import { t } from '../../../platform/rpc/init';
import { toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { streamUntil } from '../../../platform/rpc/stream';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly resources: Readonly<Record<ApiResourceKind, ResourceApi>>;
  }
}

/** Each kind has its own routes, so that the required role is declared and appears in the generated documents. */
const createKindRouter = (kind: ApiResourceKind, updateRole: 'operator' | 'admin') => {
  const nouns = pluralizeKind(RESOURCE_NOUNS[kind]);
  const kinds = pluralizeKind(kind);
  const noun = `${kind === 'image' ? 'an' : 'a'} ${RESOURCE_NOUNS[kind]}`;
  const rest = { status: 200, tag: 'resources', method: 'GET', path: `/v1/resources/${kinds}/{name}` } as const;
  return t.router({
    list: viewerProcedure
      .meta({ rest: { ...rest, path: `/v1/resources/${kinds}`, summary: `List ${nouns} as resources` } })
      .input(ListResourcesInputSchema.strict())
      .output(ListResourcesOutputSchema)
      .query(({ ctx, input, signal }) => ctx.services.resources[kind].list(input, signal ?? ctx.closing)),

    get: viewerProcedure
      .meta({ rest: { ...rest, summary: `Get the metadata, spec and status of ${noun}` } })
      .input(NamedResourceSchema.strict())
      .output(ResourceSchema)
      .query(({ ctx, input, signal }) => ctx.services.resources[kind].get(input.name, signal ?? ctx.closing)),

    watch: viewerProcedure
      .meta({
        rest: {
          ...rest,
          path: `/v1/resources/watch/${kinds}`,
          summary: `Stream changes to ${nouns}, starting with their current state`,
          events: ResourceChangesSchema,
        },
      })
      .input(SelectorInputSchema)
      .subscription(async function* ({ ctx, input, signal }): AsyncGenerator<ResourceChanges, void, unknown> {
        yield* streamUntil({ closing: ctx.closing, signal }, (streamSignal) =>
          ctx.services.resources[kind].watch(input?.selector, streamSignal),
        );
      }),

    update: viewerProcedure
      .meta({
        access: updateRole,
        rest: { ...rest, method: 'PATCH', summary: `Change the labels or the description of ${noun}` },
      })
      .input(UpdateResourceInputSchema.strict())
      .output(ResourceSchema)
      .mutation(({ ctx, input, signal }) => ctx.services.resources[kind].update(input, toMutationContext(ctx, signal))),
  });
};

/** An update requires the same role as other changes to that kind of resource. */
export const resourcesRouter = t.router({
  vms: createKindRouter('vm', 'operator'),
  nodes: createKindRouter('node', 'operator'),
  pools: createKindRouter('pool', 'admin'),
  images: createKindRouter('image', 'operator'),
  loadBalancers: createKindRouter('load-balancer', 'operator'),
  networks: createKindRouter('network', 'admin'),
  securityGroups: createKindRouter('security-group', 'operator'),
  vmBackupPolicies: createKindRouter('vm-backup-policy', 'operator'),
});
