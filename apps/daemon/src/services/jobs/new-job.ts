/** A job as it is asked for becomes a job to be: everything checked and decided but its id. */

import { type EnqueueJob, JOB_PAYLOAD_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { isBuiltInKind } from '@quorate/core/jobs/job-class';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import type { Clock } from '../../kit/clock';
import type { JobsEngine } from './engine';
import type { NewJob } from './enqueue';
import type { KeptPayload } from './payload-vault';

/** As it is asked for; what a schedule has kept sealed stays so. */
export type AskedJob = EnqueueJob & Pick<KeptPayload, 'sealed'>;

/** A job as it will be written. Throws INVALID_INPUT, PAYLOAD_TOO_LARGE, UNSUPPORTED, CA_KEY_MISSING. */
export const newJobOf = async (
  { engine, clock }: { readonly engine: Pick<JobsEngine, 'kinds' | 'queueId' | 'vault'>; readonly clock: Pick<Clock, 'now'> },
  input: AskedJob,
  by: string,
): Promise<NewJob> => {
  // Null: workers from outside run it.
  const kind = engine.kinds.get(input.kind) ?? null;
  if (kind === null && isBuiltInKind(input.kind))
    throw new AppError('INVALID_INPUT', { message: `there is no kind of job ${input.kind}`, hint: `Known kinds: ${[...engine.kinds.keys()].join(', ')}.` });
  if (kind === null && input.replica !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `${input.kind} is run by workers from outside: no replica can be named for it`,
      hint: 'Leave out replica, or choose a queue that the right worker alone claims from.',
    });
  if (input.delay !== undefined && input.runAt !== undefined) throw new AppError('INVALID_INPUT', { message: 'delay and runAt exclude each other' });
  const bytes = Buffer.byteLength(JSON.stringify(input.payload));
  if (bytes > JOB_PAYLOAD_MAX_BYTES)
    throw new AppError('PAYLOAD_TOO_LARGE', {
      message: `the payload has ${bytes} bytes; a job takes ${JOB_PAYLOAD_MAX_BYTES}`,
      hint: 'Store it elsewhere and pass its address.',
    });
  const { sealed } = input;
  // What is sealed was looked at when it was.
  const problem = sealed === undefined ? (kind?.problem(input.payload) ?? null) : null;
  if (problem !== null) throw new AppError('INVALID_INPUT', { message: `payload of ${input.kind}: ${problem}` });
  const nowMs = clock.now();
  const runAtMs = input.runAt === undefined ? nowMs + (input.delay ?? 0) : Date.parse(input.runAt);
  const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
  const queue = effectiveQueue(input);
  return {
    queueId: await engine.queueId(queue, kind === null ? { kind: input.kind } : { replica: input.replica ?? null }),
    priority: input.priority,
    record: {
      v: 1,
      kind: input.kind,
      queue,
      ...(sealed === undefined ? engine.vault.keep(input.kind, input.payload, input.secrets) : { payload: input.payload, sealed }),
      createdAtMs: nowMs,
      createdBy: by,
      attempts: 0,
      retry: input.retry ?? kind?.retry ?? { attempts, first, factor, cap },
      ...(input.timeout === undefined ? {} : { timeoutMs: input.timeout }),
      ...(input.uniqueKey === undefined ? {} : { uniqueKey: input.uniqueKey }),
      ...(input.replica === undefined ? {} : { replica: input.replica }),
      ...(input.after.length === 0 ? {} : { after: [...new Set(input.after)] }),
      ...(runAtMs > nowMs ? { runAtMs } : {}),
    },
  };
};
