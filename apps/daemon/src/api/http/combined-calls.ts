/**
 * Serves `POST /trpc/combined/<procedure>`, in which the client library sends concurrent calls of a procedure that
 * declares `isGroupCommit`. Unlike a call in a tRPC batch, each call has its own idempotency key. Every call passes
 * through all middleware, so authorization, backpressure and auditing are the same as for a separate request.
 */
import { setMaxListeners } from 'node:events';
import type { ItemError } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { tryParseJson } from '@quorate/core/text/json';
import type { Logger } from '@quorate/kit/logger';
import { callTRPCProcedure } from '@trpc/server';
import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
import * as z from 'zod';
import type { ApiContext } from '../../platform/rpc/init';
import { requireServices } from '../../platform/rpc/mutation-middleware';
import { fromTrpcError } from '../../platform/rpc/trpc-error';
import { appRouter, declaredProcedures } from '../router';
import { logFailure } from './problem-reply';
import { requestSignal } from './request-signal';

type CombinedCallsDeps = {
  readonly context: (request: FastifyRequest) => Promise<ApiContext>;
  readonly logger: Logger;
  /** Validates a call's idempotency key like the header. */
  readonly parseKey: (key: unknown) => string;
};
type CallResult = { readonly data: unknown } | { readonly error: ItemError };

/** The client library sends no more. Even a denied call costs time, so a request must not contain many. */
const MAX_CALLS = 32;
// The calls are counted before they are validated, because zod creates an issue for every invalid item.
const BodySchema = z.object({
  calls: z
    .array(z.unknown())
    .min(1)
    .max(MAX_CALLS)
    .pipe(z.array(z.object({ input: z.unknown(), key: z.unknown() }))),
});

/**
 * Creates the plugin. The body is `{ calls: [{ input, key }] }`, and `key` can be null. The response is a tRPC result
 * whose data has `{ data }` or `{ error }` for each call, in order.
 */
export const combinedCalls =
  ({ context, logger, parseKey }: CombinedCallsDeps): FastifyPluginAsync =>
  async (scope) => {
    const paths = new Set(declaredProcedures().flatMap(({ procedure, meta }) => (meta.isGroupCommit ? procedure : [])));
    // The body stays text until the caller is authenticated.
    scope.removeContentTypeParser('application/json');
    scope.addContentTypeParser('application/json', { parseAs: 'string' }, (_request, text, done) => done(null, text));

    scope.post<{ Params: { path: string } }>('/trpc/combined/:path', async (request, reply) => {
      const { path } = request.params;
      const ctx = await context(request);
      requireServices(ctx);
      if (ctx.actor === null)
        throw ctx.authError ?? new AppError('UNAUTHENTICATED', { message: 'authentication is required' });
      if (!paths.has(path))
        throw new AppError('NOT_FOUND', {
          message: 'this procedure does not accept combined calls',
          hint: 'Send each call in its own request.',
        });
      if (ctx.idempotencyKey !== null)
        throw new AppError('INVALID_INPUT', {
          message: 'the Idempotency-Key header cannot be used with combined calls',
          hint: 'Set the "key" field of each call instead.',
        });
      const { calls } = BodySchema.parse(tryParseJson(String(request.body)));
      const signal = requestSignal(reply);
      setMaxListeners(0, signal);

      const run = async ({ input, key }: (typeof calls)[number]): Promise<CallResult> => {
        try {
          const callContext = { ...ctx, idempotencyKey: key === null ? null : parseKey(key) };
          const call = { path, ctx: callContext, getRawInput: async () => input, signal, batchIndex: 0 };
          return { data: await callTRPCProcedure({ ...call, router: appRouter, type: 'mutation' }) };
        } catch (thrown) {
          const error = fromTrpcError(thrown);
          logFailure(logger, error, { requestId: request.id, procedure: path });
          const { code, detail, hint, data, requestId } = toProblem(error, request.id);
          return { error: { code, message: detail, hint, data: { ...data, requestId } } };
        }
      };
      return { result: { data: await Promise.all(calls.map(run)) } };
    });
  };
