// The tRPC and REST routes for image catalogs.

import {
  CatalogSchema,
  FetchImageInputSchema,
  ListCatalogsOutputSchema,
  NamedCatalogSchema,
  SetCatalogInputSchema,
} from '@quorate/core/api/image-catalogs';
import { ImageTaskSchema } from '@quorate/core/api/images';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import { IN_ANY_PROJECT } from '../../resources/admission/route-rules';
import type { CatalogsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly imageCatalogs: CatalogsService['api'];
  }
}

const collectionRest = { tag: 'images', path: '/v1/image-catalogs' } as const;
const itemRest = { ...collectionRest, path: '/v1/image-catalogs/{name}' } as const;

export const imageCatalogsRouter = t.router({
  list: viewerProcedure
    .meta({
      project: IN_ANY_PROJECT,
      rest: { ...collectionRest, method: 'GET', summary: 'List the image catalogs and their images' },
    })
    .output(ListCatalogsOutputSchema)
    .query(({ ctx, signal }) => ctx.services.imageCatalogs.list(signal ?? ctx.closing)),

  set: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...itemRest, method: 'PUT', summary: 'Create or change an image catalog, or set its mirror' },
    })
    .input(SetCatalogInputSchema.strict())
    .output(CatalogSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.imageCatalogs.set(input, toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { ...itemRest, method: 'DELETE', summary: 'Delete a custom image catalog, or reset a built-in one' },
    })
    .input(NamedCatalogSchema.strict())
    .output(NamedCatalogSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.imageCatalogs.remove(input.name, toMutationContext(ctx, signal)),
    ),

  fetch: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...collectionRest,
        method: 'POST',
        path: '/v1/image-downloads',
        status: 202,
        summary: 'Start a job that downloads the latest build of a catalog image',
      },
    })
    .input(FetchImageInputSchema.strict())
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.imageCatalogs.fetch(input, toMutationContext(ctx, signal))),
});
