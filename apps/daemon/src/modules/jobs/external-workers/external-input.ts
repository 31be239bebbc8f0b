/** What workers outside may not say. */
import { JOB_RESULT_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { isBuiltInKind } from '@quorate/core/jobs/job-class';
import { formatBytes } from '@quorate/core/text/format';

/** Throws INVALID_INPUT when one of the kinds is run by Quorate itself. */
export const refuseBuiltIn = (kinds: readonly string[], known: ReadonlyMap<string, unknown>): void => {
  const own = kinds.filter((kind) => isBuiltInKind(kind) || known.has(kind));
  if (own.length === 0) return;
  throw new AppError('INVALID_INPUT', {
    message: `external workers cannot claim built-in job kinds: ${own.join(', ')}`,
    hint: 'Use a custom job kind, such as "video.encode".',
  });
};

/** Throws PAYLOAD_TOO_LARGE for a result that is not kept. */
export const refuseLarge = (end: AttemptEnd): void => {
  if (end.kind !== 'succeeded' || Buffer.byteLength(JSON.stringify(end.result)) <= JOB_RESULT_MAX_BYTES) return;
  throw new AppError('PAYLOAD_TOO_LARGE', {
    message: `the job result exceeds the limit of ${formatBytes(JOB_RESULT_MAX_BYTES)}`,
    hint: 'Store the result elsewhere, and return a reference to it.',
  });
};
