// The tRPC and REST routes for images.

import { scopeAllows } from '@quorate/core/access/role';
import {
  AddImageInputSchema,
  CopyImageInputSchema,
  DeleteImageInputSchema,
  ImageSchema,
  ImageTaskSchema,
  imageFileName,
  ListImagesOutputSchema,
  NamedImageSchema,
  UpdateImageInputSchema,
} from '@quorate/core/api/images';
import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import { isBuildName } from '@quorate/core/catalog/catalogs';
import { AppError } from '@quorate/core/errors/app-error';
import { getLocalName } from '@quorate/core/resources/names';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_PRIVATE_IMAGE, FILTERED, isUploadOf, NEW_IMAGE } from '../admission/route-rules';
import { BY_VISIBLE_IMAGE, listVisibleImages, redactImage } from '../admission/shared-resources';
import type { PoolsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly images: PoolsService['images'];
  }
}

const rest = { status: 200, tag: 'images', path: '/v1/images/{name}' } as const;

export const imagesRouter = t.router({
  list: viewerProcedure
    .meta({
      project: FILTERED,
      rest: { ...rest, method: 'GET', path: '/v1/images', summary: 'List images and the VMs that use them' },
    })
    .input(SelectorInputSchema)
    .output(ListImagesOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const images = await listVisibleImages(ctx, signal ?? ctx.closing);
      return { images: filterBySelector(images, input?.selector) };
    }),

  get: viewerProcedure
    .meta({ project: BY_VISIBLE_IMAGE, rest: { ...rest, method: 'GET', summary: 'Get an image' } })
    .input(NamedImageSchema.strict())
    .output(ImageSchema)
    .query(async ({ ctx, input, signal }) =>
      redactImage(await ctx.services.images.get(input.name, signal ?? ctx.closing), ctx.projects),
    ),

  add: operatorProcedure
    .meta({
      project: NEW_IMAGE,
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/images',
        status: 202,
        summary: 'Start a job that imports an image from an uploaded file, a URL or a stopped VM',
      },
    })
    .input(AddImageInputSchema.strict())
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      if (isBuildName(getLocalName(input.name, 'image')))
        throw new AppError('INVALID_INPUT', {
          message: `the name ${input.name} is reserved for a download from the image catalog`,
          hint: 'Choose a name that does not end with an architecture and eight hexadecimal digits.',
        });
      // A guest can read any file that is imported as an image, so the token also needs the files scope.
      if (input.file !== undefined && !scopeAllows(mutation.actor.scopes, 'files'))
        throw new AppError('FORBIDDEN', {
          message: `the API token ${mutation.actor.name} does not have the files scope`,
          data: { neededScope: 'files' },
        });
      const upload = isUploadOf(input.name, input.file) && { file: imageFileName(input.name) };
      return ctx.services.images.add({ ...input, ...upload }, mutation);
    }),

  update: operatorProcedure
    .meta({
      rest: { ...rest, method: 'PATCH', summary: 'Make an image public or private' },
      project: { names: ['name'], kind: 'images', role: 'cluster-only' },
    })
    .input(UpdateImageInputSchema.strict())
    .output(ImageSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.images.update(input, toMutationContext(ctx, signal))),

  copy: operatorProcedure
    .meta({
      project: BY_PRIVATE_IMAGE,
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/images/{name}/copy',
        status: 202,
        summary: 'Start a job that copies an image to a storage pool',
      },
    })
    .input(CopyImageInputSchema.strict())
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.images.copy(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({
      project: BY_PRIVATE_IMAGE,
      rest: { ...rest, method: 'DELETE', status: 202, summary: 'Delete an unused image from all storage pools' },
    })
    .input(DeleteImageInputSchema.strict())
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.images.remove(input, toMutationContext(ctx, signal))),
});
