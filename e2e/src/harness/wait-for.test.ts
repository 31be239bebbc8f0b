import { describe, expect, it } from 'vitest';
import { StopWaitingError, waitFor } from './wait-for';

describe('waitFor', () => {
  it('returns the first value that is not null, undefined or false', async () => {
    const values = [null, undefined, false, 0];
    expect(await waitFor(() => values.shift(), { timeoutMs: 1_000, everyMs: 1, what: 'a value' })).toBe(0);
  });

  it('reports what it waited for and the last error on a timeout', async () => {
    const waiting = waitFor(() => Promise.reject(new Error('nobody answers')), {
      timeoutMs: 5,
      everyMs: 1,
      what: 'an answer',
    });
    await expect(waiting).rejects.toMatchObject({
      message: 'timed out after 0.005 s waiting for an answer',
      cause: { message: 'nobody answers' },
    });
  });

  it('stops immediately when the check throws StopWaitingError', async () => {
    const waiting = waitFor(
      () => {
        throw new StopWaitingError('it is gone');
      },
      { timeoutMs: 60_000, what: 'something' },
    );
    await expect(waiting).rejects.toThrow('it is gone');
  });

  it('stops when its signal aborts', async () => {
    await expect(
      waitFor(() => false, { timeoutMs: 60_000, what: 'nothing', signal: AbortSignal.abort(new Error('enough')) }),
    ).rejects.toThrow('enough');
  });
});
