import { AppError } from '@quorate/core/errors/app-error';
import { expect, it, vi } from 'vitest';
import { createQueryClient } from './query-client';

it.each([
  ['left', 'data'],
  ['refused', 'error'],
])('after a request that ended with the reason "%s", a query has %s', async (reason, outcome) => {
  const error = new AppError('DAEMON_UNREACHABLE', { message: 'no response', data: { reason } });
  const queryFn = vi.fn().mockRejectedValueOnce(error).mockResolvedValue('data');
  const result = createQueryClient({ onFailure: () => undefined }).fetchQuery({ queryKey: [], queryFn, retryDelay: 0 });
  expect(await result.catch(() => 'error')).toBe(outcome);
});
