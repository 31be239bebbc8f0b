/**
 * Bounds the time that the validation of a request's input takes on the event loop. Valid input is cheap, but zod
 * creates an issue for every invalid value. See `../parsing/DESIGN.md`.
 */
import { countValues } from '@quorate/core/api/depth';
import { AppError } from '@quorate/core/errors/app-error';
import type { TRPCError } from '@trpc/server';
import type { Actor } from './actor';
import { isZodError } from './input-error';
import type { ApiServices } from './services';

/** The largest valid input is a round of a manifest that lists 20,000 submitted resources. */
const MAX_VALUES = 200_000;
/** A smaller input is validated within a few milliseconds, which the limit on the request rate covers. */
const CHEAP_VALUES = 500;
/** No input schema looks into these fields. The planner limits the documents of a manifest itself. */
const OPAQUE_FIELDS = ['documents', 'payload', 'result'];

type Call = { readonly services: ApiServices; readonly actor: Actor; readonly resolvedInput: unknown };
type Result = { readonly ok: true } | { readonly ok: false; readonly error: TRPCError };

/**
 * Runs `next`, which validates the input and then calls the procedure. If the input is invalid, the time counts toward
 * the caller's parsing budget.
 *
 * @throws AppError `PAYLOAD_TOO_LARGE` or `RATE_LIMITED`.
 */
export const limitInputCost = async <R extends Result>(call: Call, next: () => Promise<R>): Promise<R> => {
  const { services, actor, resolvedInput } = call;
  const count = countValues(resolvedInput, MAX_VALUES, OPAQUE_FIELDS);
  if (count <= CHEAP_VALUES) return next();
  if (count > MAX_VALUES)
    throw new AppError('PAYLOAD_TOO_LARGE', { message: `the request has more than ${MAX_VALUES} values` });
  services.parsing.check(actor);
  const startedAtMs = performance.now();
  const result = await next();
  const outcome: Result = result;
  if (!outcome.ok && outcome.error.code === 'BAD_REQUEST' && isZodError(outcome.error.cause))
    services.parsing.charge(actor, performance.now() - startedAtMs);
  return result;
};
