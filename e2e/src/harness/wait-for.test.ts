import { describe, expect, it } from 'vitest';
import { StopWaitingError, waitFor } from './wait-for';

describe('waitFor', () => {
  it('returns the first value that is not null, undefined or false', async () => {
    const values = [null, undefined, false, 0];
    expect(await waitFor(() => values.shift(), { timeoutMs: 1_000, everyMs: 1, description: 'a value' })).toBe(0);
  });

  it('reports what it waited for and the last error on a timeout', async () => {
    const waiting = waitFor(() => Promise.reject(new Error('connection refused')), {
      timeoutMs: 5,
      everyMs: 1,
      description: 'an answer',
    });
    await expect(waiting).rejects.toMatchObject({
      message: 'timed out after 0.005 s waiting for an answer',
      cause: { message: 'connection refused' },
    });
  });

  it('stops immediately when the check throws StopWaitingError', async () => {
    const waiting = waitFor(
      () => {
        throw new StopWaitingError('the process exited');
      },
      { timeoutMs: 60_000, description: 'something' },
    );
    await expect(waiting).rejects.toThrow('the process exited');
  });

  it('stops when its signal aborts', async () => {
    await expect(
      waitFor(() => false, {
        timeoutMs: 60_000,
        description: 'nothing',
        signal: AbortSignal.abort(new Error('enough')),
      }),
    ).rejects.toThrow('enough');
  });
});
