import { errorTable } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { blamesEndpoint, decideRetry } from './retry';

const RETRYABLE_CODES = [
  'NOT_ACTIVE',
  'DAEMON_UNREACHABLE',
  'TIMEOUT',
  'STARTING',
  'STOPPING',
  'LEARNER_READ_ONLY',
  'CA_KEY_MISSING',
  'ETCD_UNAVAILABLE',
  'NO_LEADER',
];

describe('decideRetry', () => {
  it.each(RETRYABLE_CODES)('retries a query on another replica after %s', (code) => {
    expect(decideRetry({ kind: 'query', hasKey: false, code }).next).toBe('next-replica');
  });

  it.each(RETRYABLE_CODES)('retries a mutation with an idempotency key after %s', (code) => {
    expect(decideRetry({ kind: 'mutation', hasKey: true, code }).next).toBe('next-replica');
  });

  it.each(['DAEMON_UNREACHABLE', 'TIMEOUT', 'STOPPING', 'ETCD_UNAVAILABLE', 'NO_LEADER', 'NO_QUORUM'])(
    'never retries a mutation without a key after %s, because it may have been applied',
    (code) => expect(decideRetry({ kind: 'mutation', hasKey: false, code }).next).toBe('give-up'),
  );

  it.each(['STARTING', 'LEARNER_READ_ONLY', 'NOT_ACTIVE', 'CA_KEY_MISSING'])(
    'retries a mutation without a key after %s, because the replica did not process it',
    (code) => {
      expect(decideRetry({ kind: 'mutation', hasKey: false, code }).next).toBe('next-replica');
    },
  );

  it('looks for a replica with quorum after NO_QUORUM', () => {
    for (const kind of ['query', 'mutation', 'subscription'] as const)
      expect(decideRetry({ kind, hasKey: true, code: 'NO_QUORUM' })).toEqual({ next: 'probe-for-quorum' });
  });

  it('waits for an election, and does not blame the endpoint for it', () => {
    expect(decideRetry({ kind: 'query', hasKey: false, code: 'NO_LEADER' })).toEqual({
      next: 'next-replica',
      afterMs: 250,
    });
    expect(blamesEndpoint('NO_LEADER')).toBe(false);
    expect(blamesEndpoint('DAEMON_UNREACHABLE')).toBe(true);
  });

  it('gives up after any other code', () => {
    const finalCodes = Object.keys(errorTable).filter((code) => ![...RETRYABLE_CODES, 'NO_QUORUM'].includes(code));
    for (const code of [...finalCodes, 'A_CODE_OF_TOMORROW', 'toString']) {
      expect(decideRetry({ kind: 'query', hasKey: true, code }), code).toEqual({ next: 'give-up' });
      expect(decideRetry({ kind: 'mutation', hasKey: true, code }), code).toEqual({ next: 'give-up' });
    }
  });
});
