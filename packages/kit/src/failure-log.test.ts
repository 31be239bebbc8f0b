import { describe, expect, it, vi } from 'vitest';
import { warnAndContinue } from './failure-log';

describe('warnAndContinue', () => {
  it('logs the error with the fields, unless the signal has aborted', async () => {
    const logger = { warn: vi.fn() };
    const stopping = new AbortController();
    const err = new Error('disk full');
    const handler = warnAndContinue(logger, 'failed to clean up', { vm: 'web1', signal: stopping.signal });
    await Promise.reject(err).catch(handler);
    stopping.abort();
    await Promise.reject(err).catch(handler);
    expect(logger.warn.mock.calls).toEqual([[{ vm: 'web1', err }, 'failed to clean up']]);
  });
});
