import { describe, expect, it, vi } from 'vitest';
import { RETRY, retryOnConflict } from './retry-on-conflict';

describe('retryOnConflict', () => {
  const { signal } = new AbortController();

  it('repeats the update until it has a result, which can be null', async () => {
    const update = vi.fn(async (attempt: number) => (attempt < 3 ? RETRY : null));
    expect(await retryOnConflict({ signal }, update)).toBeNull();
    expect(update.mock.calls).toEqual([[1], [2], [3]]);
  });

  it('fails after the last attempt', async () => {
    const update = vi.fn(async () => RETRY);
    await expect(retryOnConflict({ signal, maxAttempts: 4 }, update)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(update).toHaveBeenCalledTimes(4);
    const createError = () => new Error('the queue is busy');
    await expect(retryOnConflict({ signal, createError }, update)).rejects.toThrow('the queue is busy');
  });

  it('does not repeat an update that has failed, because its write may have been applied', async () => {
    const update = vi.fn(() => Promise.reject(new Error('no response')));
    await expect(retryOnConflict({ signal }, update)).rejects.toThrow('no response');
    expect(update).toHaveBeenCalledOnce();
  });

  it('stops after an abort, but returns the result of an update that was committed', async () => {
    const aborted = AbortSignal.abort(new Error('stopping'));
    await expect(retryOnConflict({ signal: aborted }, async () => RETRY)).rejects.toThrow('stopping');
    expect(await retryOnConflict({ signal: aborted }, async () => 'saved')).toBe('saved');
  });
});
