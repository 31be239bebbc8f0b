/**
 * REST from the procedures: for each `meta.rest` one native route that calls the very procedure tRPC would call, with the same
 * context, checks and errors. Decides nothing by itself.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { lazy } from '@quorate/kit/lazy';
import type { FastifyInstance, FastifyPluginAsync, FastifyRequest } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { callProcedure } from '../call';
import { restrictLargeBodies } from '../http/large-bodies';
import { registerAuditExport } from './audit-export';
import { routeOf } from './bytes';
import { type Decoders, decodeParams, decodersOf, mergeInputs } from './decode';
import { sendEvents } from './event-stream';
import { registerMetricsExposition } from './metrics-exposition';
import { type RestOperation, restOperations } from './operations';
import { registerSnapshotFiles } from './snapshot-files';

export type RestDeps = { readonly context: (request: FastifyRequest) => Promise<ApiContext> };

/** A plugin with all REST routes; encapsulated, because tRPC reads JSON bodies its own way. */
export const restRoutes =
  (deps: RestDeps): FastifyPluginAsync =>
  async (scope) => {
    for (const operation of restOperations()) addRoute(scope, operation, deps);
    registerAuditExport(scope, deps);
    registerMetricsExposition(scope, deps);
    await registerSnapshotFiles(scope, deps);
  };

const addRoute = (fastify: FastifyInstance, operation: RestOperation, deps: RestDeps): void => {
  const { rest, type } = operation;
  // Most routes are never called between two starts of a replica.
  const decoders = lazy(() => decodersOf(operation.input));
  const url = routeOf(rest.path);
  fastify.route({
    method: rest.method === 'GET' && type !== 'subscription' ? ['GET', 'HEAD'] : rest.method,
    ...(rest.endsWithPath ? { url: url.replace(/:\w+$/, '*'), config: { declaredAs: url } } : { url }),
    ...(rest.bodyLimitBytes === undefined
      ? {}
      : { bodyLimit: rest.bodyLimitBytes, preParsing: restrictLargeBodies(deps.context) }),
    handler: async (request, reply) => {
      const ctx = await deps.context(request);
      const getRawInput = lazy(async () =>
        (type === 'subscription' ? streamInputOf : inputOf)(operation, request, decoders()),
      );
      // tRPC asks for an input only where one is declared, and after it has checked the caller; so must this.
      if (operation.input === null && (ctx.actor !== null || operation.access === 'open' || operation.acceptsCookie))
        await getRawInput();
      const { answer, signal } = callProcedure({ path: operation.procedure, ctx, getRawInput }, reply);
      const result = await answer;
      if (type === 'subscription') return sendEvents(reply, result, { requestId: ctx.requestId, signal });
      const etag = etagOf(result);
      if (etag !== null) reply.header('etag', etag);
      const location = locationOf(rest.status, result);
      if (location !== null) reply.header('location', location);
      return reply.code(rest.status).send(rest.status === 204 ? null : result);
    },
  });
};

const paramsOf = ({ pathParams }: RestOperation, request: FastifyRequest): Record<string, unknown> =>
  Object.fromEntries(
    Object.entries(request.params as Record<string, unknown>).map(([name, text]) => [
      name === '*' ? pathParams.at(-1) : name,
      text,
    ]),
  );

/** Where what was made or taken in is found: `links.self` of the answer, in the header that HTTP has for it. */
const locationOf = (status: number, answer: unknown): string | null => {
  if ((status !== 201 && status !== 202) || typeof answer !== 'object' || answer === null || !('links' in answer))
    return null;
  const { links } = answer;
  return typeof links === 'object' && links !== null && 'self' in links && typeof links.self === 'string'
    ? links.self
    : null;
};

