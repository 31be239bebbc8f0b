/** What the jobs have in common that drive nodes: their queue, and that what may pass is tried again while a refusal ends them. */

import { type EnqueueJob, JOB_PRIORITY } from '@quorate/core/api/jobs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import type { BuiltInKind } from '@quorate/core/jobs/built-in-kinds';
import type { z } from 'zod';
import { anyKind, type DeclaredJobKind, type JobKind } from '../jobs/job-kind';

/** For some two minutes: a node that restarts is waited for, one that is lost is not. */
export const MACHINES_RETRY = { attempts: 16, first: 250, factor: 2, cap: 10_000 };

export const machinesJob = (kind: BuiltInKind, payload: EnqueueJob['payload']): EnqueueJob => ({
  kind,
  payload,
  queue: 'machines',
  priority: JOB_PRIORITY.default,
  after: [],
});

/** Whether another attempt may do better. */
export const isRetryableVmJobError = ({ code, data }: AppError): boolean =>
  typeof data.isFinal === 'boolean'
    ? !data.isFinal
    : errorRow(code).http === 503 ||
      ['TIMEOUT', 'HOST_UNREACHABLE', 'FILE_UNAVAILABLE', 'CLONE_SUSPENDED'].includes(code);

export const machinesKind = <S extends z.ZodType>({ run, ...kind }: JobKind<S, BuiltInKind>): DeclaredJobKind =>
  anyKind({
    retry: MACHINES_RETRY,
    ...kind,
    run: (payload, at) =>
      (async () => run(payload, at))().catch((thrown: unknown) => {
        const error = toAppError(thrown);
        if (at.signal.aborted || isRetryableVmJobError(error)) throw error;
        throw new AppError(error.code, {
          message: error.message,
          hint: error.hint,
          cause: error.cause,
          data: { ...error.data, isFinal: true },
        });
      }),
  });
