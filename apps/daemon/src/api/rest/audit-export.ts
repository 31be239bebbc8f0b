import { Readable } from 'node:stream';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { AppError } from '@quorate/core/errors/app-error';
import { callTRPCProcedure } from '@trpc/server';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { requestSignal } from '../http/request-signal';
import { appRouter } from '../router';

/** The path of the export, on both the public listener and the admin socket. */
export const AUDIT_EXPORT_PATH = '/v1/audit/export';
/** The approximate number of characters that are written to the socket at a time. */
const CHUNK_CHARS = 64 * 1024;

/**
 * Registers `GET /v1/audit/export`, which streams the complete audit log as newline-delimited JSON, class by class.
 * A procedure cannot return this format, so the route is separate and calls `audit.list` to check access.
 */
export const registerAuditExport = (
  fastify: FastifyInstance,
  deps: { readonly context: (request: FastifyRequest) => Promise<ApiContext> },
): void => {
  fastify.get(AUDIT_EXPORT_PATH, async (request, reply) => {
    const ctx = await deps.context(request);
    const signal = requestSignal(reply);
    const getRawInput = async () => ({ limit: 1 });
    await callTRPCProcedure({
      router: appRouter,
      path: 'audit.list',
      type: 'query',
      ctx,
      signal,
      getRawInput,
      batchIndex: 0,
    });
    if (ctx.services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
    const name = `audit-${new Date().toISOString().slice(0, 10)}.ndjson`;
    reply.type('application/x-ndjson').header('content-disposition', `attachment; filename="${name}"`);
    // An error during streaming destroys the connection, so that a truncated export cannot look complete.
    return reply.send(Readable.from(toNdjsonChunks(ctx.services.audit.export(signal)), { objectMode: false }));
  });
};

async function* toNdjsonChunks(entries: AsyncIterable<AuditEntry>): AsyncGenerator<Buffer> {
  let text = '';
  for await (const entry of entries) {
    text += `${JSON.stringify(entry)}\n`;
    if (text.length < CHUNK_CHARS) continue;
    yield Buffer.from(text);
    text = '';
  }
  yield Buffer.from(text);
}
