// The API procedures for replicated files. The content itself is transferred over separate URLs that carry a ticket.

import {
  DeleteFileInputSchema,
  FileUploadSchema,
  GetFileOutputSchema,
  ListFilesOutputSchema,
  NamedFileSchema,
  UploadFileInputSchema,
} from '@quorate/core/api/files';
import { PROJECT_PATTERN } from '@quorate/core/resources/names';
import { type ProjectRule, t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { Files } from './files';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly files: Files;
  }
}

const rest = { status: 200, tag: 'files', path: '/v1/files/{name}' } as const;

const IMAGE_FILE_NAME = new RegExp(`^[^@]+(@${PROJECT_PATTERN})?\\.image$`);
const isClusterFile = (name: unknown): boolean => typeof name !== 'string' || !IMAGE_FILE_NAME.test(name);

/** Files belong to the cluster, except for the upload of an image (`IMAGE.image`), which is in the image's project. */
const IMAGE_UPLOAD: ProjectRule = {
  role: 'developer',
  names: ['name'],
  kind: 'images',
  suffix: '.image',
  isShared: isClusterFile,
  findRestricted: ({ input }) => (isClusterFile(input.name) ? 'access to a cluster file' : null),
};

export const filesRouter = t.router({
  list: viewerProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/files',
        summary: 'List replicated files and the replicas that store them',
      },
    })
    .output(ListFilesOutputSchema)
    .query(({ ctx, signal }) => ctx.services.files.list(signal ?? ctx.closing)),

  get: viewerProcedure
    .meta({
      project: IMAGE_UPLOAD,
      rest: { ...rest, method: 'GET', summary: "Get a file's details and a temporary download URL" },
    })
    .input(NamedFileSchema.strict())
    .output(GetFileOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const found = await ctx.services.files.get(input.name, signal ?? ctx.closing);
      return ctx.projects.isRestricted ? { file: found.file, content: '' } : found;
    }),

  upload: operatorProcedure
    .meta({
      project: IMAGE_UPLOAD,
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/files/{name}/upload',
        summary: 'Start or resume a file upload, and get the upload URL and byte offset',
      },
      // The response contains a new ticket each time, so it is not stored for retries.
      record: 'audit-only',
    })
    .input(UploadFileInputSchema.strict())
    .output(FileUploadSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      const upload = isClusterFile(input.name) ? input : { ...input, project: ctx.projects.current };
      if (!ctx.projects.isRestricted) return ctx.services.files.upload(upload, mutation);
      return ctx.services.files.upload({ ...upload, needsContent: true }, mutation);
    }),

  delete: operatorProcedure
    .meta({
      project: IMAGE_UPLOAD,
      rest: { ...rest, method: 'DELETE', summary: 'Delete a file from all replicas, or cancel its upload' },
    })
    .input(DeleteFileInputSchema.strict())
    .output(NamedFileSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.files.remove(input, toMutationContext(ctx, signal))),
});
