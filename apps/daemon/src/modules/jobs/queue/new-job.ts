/** Validates an enqueue request and builds the job record. The writer assigns the job ID later. */

import { type EnqueueJob, JOB_PAYLOAD_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule, effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { getChargedProject } from '@quorate/core/jobs/job-access';
import { isBuiltInKind } from '@quorate/core/jobs/job-class';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import { formatBytes } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import type { NewJob } from '../lifecycle/enqueue';
import type { StoredPayload } from '../store/payload-vault';
import type { JobsEngine } from './engine';

/** An enqueue request. A job from a schedule can include secrets that are already encrypted (`ciphertext`). */
export type JobRequest = EnqueueJob & Pick<StoredPayload, 'ciphertext'>;
type NewJobDeps = {
  readonly engine: Pick<JobsEngine, 'generation' | 'kinds' | 'queueId' | 'vault'>;
  readonly clock: Pick<Clock, 'now'>;
};

/**
 * Builds a job from a request: applies defaults, encrypts secrets and resolves the job class.
 *
 * @throws AppError `INVALID_INPUT`, `PAYLOAD_TOO_LARGE` or `CA_KEY_MISSING`.
 */
export const buildNewJob = async ({ engine, clock }: NewJobDeps, input: JobRequest, by: string): Promise<NewJob> => {
  // The kind is null for jobs that external workers run.
  const kind = engine.kinds.get(input.kind) ?? null;
  if (kind === null && isBuiltInKind(input.kind))
    throw new AppError('INVALID_INPUT', {
      message: `unknown job kind ${input.kind}`,
      hint: `Built-in job kinds: ${[...engine.kinds.keys()].join(', ')}.`,
    });
  if (kind === null && input.replica !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `${input.kind} jobs are run by external workers and cannot be assigned to a replica`,
      hint: 'Omit the replica. To target a specific worker, use a queue that only that worker reads.',
    });
  if (input.delay !== undefined && input.runAt !== undefined)
    throw new AppError('INVALID_INPUT', { message: 'delay and runAt cannot be used together' });
  const bytes = Buffer.byteLength(JSON.stringify(input.payload));
  if (bytes > JOB_PAYLOAD_MAX_BYTES)
    throw new AppError('PAYLOAD_TOO_LARGE', {
      message: `the job payload (${formatBytes(bytes)}) exceeds the limit of ${formatBytes(JOB_PAYLOAD_MAX_BYTES)}`,
      hint: 'Store the data elsewhere, and pass a reference to it in the payload.',
    });
  const { ciphertext } = input;
  // A payload with encrypted secrets was validated before it was encrypted.
  const problem = ciphertext === undefined ? (kind?.problem(input.payload) ?? null) : null;
  if (problem !== null)
    throw new AppError('INVALID_INPUT', { message: `invalid payload for ${input.kind}: ${problem}` });
  const nowMs = clock.now();
  const runAtMs = input.runAt === undefined ? nowMs + (input.delay ?? 0) : Date.parse(input.runAt);
  const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
  const queue = effectiveQueue(input);
  const project = getChargedProject({ kind: input.kind, payload: input.payload, queue }) ?? undefined;
  const builtInClass = { replica: input.replica ?? null, project, isLong: builtInRule(input.kind)?.isLong };
  const generation = builtInRule(input.kind)?.queue === undefined ? undefined : engine.generation;
  return {
    queueId: await engine.queueId(queue, kind === null ? { kind: input.kind } : builtInClass),
    priority: input.priority,
    record: {
      v: 1,
      kind: input.kind,
      queue,
      ...(ciphertext === undefined
        ? engine.vault.encrypt(input.kind, input.payload, input.secrets)
        : { payload: input.payload, ciphertext }),
      createdAtMs: nowMs,
      createdBy: by,
      ...(generation === undefined ? {} : { generation }),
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
