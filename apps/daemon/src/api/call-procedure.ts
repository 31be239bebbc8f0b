import { AppError } from '@quorate/core/errors/app-error';
import { lazy } from '@quorate/kit/lazy';
import { callTRPCProcedure } from '@trpc/server';
import type { FastifyReply } from 'fastify';
import type { ApiContext } from '../platform/rpc/init';
import { requestSignal } from './http/request-signal';
import { appRouter, declaredProcedures } from './router';

type Call = { readonly path: string; readonly ctx: ApiContext; readonly getRawInput: () => Promise<unknown> };
type PendingCall = {
  /** Resolves with the result, which is an async iterable for a subscription. Rejects with a `TRPCError`. */
  readonly result: Promise<unknown>;
  /** Aborts if the client disconnects before the response is complete. */
  readonly signal: AbortSignal;
};

const procedureTypes = lazy(() => new Map(declaredProcedures().map(({ procedure, type }) => [procedure, type])));

/** Returns the type of the procedure with this dotted name, or undefined if there is none. */
export const getProcedureType = (path: string) => procedureTypes().get(path);

/**
 * Calls a tRPC procedure from a REST route. `call.path` is the procedure's dotted name, such as `cluster.status`.
 *
 * @throws AppError `INTERNAL` if the router has no such procedure.
 */
export const callProcedure = (call: Call, reply: FastifyReply): PendingCall => {
  const type = getProcedureType(call.path);
  if (type === undefined) throw new AppError('INTERNAL', { message: `unknown procedure ${call.path}` });
  const signal = requestSignal(reply);
  return { signal, result: callTRPCProcedure({ ...call, router: appRouter, type, signal, batchIndex: 0 }) };
};
