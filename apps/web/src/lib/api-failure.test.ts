import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { endsSession, isOutcomeUnknown, readFailure } from './api-failure';

const thrown = (error: Error): unknown => new Error(error.message, { cause: error });
const refused = (message: string, code: 'NO_QUORUM' | 'SESSION_EXPIRED' | 'FORBIDDEN' | 'INTERNAL' = 'NO_QUORUM') =>
  thrown(new AppError(code, { message, hint: 'Start the replicas that are down.', data: { requestId: 'abc' } }));

describe('readFailure', () => {
  it('takes code, message, hint and request id from the daemon', () => {
    expect(readFailure(refused('the token was not stored'))).toEqual({
      code: 'NO_QUORUM',
      message: 'The token was not stored.',
      hint: 'Start the replicas that are down.',
      requestId: 'abc',
    });
  });

  it.each([
    ['etcd did not answer', 'etcd did not answer.'],
    ['r3 is down', 'r3 is down.'],
    ['what now?', 'What now?'],
  ])('makes a sentence of %j', (detail, message) => expect(readFailure(refused(detail)).message).toBe(message));

  it('tells a defect of the daemon from an answer that is none of its own', () => {
    expect(readFailure(refused('something went wrong', 'INTERNAL')).code).toBe('INTERNAL');
    expect(
      readFailure(thrown(new AppError('INTERNAL', { message: 'a page of a proxy', data: { reason: 'not-quorate' } })))
        .code,
    ).toBe('UNKNOWN');
    expect(readFailure(new Error('no')).code).toBe('UNKNOWN');
  });

  it('knows what ends the session, and when nobody knows whether a change was made', () => {
    expect(endsSession(readFailure(refused('x', 'SESSION_EXPIRED')))).toBe(true);
    expect(endsSession(readFailure(refused('x')))).toBe(false);
    expect(isOutcomeUnknown(readFailure(thrown(new AppError('DAEMON_UNREACHABLE', { message: 'x' }))))).toBe(true);
    expect(isOutcomeUnknown(readFailure(refused('x', 'NO_QUORUM')))).toBe(true);
    expect(isOutcomeUnknown(readFailure(refused('x', 'FORBIDDEN')))).toBe(false);
  });
});
