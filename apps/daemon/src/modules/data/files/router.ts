// The API procedures for replicated files. The content itself is transferred over separate URLs that carry a ticket.

import {
  DeleteFileInputSchema,
  FileUploadSchema,
  GetFileOutputSchema,
  ListFilesOutputSchema,
  NamedFileSchema,
  UploadFileInputSchema,
} from '@quorate/core/api/files';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { Files } from './files';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly files: Files;
  }
}

const rest = { tag: 'files', path: '/v1/files/{name}' } as const;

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
      rest: { ...rest, method: 'GET', summary: "Get a file's details and a temporary download URL" },
    })
    .input(NamedFileSchema.strict())
    .output(GetFileOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.files.get(input.name, signal ?? ctx.closing)),

  upload: operatorProcedure
    .meta({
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
    .mutation(({ ctx, input, signal }) => ctx.services.files.upload(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({
      rest: { ...rest, method: 'DELETE', summary: 'Delete a file from all replicas, or cancel its upload' },
    })
    .input(DeleteFileInputSchema.strict())
    .output(NamedFileSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.files.remove(input, toMutationContext(ctx, signal))),
});
