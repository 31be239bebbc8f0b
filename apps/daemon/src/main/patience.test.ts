import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { createPatience } from './patience';

const failing = (codes: readonly ErrorCode[]) => {
  const left = [...codes];
  return vi.fn(async () => {
    const code = left.shift();
    if (code !== undefined) throw new AppError(code, { message: code });
    return 'done';
  });
};

describe('a start', () => {
  const stop = new AbortController();
  const report = vi.fn();
  const patience = createPatience({ signal: stop.signal, background: stop.signal, logger: silentLogger, report });
  afterEach(() => report.mockClear());
  afterAll(() => stop.abort());

  it.each(['TIMEOUT', 'NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE'] as const)(
    'waits for a cluster that says %s, and tells so once',
    async (code) => {
      const act = failing([code, code]);
      await expect(patience.until('its row', act)).resolves.toBe('done');
      expect(act).toHaveBeenCalledTimes(3);
      expect(report).toHaveBeenCalledExactlyOnceWith(`waiting for the cluster in order to its row: ${code}`);
    },
  );

  it('ends for what waiting cannot change', async () => {
    await expect(patience.untilOrLater('the CA', failing(['TIMEOUT', 'CA_DIVERGED']))).rejects.toMatchObject({
      code: 'CA_DIVERGED',
    });
  });

  it('goes on without what a full database refuses, and does it later', async () => {
    const act = failing(['TIMEOUT', 'NO_SPACE']);
    await expect(patience.untilOrLater('its row', act)).resolves.toBeNull();
    await vi.waitFor(() => expect(act).toHaveBeenCalledTimes(3));
  });
});
