/** Runs the handler of one job, and converts what it returns or throws to the outcome that the worker reports. */
import { isTooDeep } from '@quorate/core/api/depth';
import type { AssignedJob } from '@quorate/core/api/workers';
import { describeThrown, isFinalFailure, type JobFailure } from '@quorate/core/jobs/job-failure';
import type { Report, WorkerHandler, WorkerRun } from './worker-api';

/** The API's limit for a result. */
const MAX_RESULT_CHARS = 64 * 1024;

/** The reasons for which the worker aborts a handler. */
export const ABORT_REASONS = {
  cancelled: new Error('the job was canceled'),
  stopping: new Error('the worker is shutting down'),
  /**
   * The lease may have expired, so another worker may take over the job. A finished result is still reported, until the
   * cluster accepts it or rejects it as too late.
   */
  unreachable: new Error('the worker cannot reach the cluster'),
  lost: new Error('the worker no longer holds the lease for this job'),
} as const;

/** How an attempt ended. `chars` is the approximate length of `fields` as JSON. */
export type Outcome = {
  readonly fields: Pick<Report, 'outcome' | 'result' | 'error' | 'isFinal'>;
  readonly chars: number;
};
export const RELEASED: Outcome = { fields: { outcome: 'released' }, chars: 0 };

/** Runs a handler. Never rejects, but never settles either if the handler does not. */
export const runAttempt = async (
  handler: WorkerHandler,
  { id, kind, queue, payload, attempt, fence }: AssignedJob,
  { signal, progress, log }: Pick<WorkerRun, 'signal' | 'progress' | 'log'>,
): Promise<Outcome> => {
  try {
    return toSuccess(await handler(payload, { id, kind, queue, attempt, fence, signal, progress, log }));
  } catch (thrown) {
    return signal.aborted ? toAborted(signal.reason) : toFailure(describeThrown(thrown), isFinalFailure(thrown));
  }
};

/** Creates the reason for which the worker aborts a handler that has exceeded its job's timeout. */
export const createTimeoutReason = (timeoutMs: number): Error =>
  Object.assign(new Error(`the attempt timed out after ${timeoutMs} ms`), { code: 'TIMEOUT' });

/** Returns the outcome of an attempt that the worker has aborted. `suffix` is appended to the reason's message. */
export const toAborted = (reason: Error, suffix = ''): Outcome => {
  if (reason === ABORT_REASONS.stopping || reason === ABORT_REASONS.unreachable) return RELEASED;
  const code = reason === ABORT_REASONS.cancelled ? 'CANCELLED' : describeThrown(reason).code;
  return toFailure({ code, message: `${reason.message}${suffix}` }, false);
};

/** Checks the result here, because a result that the API rejects would fail the request of many other jobs. */
const toSuccess = (returned: unknown): Outcome => {
  if (returned === undefined || returned === null) return { fields: { outcome: 'succeeded' }, chars: 0 };
  try {
    const text = JSON.stringify(returned) ?? 'null';
    if (text.length > MAX_RESULT_CHARS) return toInvalidResult('PAYLOAD_TOO_LARGE', 'exceeds the limit of 64 KiB');
    const result = JSON.parse(text, text.includes('__proto__') ? rejectProtoKey : undefined);
    if (isTooDeep({ reports: [{ result }] })) return toInvalidResult('INPUT_TOO_DEEP', 'is nested too deeply');
    return { fields: { outcome: 'succeeded', result }, chars: text.length };
  } catch (error) {
    return toInvalidResult('INVALID_INPUT', `cannot be sent as JSON: ${describeThrown(error).message}`);
  }
};

const rejectProtoKey = (key: string, value: unknown): unknown => {
  if (key === '__proto__') throw new Error('the field name "__proto__" is not allowed');
  return value;
};

/** Creates the permanent failure that replaces a result which cannot be stored. */
export const toInvalidResult = (code: string, problem: string): Outcome =>
  toFailure(
    {
      code,
      message: `the handler finished, but its result ${problem}`,
      hint: 'Return a small JSON value. Store large data elsewhere, and return a reference to it.',
    },
    true,
  );

const toFailure = (error: JobFailure, isFinal: boolean): Outcome => ({
  fields: { outcome: 'failed', error, isFinal },
  chars: JSON.stringify(error).length,
});
