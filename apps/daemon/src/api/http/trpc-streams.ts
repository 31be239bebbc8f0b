/**
 * Subscriptions as pages ask for them, in the words of tRPC and by the writer of REST. tRPC's own puts each event of each stream into text anew, and
 * passes it through three web streams. Whatever is asked for in another way than with `input` and `pulse` is left to it.
 */
import { callTRPCProcedure, getTRPCErrorFromUnknown, getTRPCErrorShape } from '@trpc/server';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { lazy } from '../../kit/lazy';
import type { Logger } from '../../kit/logger';
import { sendEvents } from '../rest/event-stream';
import { restOperations } from '../rest/operations';
import { type ApiContext, SSE_CLIENT, SSE_PING_MS } from '../trpc/init';
import { appRouter } from '../trpc/router';
import { appErrorOf } from '../trpc/trpc-error';
import { logFailure } from './problem-reply';
import { requestSignal } from './request-signal';

const WORDS = { opening: `event: connected\ndata: ${JSON.stringify(SSE_CLIENT)}\n\n`, ping: 'event: ping\ndata: \n\n', ending: 'event: return\ndata: \n\n' };

const subscriptions = lazy(() => new Set(restOperations().flatMap(({ type, procedure }) => (type === 'subscription' ? [procedure] : []))));

/** Who asks for a pulse hears something before it would ask whether this replica is there (core/client/watchdog.ts): a ping costs a fraction of a request. */
const PULSE_MS = 500;

type Subscription = { readonly path: string; readonly input: unknown; readonly pingMs: number };

/** Null: this is no such request. */
export const subscriptionIn = ({ method, params, query, headers }: FastifyRequest): Subscription | null => {
  const { path = '' } = params as { readonly path?: string };
  if (method !== 'GET' || !subscriptions().has(path) || headers['last-event-id'] !== undefined) return null;
  const { input, pulse, ...others } = query as Record<string, unknown>;
  if (Object.keys(others).length > 0 || Array.isArray(input)) return null;
  try {
    return { path, input: typeof input === 'string' ? JSON.parse(input) : undefined, pingMs: pulse === undefined ? SSE_PING_MS : PULSE_MS };
  } catch {
    return null;
  }
};

type Asked = Subscription & { readonly ctx: ApiContext };

/** Answers with status 200, as tRPC does: a refusal is an event, too. */
export const sendSubscription = async (reply: FastifyReply, { path, input, pingMs, ctx }: Asked, logger: Logger): Promise<FastifyReply> => {
  const [signal, type] = [requestSignal(reply), 'subscription' as const];
  const failure = (thrown: unknown): string => {
    const error = getTRPCErrorFromUnknown(thrown);
    logFailure(logger, appErrorOf(error), { requestId: ctx.requestId, procedure: path });
    return `event: serialized-error\ndata: ${JSON.stringify(getTRPCErrorShape({ config: appRouter._def._config, ctx, error, input, path, type }))}\n\n`;
  };
  const events: unknown = await callTRPCProcedure({ router: appRouter, path, type, ctx, signal, getRawInput: async () => input, batchIndex: 0 }).catch(refused);
  return sendEvents(reply, events, { dialect: { ...WORDS, failure }, signal, pingMs });
};

const refused = (error: unknown): AsyncIterable<never> => ({ [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(error) }) });
