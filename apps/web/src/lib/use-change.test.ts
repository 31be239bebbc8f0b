import { describe, expect, it } from 'vitest';
import type { ApiFailure } from './api-failure';
import { createChangeKey } from './use-change';

const failure = (code: ApiFailure['code']): ApiFailure => ({ code, message: '', hint: '', requestId: '' });

describe('the key of a change', () => {
  it.each([
    'DAEMON_UNREACHABLE',
    'TIMEOUT',
    'NO_QUORUM',
    'NO_LEADER',
    'ETCD_UNAVAILABLE',
    'STOPPING',
    'INTERNAL',
  ] as const)('stays for a second click after %s, since the first may have been done', (code) => {
    const key = createChangeKey();
    const first = key.of({ name: 'a' });
    key.ended(failure(code));
    expect(key.of({ name: 'a' })).toBe(first);
  });

  it('is another one for other input, after an answer, and after a refusal', () => {
    const key = createChangeKey();
    const keys = [key.of({ name: 'a' })];
    key.ended(failure('TIMEOUT'));
    keys.push(key.of({ name: 'b' }));
    key.ended(null);
    keys.push(key.of({ name: 'b' }));
    key.ended(failure('FORBIDDEN'));
    keys.push(key.of({ name: 'b' }));
    expect(new Set(keys).size).toBe(4);
  });
});
