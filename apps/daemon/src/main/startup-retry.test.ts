import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { createStartupRetry } from './startup-retry';

/** Returns a step that fails once with each of the error codes, and then succeeds. */
const createFailingStep = (codes: readonly ErrorCode[]) => {
  const remaining = [...codes];
  return vi.fn(async () => {
    const code = remaining.shift();
    if (code !== undefined) throw new AppError(code, { message: code });
    return 'done';
  });
};

describe('createStartupRetry', () => {
  const stop = new AbortController();
  const report = vi.fn();
  const startupRetry = createStartupRetry({
    signal: stop.signal,
    background: stop.signal,
    logger: silentLogger,
    report,
  });
  afterEach(() => report.mockClear());
  afterAll(() => stop.abort());

  it.each(['TIMEOUT', 'NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE'] as const)(
    'retries after %s, and reports the wait once',
    async (code) => {
      const step = createFailingStep([code, code]);
      await expect(startupRetry.retry('register this replica', step)).resolves.toBe('done');
      expect(step).toHaveBeenCalledTimes(3);
      expect(report).toHaveBeenCalledExactlyOnceWith(
        `waiting for the cluster in order to register this replica: ${code}`,
      );
    },
  );

  it('throws an error that is not transient', async () => {
    await expect(
      startupRetry.retryOrDefer('register the CA', createFailingStep(['TIMEOUT', 'CA_DIVERGED'])),
    ).rejects.toMatchObject({
      code: 'CA_DIVERGED',
    });
  });

  it('defers a step to the background if the database is full', async () => {
    const step = createFailingStep(['TIMEOUT', 'NO_SPACE']);
    await expect(startupRetry.retryOrDefer('register this replica', step)).resolves.toBeNull();
    await vi.waitFor(() => expect(step).toHaveBeenCalledTimes(3));
  });
});
