/** One call of a procedure, from an edge that does not go through tRPC's adapter. */
import { AppError } from '@quorate/core/errors/app-error';
import type { AnyTRPCProcedure, TRPCProcedureType } from '@trpc/server';
import type { FastifyReply } from 'fastify';
import { compileWhenHot } from '../../kit/hot-schemas';
import { lazy } from '../../kit/lazy';
import { briefSignal, requestSignal } from '../http/request-signal';
import type { ApiContext, ProcedureMeta } from './init';
import { appRouter } from './router';

type Call = { readonly path: string; readonly ctx: ApiContext; readonly getRawInput: () => Promise<unknown> };
/** `answer`: of a subscription its events; rejects with TRPCError. `signal`: aborts when the caller goes away before it has all of that. */
type Called = { readonly answer: Promise<unknown>; readonly signal: AbortSignal };

/** Calls after which the schemas of a procedure are compiled. What is read is read again and again, and has many rows. */
const HOT_CALLS = { query: 3, mutation: 32, subscription: 32 } satisfies Record<TRPCProcedureType, number>;

const callers = lazy(() => new Map<string, ReturnType<typeof callerOf>>());

/** Throws INTERNAL for a path that the router does not have. */
export const callProcedure = (call: Call, reply: FastifyReply): Called => {
  const caller = callers().get(call.path) ?? callerOf(call.path);
  callers().set(call.path, caller);
  return caller(call, reply);
};

const callerOf = (path: string) => {
  const procedure = (appRouter._def.procedures as unknown as Record<string, AnyTRPCProcedure | undefined>)[path];
  if (procedure === undefined) throw new AppError('INTERNAL', { message: `unknown procedure ${path}` });
  const { type, inputs, output, meta } = procedure._def as AnyTRPCProcedure['_def'] & { readonly output?: unknown; readonly meta?: ProcedureMeta };
  const used = compileWhenHot([...inputs, output], HOT_CALLS[type]);
  const signalOf = meta?.isOneWrite === true || meta?.isBrief === true ? briefSignal : requestSignal;
  return ({ ctx, getRawInput }: Call, reply: FastifyReply): Called => {
    used();
    const signal = signalOf(reply);
    return { signal, answer: procedure({ path, type, ctx, signal, getRawInput, batchIndex: 0 }) };
  };
};
