/**
 * Snapshots as files, over HTTP as `curl` knows it: fetched with Range, sent with PUT, streamed both ways. A route of its own, because bytes are no
 * procedure's. Whoever shows credentials is given a ticket by the very procedure that pages ask; whoever shows it (`?ticket=…`) needs nothing else,
 * so that a browser can save the file by itself.
 */
import { type SnapshotDownload, SnapshotNameSchema, type SnapshotUpload } from '@quorate/core/api/backups';
import { manifestNameOf } from '@quorate/core/backup/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { z } from 'zod';
import type { ApiServices } from '../../platform/rpc/services';
import { requestSignal } from '../http/request-signal';
import { askProcedure, type BytesDeps, lengthOf, MEDIA_TYPE, routeOf, sendBytes, takeBytes, ticketIn } from './bytes';
import { addFileContents } from './file-contents';

export const SNAPSHOT_FILE_PATH = '/v1/backups/{name}/file';
export const SNAPSHOT_MANIFEST_PATH = '/v1/backups/{name}/manifest';
/** No request is larger, whatever it says: etcd itself suggests databases of 8 GiB at most. */
const UPLOAD_MAX_BYTES = 64 * 1024 ** 3;

/** With the bytes of files, which come and go alike. The same addresses on the public listener and on the admin socket. */
export const registerSnapshotFiles = async (fastify: FastifyInstance, deps: BytesDeps): Promise<void> => {
  await fastify.register((scope, _options, done) => {
    // The body is not read here: the service that takes it in does, piece by piece.
    scope.addContentTypeParser(MEDIA_TYPE, (_request, payload, done) => done(null, payload));
    scope.get(routeOf(SNAPSHOT_FILE_PATH), async (_request, reply) => {
      const { backups, name, ticket } = await admitted(deps, reply, 'backups.download');
      return sendBytes(reply, name, (range) => backups.openFile({ name, ticket, range }));
    });
    scope.get(routeOf(SNAPSHOT_MANIFEST_PATH), async (_request, reply) => {
      const { backups, name, ticket } = await admitted(deps, reply, 'backups.download');
      const manifest = await backups.openManifest({ name, ticket });
      return reply.header('content-disposition', `attachment; filename="${manifestNameOf(name)}"`).send(manifest);
    });
    scope.put(routeOf(SNAPSHOT_FILE_PATH), { bodyLimit: UPLOAD_MAX_BYTES }, (request, reply) =>
      takeBytes(reply, async () => {
        const { backups, name, ticket } = await admitted(deps, reply, 'backups.upload');
        return async (body) =>
          reply
            .code(201)
            .send(await backups.receive({ name, ticket, sizeBytes: lengthOf(request) }, body, requestSignal(reply)));
      }),
    );
    addFileContents(scope, deps);
    done();
  });
};

type Admitted = { readonly backups: ApiServices['backups']; readonly name: string; readonly ticket: string };

/** The ticket that was given before, or now, by the procedure that checks role and scope and leaves an audit entry. */
const admitted = async (
  deps: BytesDeps,
  reply: FastifyReply,
  path: 'backups.download' | 'backups.upload',
): Promise<Admitted> => {
  const { request } = reply;
  const ctx = await deps.context(request);
  const { name } = z.object({ name: SnapshotNameSchema }).parse(request.params);
  const { ticket } = z.object({ ticket: z.string().max(200).optional() }).parse(request.query);
  if (ctx.services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  const { backups } = ctx.services;
  if (ticket !== undefined) return { backups, name, ticket };
  const given = (await askProcedure({ ctx, path, input: { name } }, reply)) as SnapshotDownload | SnapshotUpload;
  return { backups, name, ticket: ticketIn(given.file) };
};
