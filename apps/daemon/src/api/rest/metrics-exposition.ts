import { AppError } from '@quorate/core/errors/app-error';
import { callTRPCProcedure } from '@trpc/server';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { requestSignal } from '../http/request-signal';
import { appRouter } from '../router';

/** The path that Prometheus scrapes by default. */
export const METRICS_PATH = '/metrics';

/**
 * Registers `GET /metrics`, which returns this replica's metrics in the Prometheus text format. A procedure cannot
 * return this format, so the route is separate and calls `cluster.members` to check access.
 */
export const registerMetricsExposition = (
  fastify: FastifyInstance,
  deps: { readonly context: (request: FastifyRequest) => Promise<ApiContext> },
): void => {
  fastify.get(METRICS_PATH, async (request, reply) => {
    const ctx = await deps.context(request);
    const getRawInput = async () => undefined;
    const signal = requestSignal(reply);
    await callTRPCProcedure({
      router: appRouter,
      path: 'cluster.members',
      type: 'query',
      ctx,
      signal,
      getRawInput,
      batchIndex: 0,
    });
    if (ctx.services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
    const { contentType, text } = await ctx.services.metrics.exposition();
    return reply.header('content-type', contentType).send(text);
  });
};
