/** Plans a request by running the API method that performs it, up to the point where that method would write. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { toRejection, type VmPlan } from '@quorate/core/api/vm-plans';
import { isAppError } from '@quorate/core/errors/app-error';
import type { Effects } from '../../../platform/store/txn';
import type { RequestContext } from '../state/tasks';

export type Caller = Pick<RequestContext, 'actor' | 'signal'>;

const rejectWrite = (): never => assert.fail('a dry run ends before its transaction is built');

/** Every transaction of a request includes its receipt, so a method that omits the consent still cannot write. */
const IDEMPOTENCY: RequestContext['idempotency'] = {
  seed: () => randomBytes(32),
  isRetry: false,
  receipts: { find: async () => undefined, absent: rejectWrite, put: rejectWrite },
};

/**
 * Runs a method until it asks for consent, which it does after all its checks and before its first write.
 *
 * @returns The sentences that describe the request's effects.
 * @throws The error with which the method rejects the request.
 */
export const dryRun = async (
  { actor, signal }: Caller,
  method: (context: RequestContext) => Promise<unknown>,
): Promise<string[]> => {
  const end = new Error('the dry run has ended');
  let effects: Effects | undefined;
  const consent = (planned: Effects): Promise<never> => {
    effects = planned;
    return Promise.reject(end);
  };
  await method({ actor, signal, consent, idempotency: IDEMPOTENCY }).catch((error: unknown) => {
    if (error !== end) throw error;
  });
  assert(effects, 'a method that can be planned asks for consent');
  return [...(effects.notes ?? []), ...(effects.consequences ?? []).map(({ message }) => message)];
};

/** Reports a rejection as a part of the plan, so that one VM does not hide the plans of the others. */
export const toPlan = async (name: string, effects: Promise<string[]>, signal: AbortSignal): Promise<VmPlan> => {
  try {
    return { name, rejection: null, effects: await effects };
  } catch (error) {
    if (signal.aborted || !isAppError(error)) throw error;
    return { name, rejection: toRejection(error), effects: [] };
  }
};
