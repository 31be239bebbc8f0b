import { errorTable } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { blamesEndpoint, decideRetry } from './retry';

const PASSING = [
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

describe('what is tried again', () => {
  it.each(PASSING)('repeats a query elsewhere after %s', (code) => {
    expect(decideRetry({ kind: 'query', hasKey: false, code }).next).toBe('elsewhere');
  });

  it.each(PASSING)('repeats a change that has a key after %s', (code) => {
    expect(decideRetry({ kind: 'mutation', hasKey: true, code }).next).toBe('elsewhere');
  });

  it.each(['DAEMON_UNREACHABLE', 'TIMEOUT', 'STOPPING', 'ETCD_UNAVAILABLE', 'NO_LEADER', 'NO_QUORUM'])(
    'never repeats a change without a key after %s, which may come after it was made',
    (code) => expect(decideRetry({ kind: 'mutation', hasKey: false, code }).next).toBe('give-up'),
  );

  it.each(['STARTING', 'LEARNER_READ_ONLY', 'NOT_ACTIVE', 'CA_KEY_MISSING'])(
    'repeats a change without a key after %s, which is said before it is looked at',
    (code) => {
      expect(decideRetry({ kind: 'mutation', hasKey: false, code }).next).toBe('elsewhere');
    },
  );

  it('looks once for a replica with quorum instead of hiding that there is none', () => {
    for (const kind of ['query', 'mutation', 'subscription'] as const)
      expect(decideRetry({ kind, hasKey: true, code: 'NO_QUORUM' })).toEqual({ next: 'look-for-quorum' });
  });

  it('waits for an election, and blames nobody for it', () => {
    expect(decideRetry({ kind: 'query', hasKey: false, code: 'NO_LEADER' })).toEqual({
      next: 'elsewhere',
      afterMs: 250,
    });
    expect(blamesEndpoint('NO_LEADER')).toBe(false);
    expect(blamesEndpoint('DAEMON_UNREACHABLE')).toBe(true);
  });

  it('takes every other code for an answer', () => {
    const answers = Object.keys(errorTable).filter((code) => ![...PASSING, 'NO_QUORUM'].includes(code));
    for (const code of [...answers, 'A_CODE_OF_TOMORROW', 'toString']) {
      expect(decideRetry({ kind: 'query', hasKey: true, code }), code).toEqual({ next: 'give-up' });
      expect(decideRetry({ kind: 'mutation', hasKey: true, code }), code).toEqual({ next: 'give-up' });
    }
  });
});
