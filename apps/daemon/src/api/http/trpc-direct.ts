/**
 * Single calls and subscriptions as pages and clients ask for them, answered in the words of tRPC without its adapter. That one speaks fetch, which a daemon holds
 * five megabytes for from the first call on; and it puts each event of each stream into text anew, behind three web streams. Whatever is asked for in
 * another way, batches and all that is malformed, is left to it.
 */
import { errorRow } from '@quorate/core/errors/codes';
import { getTRPCErrorFromUnknown, getTRPCErrorShape, type TRPCProcedureType } from '@trpc/server';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { lazy } from '../../kit/lazy';
import type { Logger } from '../../kit/logger';
import { sendEvents } from '../rest/event-stream';
import { declaredProcedures } from '../rest/operations';
import { callProcedure } from '../trpc/call';
import { type ApiContext, SSE_CLIENT, SSE_PING_MS } from '../trpc/init';
import { appRouter } from '../trpc/router';
import { appErrorOf } from '../trpc/trpc-error';
import { headersOf, logFailure } from './problem-reply';

type PlainCall = { readonly path: string; readonly type: TRPCProcedureType; readonly input: unknown; readonly hasPulse: boolean };

const WORDS = { opening: `event: connected\ndata: ${JSON.stringify(SSE_CLIENT)}\n\n`, ping: 'event: ping\ndata: \n\n', ending: 'event: return\ndata: \n\n' };
/** Who asks for a pulse hears something before it would ask whether this replica is there (core/client/watchdog.ts): a ping costs a fraction of a request. */
const PULSE_MS = 500;

const types = lazy(() => new Map(declaredProcedures().map(({ procedure, type }) => [procedure, type])));

/** Null: this is no such request. */
export const plainCallIn = ({ method, params, query, headers, body }: FastifyRequest): PlainCall | null => {
  const { path = '' } = params as { readonly path?: string };
  const { input, pulse, ...others } = query as Record<string, unknown>;
  const type = types().get(path);
  if (type === undefined || Object.keys(others).length > 0 || headers.accept?.includes('jsonl')) return null;
  if (headers['last-event-id'] !== undefined || headers['trpc-accept'] !== undefined) return null;
  const isChange = type === 'mutation';
  if (method !== (isChange ? 'POST' : 'GET') || headers['content-type'] !== (isChange ? 'application/json' : undefined)) return null;
  const [text, hasPulse] = [isChange ? body : input, pulse !== undefined];
  if (typeof text !== 'string') return text === undefined && !isChange ? { path, type, input: undefined, hasPulse } : null;
  try {
    return { path, type, input: JSON.parse(text), hasPulse };
  } catch {
    return null;
  }
};

/** A subscription is answered with status 200, as tRPC does: its refusal is an event, too. */
export const answerPlainCall = async (reply: FastifyReply, call: PlainCall, { ctx, logger }: { ctx: ApiContext; logger: Logger }): Promise<FastifyReply> => {
  const { path, type, input, hasPulse } = call;
  const failed = (thrown: unknown) => {
    const error = getTRPCErrorFromUnknown(thrown);
    const cause = appErrorOf(error);
    logFailure(logger, cause, { requestId: ctx.requestId, procedure: path });
    return { cause, shape: getTRPCErrorShape({ config: appRouter._def._config, ctx, error, input, path, type }) };
  };
  const { answer, signal } = callProcedure({ path, ctx, getRawInput: async () => input }, reply);
  if (type === 'subscription') {
    const failure = (thrown: unknown): string => `event: serialized-error\ndata: ${JSON.stringify(failed(thrown).shape)}\n\n`;
    return sendEvents(reply, await answer.catch(refused), { dialect: { failure, ...WORDS }, signal, pingMs: hasPulse ? PULSE_MS : SSE_PING_MS });
  }
  const text = await answer
    .then((data) => JSON.stringify({ result: { data } }))
    .catch((thrown: unknown) => {
      const { cause, shape } = failed(thrown);
      reply.code(errorRow(cause.code).http).headers(headersOf(cause));
      return JSON.stringify({ error: shape });
    });
  return reply.type('application/json').send(text);
};

const refused = (error: unknown): AsyncIterable<never> => ({ [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(error) }) });
