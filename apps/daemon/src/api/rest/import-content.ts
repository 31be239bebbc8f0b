/** The routes that pass the content of an imported VM or image to its node. The replica stores nothing. */

import { IMPORT_CONTENT_PATHS, OptionalImportStatusSchema } from '@quorate/core/api/vm-import';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { UploadRangeSchema } from '@quorate/core/vms/vm-import-calls';
import type { FastifyInstance } from 'fastify';
import * as z from 'zod';
import { callProcedure } from '../call-procedure';
import { type FileRouteDeps, receiveUpload, toFastifyPath } from './file-transfer';

const QuerySchema = UploadRangeSchema.extend({
  offset: z.coerce.number().pipe(UploadRangeSchema.shape.offset),
  isLast: z.stringbool(),
});

/** Registers the routes. `scope` must have a parser that passes `application/octet-stream` bodies through as streams. */
export const addImportContentRoutes = (scope: FastifyInstance, deps: FileRouteDeps): void => {
  for (const router of ['vms', 'images'] as const) {
    const path = toFastifyPath(IMPORT_CONTENT_PATHS[router]);
    // The node limits the content to the sizes that the import has declared.
    scope.put(path, { bodyLimit: Number.MAX_SAFE_INTEGER }, (request, reply) =>
      receiveUpload(reply, async () => {
        const ctx = await deps.context(request);
        // The procedure checks the caller's role and scope, and resolves the name.
        const getRawInput = async () => request.params;
        const call = callProcedure({ ctx, path: `${router}.importStatus`, getRawInput }, reply);
        const status = OptionalImportStatusSchema.parse(await call.result);
        const range = QuerySchema.parse(request.query);
        const { services } = ctx;
        if (services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
        if (status?.jobId !== range.jobId)
          throw new AppError('NOT_FOUND', {
            message: `job ${range.jobId} is not running this import`,
            hint: advice`Run ${step('list-jobs')} to see the result of an import that has ended.`,
          });
        return async (body) => {
          const position = await services.vms.uploadImport({ node: status.node, range, body }, call.signal);
          return reply.send({ ...status, position });
        };
      }),
    );
  }
};
