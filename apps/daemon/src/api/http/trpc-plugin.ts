import { MAX_RELEASED_KEYS } from '@quorate/core/api/idempotency-keys';
import { AppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { PROJECT_HEADER, ProjectNameSchema } from '@quorate/core/resources/names';
import type { Logger } from '@quorate/kit/logger';
import { type FastifyTRPCPluginOptions, fastifyRequestHandler, fastifyTRPCPlugin } from '@trpc/server/adapters/fastify';
import type { FastifyInstance, FastifyPluginAsync, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { getCallerIdentity } from '../../platform/rpc/mutation-middleware';
import { fromTrpcError } from '../../platform/rpc/trpc-error';
import { type AppRouter, appRouter, declaredProcedures, pulseRouter } from '../router';
import { BODY_LIMIT_BYTES } from './app';
import { getErrorHeaders, logFailure } from './problem-reply';

/** The maximum number of calls in one tRPC batch. */
const MAX_BATCH = 16;

type TrpcDeps = { readonly context: (request: FastifyRequest) => Promise<ApiContext>; readonly logger: Logger };

/** Serves the API router under `/trpc`. An error of a single call has the same status and headers as over REST. */
export const registerTrpc = async (fastify: FastifyInstance, deps: TrpcDeps): Promise<void> => {
  const options: FastifyTRPCPluginOptions<AppRouter> = {
    prefix: '/trpc',
    trpcOptions: {
      router: appRouter,
      maxBatchSize: MAX_BATCH,
      // The input of a query can be too long for a URL. A mutation still cannot be sent with GET.
      allowMethodOverride: true,
      maxBodySize: LARGEST_BODY_BYTES,
      createContext: async ({ req, info }) => {
        const context = await deps.context(req);
        // An idempotency key identifies one mutation, so it would be ambiguous in a batch.
        if (context.idempotencyKey !== null && info.calls.length > 1)
          throw new AppError('INVALID_INPUT', {
            message: 'the Idempotency-Key header cannot be used with a batch of calls; send the call on its own',
          });
        return context;
      },
      responseMeta: ({ errors }) => {
        // The adapter replaces the Vary and Cache-Control headers that the listener's hooks have set.
        const headers = { vary: 'Origin', 'cache-control': 'no-store' };
        const [error] = errors.map(fromTrpcError);
        if (error === undefined || errors.length > 1) return { headers: new Headers(headers) };
        return {
          status: getErrorDefinition(error.code).http,
          headers: new Headers({ ...headers, ...getErrorHeaders(error) }),
        };
      },
      onError: ({ error, path, req }) =>
        logFailure(deps.logger, fromTrpcError(error), { requestId: req.id, procedure: path ?? null }),
    },
  };
  await fastify.register(withHooks(options));
};

/** Wraps the tRPC plugin with body size limits per procedure and the `cluster.watch?pulse` route. */
const withHooks =
  (options: FastifyTRPCPluginOptions<AppRouter>): FastifyPluginAsync =>
  async (scope) => {
    scope.addHook('onRoute', (route) => {
      route.bodyLimit = LARGEST_BODY_BYTES;
    });
    // Reject a body before reading it if its Content-Length is too large. Other bodies are measured after reading.
    scope.addHook('onRequest', async (request) =>
      checkBodySize(getPath(request), Number(request.headers['content-length'] ?? 0)),
    );
    scope.addHook('preValidation', async (request) =>
      checkBodySize(getPath(request), typeof request.body === 'string' ? Buffer.byteLength(request.body) : 0),
    );
    scope.get<{ Querystring: { pulse?: string } }>('/trpc/cluster.watch', async (req, res) => {
      const router = req.query.pulse === undefined ? appRouter : pulseRouter;
      await fastifyRequestHandler({ ...options.trpcOptions, router, req, res, path: 'cluster.watch' });
    });
    await scope.register(fastifyTRPCPlugin, options);
  };

/** The body size limits of the procedures that override the default, by dotted name. */
const BODY_LIMITS: ReadonlyMap<string, number> = new Map(
  declaredProcedures().flatMap(({ procedure, meta }) =>
    meta.rest?.bodyLimitBytes === undefined ? [] : [[procedure, meta.rest.bodyLimitBytes] as const],
  ),
);
const LARGEST_BODY_BYTES = Math.max(BODY_LIMIT_BYTES, ...BODY_LIMITS.values());

const getPath = ({ params }: FastifyRequest): string => (params as { readonly path?: string }).path ?? '';

/** Throws `PAYLOAD_TOO_LARGE` if the body exceeds the procedure's limit. A batch always has the default limit. */
export const checkBodySize = (path: string, bytes: number): void => {
  if (bytes > (BODY_LIMITS.get(path) ?? BODY_LIMIT_BYTES))
    throw new AppError('PAYLOAD_TOO_LARGE', { message: 'the request body exceeds the size limit of this endpoint' });
};

const IDEMPOTENCY_KEY_PATTERN = /^[\x21-\x7e]{1,128}$/;

/**
 * Returns the value of an `Idempotency-Key` header, or null if there is none.
 *
 * @throws AppError `INVALID_INPUT` if the key is malformed.
 */
export const parseIdempotencyKey = (key: unknown): string | null => {
  if (key === undefined) return null;
  if (typeof key === 'string' && IDEMPOTENCY_KEY_PATTERN.test(key)) return key;
  throw new AppError('INVALID_INPUT', {
    message: 'the Idempotency-Key header must be 1 to 128 printable ASCII characters without spaces',
  });
};

/**
 * Releases the idempotency keys in a `Quorate-Release-Keys` header. The header is ignored for callers who
 * can write neither jobs nor key-value entries, because it would let them cause writes that no budget counts.
 */
export const releaseIdempotencyKeys = (
  header: unknown,
  { services, actor }: Pick<ApiContext, 'services' | 'actor'>,
): void => {
  if (typeof header !== 'string' || (actor?.role !== 'admin' && actor?.role !== 'operator')) return;
  services?.mutations.releaseKeys?.(getCallerIdentity({ actor }), header.split(',', MAX_RELEASED_KEYS));
};

/**
 * Returns the request's `Quorate-Project` header, or null if there is none.
 *
 * @throws AppError `INVALID_INPUT` if the value is not a project name.
 */
export const parseProjectHeader = (request: FastifyRequest): string | null => {
  const header = request.headers[PROJECT_HEADER];
  if (header === undefined) return null;
  const parsed = ProjectNameSchema.safeParse(header);
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', { message: 'the Quorate-Project header must contain the name of one project' });
};
