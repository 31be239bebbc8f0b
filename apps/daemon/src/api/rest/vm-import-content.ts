/** The route that passes the content of a VM import to the VM's node. The replica stores nothing. */
import { VmImportStatusSchema } from '@quorate/core/api/vm-import';
import { AppError } from '@quorate/core/errors/app-error';
import { UploadRangeSchema } from '@quorate/core/vms/vm-import-calls';
import type { FastifyInstance } from 'fastify';
import * as z from 'zod';
import { callProcedure } from '../call-procedure';
import { type FileRouteDeps, receiveUpload, toFastifyPath } from './file-transfer';

export const VM_IMPORT_CONTENT_PATH = '/v1/vm-imports/{name}/content';

const QuerySchema = UploadRangeSchema.extend({
  offset: z.coerce.number().pipe(UploadRangeSchema.shape.offset),
  isLast: z.stringbool(),
});

/** Registers the route. `scope` must have a parser that passes `application/octet-stream` bodies through as streams. */
export const addVmImportContentRoute = (scope: FastifyInstance, deps: FileRouteDeps): void => {
  // The node limits the content to the sizes that the import has declared.
  scope.put(toFastifyPath(VM_IMPORT_CONTENT_PATH), { bodyLimit: Number.MAX_SAFE_INTEGER }, (request, reply) =>
    receiveUpload(reply, async () => {
      const ctx = await deps.context(request);
      // The procedure checks the caller's role and scope, and resolves the name.
      const call = callProcedure({ ctx, path: 'vms.importStatus', getRawInput: async () => request.params }, reply);
      const { name, node, jobId } = VmImportStatusSchema.parse(await call.result);
      const range = QuerySchema.parse(request.query);
      const { services } = ctx;
      if (services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
      if (range.jobId !== jobId)
        throw new AppError('NOT_FOUND', { message: `job ${range.jobId} no longer imports VM ${name}` });
      return async (body) => {
        await services.vms.uploadImport({ node, range, body }, call.signal);
        return reply.send(await services.vms.importStatus(name, call.signal));
      };
    }),
  );
};
