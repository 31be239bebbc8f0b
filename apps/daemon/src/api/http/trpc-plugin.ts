import { AppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import type { Logger } from '@quorate/kit/logger';
import { type FastifyTRPCPluginOptions, fastifyRequestHandler, fastifyTRPCPlugin } from '@trpc/server/adapters/fastify';
import type { FastifyInstance, FastifyPluginAsync, FastifyRequest, preParsingAsyncHookHandler } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { appErrorOf } from '../../platform/rpc/trpc-error';
import { declaredProcedures } from '../rest/operations';
import { type AppRouter, appRouter, pulseRouter } from '../router';
import { BODY_LIMIT_BYTES } from './app';
import { restrictLargeBodies } from './large-bodies';
import { headersOf, logFailure } from './problem-reply';

/** Most calls in one batch. */
const MAX_BATCH = 16;

type TrpcDeps = { readonly context: (request: FastifyRequest) => Promise<ApiContext>; readonly logger: Logger };

/** Serves the router below /trpc; a single call's answer has the very status and headers that REST gives. */
export const registerTrpc = async (fastify: FastifyInstance, deps: TrpcDeps): Promise<void> => {
  const options: FastifyTRPCPluginOptions<AppRouter> = {
    prefix: '/trpc',
    trpcOptions: {
      router: appRouter,
      maxBatchSize: MAX_BATCH,
      maxBodySize: LARGEST_BODY_BYTES,
      createContext: async ({ req, info }) => {
        const context = await deps.context(req);
        // One key stands for one change: with several calls it would say nothing about any of them.
        if (context.idempotencyKey !== null && info.calls.length > 1)
          throw new AppError('INVALID_INPUT', {
            message: 'the Idempotency-Key header cannot be used with a batch of calls; send the call on its own',
          });
        return context;
      },
      responseMeta: ({ errors }) => {
        // The adapter replaces the Vary and Cache-Control headers that the listener's hooks have set.
        const headers = { vary: 'Origin', 'cache-control': 'no-store' };
        const [error] = errors.map(appErrorOf);
        if (error === undefined || errors.length > 1) return { headers: new Headers(headers) };
        return { status: errorRow(error.code).http, headers: new Headers({ ...headers, ...headersOf(error) }) };
      },
      onError: ({ error, path, req }) =>
        logFailure(deps.logger, appErrorOf(error), { requestId: req.id, procedure: path ?? null }),
    },
  };
  await fastify.register(withHooks(options, restrictLargeBodies(deps.context)));
};

const withHooks =
  (options: FastifyTRPCPluginOptions<AppRouter>, limitBody: preParsingAsyncHookHandler): FastifyPluginAsync =>
  async (scope) => {
    scope.addHook('onRoute', (route) => {
      route.bodyLimit = LARGEST_BODY_BYTES;
    });
    // What is declared too long is not read at all; what does not say how long it is, is measured.
    scope.addHook('onRequest', async (request) => checkBody(request, Number(request.headers['content-length'] ?? 0)));
    scope.addHook('preParsing', limitBody);
    scope.addHook('preValidation', async (request) =>
      checkBody(request, typeof request.body === 'string' ? Buffer.byteLength(request.body) : 0),
    );
    scope.get<{ Querystring: { pulse?: string } }>('/trpc/cluster.watch', async (req, res) => {
      const router = req.query.pulse === undefined ? appRouter : pulseRouter;
      await fastifyRequestHandler({ ...options.trpcOptions, router, req, res, path: 'cluster.watch' });
    });
    await scope.register(fastifyTRPCPlugin, options);
  };

/** Limits of the calls that take more than others, by their dotted names. */
const BODY_LIMITS: ReadonlyMap<string, number> = new Map(
  declaredProcedures().flatMap(({ procedure, meta }) =>
    meta.rest?.bodyLimitBytes === undefined ? [] : [[procedure, meta.rest.bodyLimitBytes] as const],
  ),
);
const LARGEST_BODY_BYTES = Math.max(BODY_LIMIT_BYTES, ...BODY_LIMITS.values());

/** Throws PAYLOAD_TOO_LARGE. Several calls at once have no more than one that says nothing. */
const checkBody = (request: FastifyRequest, bytes: number): void => {
  const { path = '' } = request.params as { readonly path?: string };
  if (bytes > (BODY_LIMITS.get(path) ?? BODY_LIMIT_BYTES))
    throw new AppError('PAYLOAD_TOO_LARGE', { message: 'the request body exceeds the size limit of this endpoint' });
};

/** Lower case, as Node gives header names. */
const HEADER = 'idempotency-key';
const KEY = /^[\x21-\x7e]{1,128}$/;

/** The key by which a client may repeat a change; null when there is none. Throws INVALID_INPUT. */
export const idempotencyKeyOf = (request: FastifyRequest): string | null => {
  const header = request.headers[HEADER];
  if (header === undefined) return null;
  if (typeof header === 'string' && KEY.test(header)) return header;
  throw new AppError('INVALID_INPUT', {
    message: 'the Idempotency-Key header must be 1 to 128 printable ASCII characters without spaces',
  });
};
