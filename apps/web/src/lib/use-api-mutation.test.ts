import { describe, expect, it } from 'vitest';
import type { ApiFailure } from './api-failure';
import { createIdempotencyKeyTracker } from './use-api-mutation';

const failure = (code: ApiFailure['code']): ApiFailure => ({ code, message: '', hint: '', requestId: '' });

describe('createIdempotencyKeyTracker', () => {
  it.each([
    'DAEMON_UNREACHABLE',
    'TIMEOUT',
    'NO_QUORUM',
    'NO_LEADER',
    'ETCD_UNAVAILABLE',
    'STOPPING',
    'INTERNAL',
  ] as const)('reuses the key after %s, because the first attempt may have been applied', (code) => {
    const tracker = createIdempotencyKeyTracker();
    const first = tracker.getKey({ name: 'a' });
    tracker.recordResult(failure(code));
    expect(tracker.getKey({ name: 'a' })).toBe(first);
  });

  it('creates a new key for different input, after a success and after a rejection', () => {
    const tracker = createIdempotencyKeyTracker();
    const keys = [tracker.getKey({ name: 'a' })];
    tracker.recordResult(failure('TIMEOUT'));
    keys.push(tracker.getKey({ name: 'b' }));
    tracker.recordResult(null);
    keys.push(tracker.getKey({ name: 'b' }));
    tracker.recordResult(failure('FORBIDDEN'));
    keys.push(tracker.getKey({ name: 'b' }));
    expect(new Set(keys).size).toBe(4);
  });
});
