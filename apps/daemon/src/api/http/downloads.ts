/** Offers the CLI and the client library for download. Like the dashboard's files, they require no credentials. */
import { createReadStream, existsSync } from 'node:fs';
import path from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyInstance } from 'fastify';

const DOWNLOADS = [
  { name: 'quorate', file: 'quorate.mjs', type: 'application/octet-stream' },
  { name: 'quorate-client.tgz', file: 'quorate-client.tgz', type: 'application/gzip' },
] as const;

/**
 * Registers `/downloads/quorate` and `/downloads/quorate-client.tgz`.
 *
 * @param directory - The directory of the built CLI and client package. The routes fail with `NOT_FOUND` if it is null
 *   or lacks the file.
 */
export const registerDownloads = (fastify: FastifyInstance, directory: string | null): void => {
  for (const { name, file, type } of DOWNLOADS) {
    fastify.get(`/downloads/${name}`, async (_request, reply) => {
      if (directory === null || !existsSync(path.join(directory, file))) {
        throw new AppError('NOT_FOUND', {
          message: `this installation does not include ${name}`,
          hint: 'In a source checkout, run "npm run build". Otherwise, use the file from the release.',
        });
      }
      return reply
        .type(type)
        .header('content-disposition', `attachment; filename="${name}"`)
        .send(createReadStream(path.join(directory, file)));
    });
  }
};
