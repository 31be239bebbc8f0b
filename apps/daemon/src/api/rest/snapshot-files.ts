/**
 * The routes that stream cluster backup files, with Range requests for downloads and PUT for uploads. They are separate
 * routes because procedures cannot stream binary data.
 *
 * A request with `?ticket=…` needs no other credentials, so that a browser can download the file directly. For a
 * request with credentials, the route gets a ticket from the same procedure that the dashboard calls.
 */
import { type SnapshotDownload, SnapshotNameSchema, type SnapshotUpload } from '@quorate/core/api/backups';
import { manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyInstance, FastifyReply } from 'fastify';
import * as z from 'zod';
import type { ApiServices } from '../../platform/rpc/services';
import { requestSignal } from '../http/request-signal';
import { addFileContentRoutes } from './file-contents';
import {
  callTicketProcedure,
  type FileRouteDeps,
  getContentLength,
  MEDIA_TYPE,
  parseTicket,
  receiveUpload,
  sendDownload,
  toFastifyPath,
} from './file-transfer';
import { addImportContentRoutes } from './import-content';
import { addVmBackupContentRoute } from './vm-backup-content';

export const SNAPSHOT_FILE_PATH = '/v1/backups/{name}/file';
export const SNAPSHOT_MANIFEST_PATH = '/v1/backups/{name}/manifest';
/** The hard limit for an upload. etcd recommends a database size of at most 8 GiB. */
const UPLOAD_MAX_BYTES = 64 * 1024 ** 3;

/**
 * Registers the routes for backup files, replicated files, VM backups and VM imports, with a streaming body parser. The
 * public listener and the admin socket both serve them.
 */
export const registerSnapshotFiles = async (fastify: FastifyInstance, deps: FileRouteDeps): Promise<void> => {
  await fastify.register((scope, _options, done) => {
    // Pass the body through as a stream, which the service reads in chunks.
    scope.addContentTypeParser(MEDIA_TYPE, (_request, payload, done) => done(null, payload));
    scope.get(toFastifyPath(SNAPSHOT_FILE_PATH), async (_request, reply) => {
      const { backups, name, ticket } = await resolveTicket(deps, reply, 'backups.download');
      return sendDownload(reply, name, (range) => backups.openFile({ name, ticket, range }));
    });
    scope.get(toFastifyPath(SNAPSHOT_MANIFEST_PATH), async (_request, reply) => {
      const { backups, name, ticket } = await resolveTicket(deps, reply, 'backups.download');
      const manifest = await backups.openManifest({ name, ticket });
      return reply.header('content-disposition', `attachment; filename="${manifestFileName(name)}"`).send(manifest);
    });
    scope.put(toFastifyPath(SNAPSHOT_FILE_PATH), { bodyLimit: UPLOAD_MAX_BYTES }, (request, reply) =>
      receiveUpload(reply, async () => {
        const { backups, name, ticket } = await resolveTicket(deps, reply, 'backups.upload');
        return async (body) =>
          reply
            .code(201)
            .send(
              await backups.receive({ name, ticket, sizeBytes: getContentLength(request) }, body, requestSignal(reply)),
            );
      }),
    );
    addFileContentRoutes(scope, deps);
    addVmBackupContentRoute(scope, deps);
    addImportContentRoutes(scope, deps);
    done();
  });
};

type TicketedRequest = { readonly backups: ApiServices['backups']; readonly name: string; readonly ticket: string };

/**
 * Returns the ticket in the request, or gets one from the procedure that checks the caller's role and scope and writes
 * an audit entry. The backups service verifies the ticket.
 */
const resolveTicket = async (
  deps: FileRouteDeps,
  reply: FastifyReply,
  path: 'backups.download' | 'backups.upload',
): Promise<TicketedRequest> => {
  const { request } = reply;
  const ctx = await deps.context(request);
  const { name } = z.object({ name: SnapshotNameSchema }).parse(request.params);
  const { ticket } = z.object({ ticket: z.string().max(200).optional() }).parse(request.query);
  if (ctx.services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  const { backups } = ctx.services;
  if (ticket !== undefined) return { backups, name, ticket };
  const issued = (await callTicketProcedure({ ctx, path, input: { name } }, reply)) as
    | SnapshotDownload
    | SnapshotUpload;
  return { backups, name, ticket: parseTicket(issued.file) };
};
