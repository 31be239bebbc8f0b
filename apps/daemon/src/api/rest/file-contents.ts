/** The bytes of files: fetched with Range, sent with PUT from any offset on. Credentials and tickets are as with snapshots. */
import { FileNameSchema, type FileUpload, type GetFileOutput, Sha256Schema } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { requestSignal } from '../http/request-signal';
import { askProcedure, type BytesDeps, lengthOf, routeOf, sendBytes, takeBytes, ticketIn } from './bytes';

export const FILE_CONTENT_PATH = '/v1/files/{name}/content';

/** For a scope that leaves bodies of bytes unread. */
export const addFileContents = (scope: FastifyInstance, deps: BytesDeps): void => {
  scope.get(routeOf(FILE_CONTENT_PATH), async (request, reply) => {
    const { ctx, files, name, ticket, sha256 = '' } = await read(deps, request);
    const given =
      ticket === undefined
        ? ((await askProcedure({ ctx, path: 'files.get', input: { name } }, reply)) as GetFileOutput)
        : null;
    const leave = { name, sha256: given?.file.sha256 ?? sha256, ticket: ticket ?? ticketIn(given?.content ?? '') };
    return sendBytes(reply, name, (range) => files.open(leave, range, requestSignal(reply)));
  });
  // How large a file may be is the service's to say.
  scope.put(routeOf(FILE_CONTENT_PATH), { bodyLimit: Number.MAX_SAFE_INTEGER }, (request, reply) =>
    takeBytes(reply, async () => {
      const { ctx, files, name, offset, sha256 = '', ticket: shown } = await read(deps, request);
      const length = lengthOf(request);
      const input = { name, sha256, sizeBytes: length === null ? undefined : offset + length };
      const ticket =
        shown ?? ticketIn(((await askProcedure({ ctx, path: 'files.upload', input }, reply)) as FileUpload).content);
      return async (body) => {
        // What is refused half-way is answered: the connection must outlive the reading.
        const content = body.iterator({ destroyOnReturn: false });
        const file = await files.receive({ name, sha256, ticket }, { offset, content }, requestSignal(reply));
        return reply.code(file.isSafe ? 201 : 202).send(file);
      };
    }),
  );
};

const read = async (deps: BytesDeps, request: FastifyRequest) => {
  const ctx = await deps.context(request);
  const { name } = z.object({ name: FileNameSchema }).parse(request.params);
  const query = z.object({
    ticket: z.string().max(200).optional(),
    sha256: Sha256Schema.optional(),
    offset: z.coerce.number().int().min(0).default(0),
  });
  const asked = query.parse(request.query);
  if (ctx.services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  return { ctx, files: ctx.services.files, name, ...asked };
};
