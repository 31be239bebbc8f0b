import { AppError } from '@quorate/core/errors/app-error';
import { STORAGE_WAIT } from '@quorate/core/vms/transient-error';
import { expect, it } from 'vitest';
import * as z from 'zod';
import { defineVmJobKind, VM_JOB_RETRY } from './vm-job';

it.each([
  ['waits for its storage', STORAGE_WAIT, VM_JOB_RETRY.attempts, { isFinal: false, mustContinue: true }],
  ['has waited very long', STORAGE_WAIT, 1_000, { isFinal: false, mustContinue: false }],
  ['has another transient error', { isFinal: false }, 1, { isFinal: false, mustContinue: false }],
  ['has a final error', { mustContinue: true }, 1, { isFinal: true, mustContinue: false }],
])('decides the retries of a job that %s', async (_, data, attempt, expected) => {
  const kind = defineVmJobKind({
    kind: 'storage-pool.scan',
    schema: z.object({}),
    run: () => Promise.reject(new AppError('POOL_UNUSABLE', { message: 'cannot use the pool', data })),
  });
  const run = { attempt, signal: new AbortController().signal };
  await expect(kind.run({}, run as never)).rejects.toMatchObject({ data: expected });
});
