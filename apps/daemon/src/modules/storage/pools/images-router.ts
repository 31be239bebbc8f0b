// The tRPC and REST routes for images.

import { scopeAllows } from '@quorate/core/access/role';
import {
  CopyImageInputSchema,
  DeleteImageInputSchema,
  ImageTaskSchema,
  ImportImageInputSchema,
  imageKind,
} from '@quorate/core/api/images';
import { OptionalImportStatusSchema } from '@quorate/core/api/vm-import';
import { isBuildName } from '@quorate/core/catalog/catalogs';
import { AppError } from '@quorate/core/errors/app-error';
import { getLocalName } from '@quorate/core/resources/names';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import { NEW_NAME } from '../../../platform/rpc/project-access';
import { BY_PRIVATE_IMAGE, NEW_IMAGE } from '../../resources/admission/route-rules';
import { BY_VISIBLE_IMAGE, prepareRedactImage } from '../../resources/admission/shared-resources';
import { createResourceRoutes } from '../../resources/api/routes';
import type { PoolsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly images: PoolsService['images'];
  }
}

const rest = { tag: 'images', path: '/v1/images/{name}' } as const;

const requireUnreservedName = (name: string): void => {
  if (isBuildName(getLocalName(name, 'image')))
    throw new AppError('INVALID_INPUT', {
      message: `the name ${name} is reserved for a download from the image catalog`,
      hint: 'Choose a name that does not end with an architecture and eight hexadecimal digits.',
    });
};

export const imagesRouter = t.router({
  ...createResourceRoutes(imageKind, {
    tag: rest.tag,
    updateMethod: 'PATCH',
    rules: {
      get: BY_VISIBLE_IMAGE,
      update: { names: ['name'], kind: 'images', role: 'cluster-only' },
      setMetadata: BY_PRIVATE_IMAGE,
    },
    prepareRedact: prepareRedactImage,
  }),

  create: operatorProcedure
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
    .input(imageKind.createSchema)
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      requireUnreservedName(input.metadata.name);
      // A guest can read any file that is imported as an image, so the token also needs the files scope.
      if (input.spec.file !== undefined && !scopeAllows(mutation.actor.scopes, 'files'))
        throw new AppError('FORBIDDEN', {
          message: `the API token ${mutation.actor.name} does not have the files scope`,
          data: { neededScope: 'files' },
        });
      return ctx.services.images.create(input, mutation);
    }),

  import: operatorProcedure
    .meta({
      project: { ...NEW_IMAGE, names: [NEW_NAME] },
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/image-imports',
        status: 202,
        summary: 'Start the import of an image, whose file the client then uploads',
      },
    })
    .input(ImportImageInputSchema)
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => {
      requireUnreservedName(input.metadata.name);
      return ctx.services.images.import(input, toMutationContext(ctx, signal));
    }),

  importStatus: operatorProcedure
    .meta({
      project: BY_PRIVATE_IMAGE,
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/image-imports/{name}',
        summary: 'Show which data the running import of an image needs next, or null',
      },
    })
    .input(imageKind.namedSchema)
    .output(OptionalImportStatusSchema)
    .query(({ ctx, input, signal }) => ctx.services.images.importStatus(input.name, signal ?? ctx.closing)),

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
    .input(CopyImageInputSchema)
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.images.copy(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({
      project: BY_PRIVATE_IMAGE,
      rest: { ...rest, method: 'DELETE', status: 202, summary: 'Delete an unused image from all storage pools' },
    })
    .input(DeleteImageInputSchema)
    .output(ImageTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.images.delete(input, toMutationContext(ctx, signal))),
});
