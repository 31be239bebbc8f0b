import { unreachableError } from '@quorate/client/exchange';
import { expect, it, vi } from 'vitest';
import type { Session } from '../session';
import { createDisconnectReporter } from './watch';

it('reports a lost connection, but not a switch to another replica', () => {
  const err = vi.fn();
  const report = createDisconnectReporter({ terminal: { err }, isJson: false } as unknown as Session);
  report(unreachableError('https://n1:8080', 'left'));
  report(unreachableError('https://n1:8080', 'reset'));
  expect(err.mock.calls.join('')).toBe(
    'Connection lost. Reconnecting. Cause: cannot reach https://n1:8080 (connection reset)\n',
  );
});
