import { Readable } from 'node:stream';
import type { AuditEntry } from '@quorate/core/api/audit';
import { AppError } from '@quorate/core/errors/app-error';
import { callTRPCProcedure } from '@trpc/server';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { requestSignal } from '../http/request-signal';
import { appRouter } from '../router';

/** The same address on the public listener and on the admin socket. */
export const AUDIT_EXPORT_PATH = '/v1/audit/export';
/** About this much text goes to the socket at once. */
const CHUNK_CHARS = 64 * 1024;

/**
 * `GET /v1/audit/export`: the whole log, oldest first, one JSON object a line. A route of its own, because an answer of this form is no
 * procedure's; who may list the log may export it, so the list is asked for first.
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
    // A failure on the way cuts the connection: a copy that is not whole must not look whole.
    return reply.send(Readable.from(lines(ctx.services.audit.export(signal)), { objectMode: false }));
  });
};

async function* lines(entries: AsyncIterable<AuditEntry>): AsyncGenerator<Buffer> {
  let text = '';
  for await (const entry of entries) {
    text += `${JSON.stringify(entry)}\n`;
    if (text.length < CHUNK_CHARS) continue;
    yield Buffer.from(text);
    text = '';
  }
  yield Buffer.from(text);
}