const inputOf = (
  operation: RestOperation,
  request: FastifyRequest,
  decoders: Decoders,
): Record<string, unknown> | undefined => {
  if (operation.input === null) {
    decodeParams(queryOf(request), new Map());
    // An empty object asks for nothing: many clients send one with every POST.
    return Object.keys(bodyOf(request, operation) ?? {}).length === 0 ? undefined : refuseBody();
  }
  // Most changes say everything in their body.
  if (operation.pathParams.length === 0 && !request.url.includes('?') && request.headers['if-match'] === undefined)
    return bodyOf(request, operation) ?? {};
  const inPath = decodeParams(paramsOf(operation, request), decoders);
  // A POST, PUT or PATCH says everything in its body: a second place would only hide mistakes.
  const inQuery = decodeParams(queryOf(request), isInBody(operation) ? new Map() : decoders);
  return mergeInputs(
    mergeInputs(mergeInputs(inPath, inQuery), bodyOf(request, operation) ?? {}),
    preconditionOf(operation, request),
  );
};

/** From the header If-Match. A call that cannot keep the promise refuses it: it must not overwrite what it was asked not to. */
const preconditionOf = ({ rest, input }: RestOperation, request: FastifyRequest): { readonly ifMatch?: string } => {
  const header = request.headers['if-match'];
  if (header === undefined || rest.method === 'GET') return {};
  const ifMatch = ifMatchOf(header);
  if (ifMatch === null) return {};
  if (input === null || !Object.hasOwn(input.shape, 'ifMatch'))
    throw new AppError('INVALID_INPUT', { message: 'this endpoint does not support the If-Match header' });
  return { ifMatch };
};

/** What a stream is of, from path and query, and where it goes on: from the header that browsers send when they reconnect, or from the query. */
const streamInputOf = (
  operation: RestOperation,
  request: FastifyRequest,
  decoders: Decoders,
): Record<string, unknown> | undefined => {
  const header = request.headers['last-event-id'];
  const inQuery = decodeParams(queryOf(request), new Map([...decoders, ['lastEventId', (text: string) => text]]));
  const input = {
    ...mergeInputs(decodeParams(paramsOf(operation, request), decoders), inQuery),
    ...(typeof header === 'string' ? { lastEventId: header } : {}),
  };
  return Object.keys(input).length === 0 ? undefined : input;
};

/** True when the input stands in the body alone. */
const isInBody = ({ rest }: RestOperation): boolean => ['POST', 'PUT', 'PATCH'].includes(rest.method);

const queryOf = (request: FastifyRequest): Record<string, unknown> => ({
  ...(request.query as Record<string, unknown>),
});

const bodyOf = (request: FastifyRequest, operation: RestOperation): Record<string, unknown> | undefined => {
  const { body } = request;
  if (body === undefined || operation.rest.method === 'GET') return undefined;
  if (typeof body !== 'object' || body === null || Array.isArray(body))
    throw new AppError('INVALID_INPUT', { message: 'the request body must be a JSON object' });
  return body as Record<string, unknown>;
};

const refuseBody = (): never => {
  throw new AppError('INVALID_INPUT', { message: 'this endpoint does not accept a request body' });
};

// The version of a record, as HTTP says it: header ETag in answers, If-Match in changes. It is the `etag` of the record, in quotes.

/** The tag of an answer: its own `etag`, or that of the one record in it; null without one. */
const etagOf = (answer: unknown): string | null => {
  const own = textIn(answer);
  if (own !== null) return `"${own}"`;
  const tags =
    typeof answer === 'object' && answer !== null
      ? Object.values(answer).flatMap((record) => textIn(record) ?? [])
      : [];
  return tags.length === 1 ? `"${tags[0]}"` : null;
};

/** What a header If-Match asks for; null when it asks for any version. Throws INVALID_INPUT for lists, weak tags and what is no tag. */
const ifMatchOf = (header: string): string | null => {
  const text = header.trim();
  if (text === '*') return null;
  const tag = /^"?([0-9]{1,20})"?$/.exec(text)?.[1];
  if (tag !== undefined) return tag;
  throw new AppError('INVALID_INPUT', {
    message: 'the If-Match header must contain a single ETag from a previous response',
  });
};

const textIn = (value: unknown): string | null =>
  typeof value === 'object' && value !== null && 'etag' in value && typeof value.etag === 'string' ? value.etag : null;
