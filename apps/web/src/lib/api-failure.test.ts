import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { endsSession, isOutcomeUnknown, toApiFailure } from './api-failure';

const wrapError = (error: Error): unknown => new Error(error.message, { cause: error });
const createDaemonError = (
  message: string,
  code: 'NO_QUORUM' | 'SESSION_EXPIRED' | 'FORBIDDEN' | 'INTERNAL' = 'NO_QUORUM',
) => wrapError(new AppError(code, { message, hint: 'Start the replicas that are down.', data: { requestId: 'abc' } }));

describe('toApiFailure', () => {
  it("copies the code, message, hint and request ID from the daemon's error", () => {
    expect(toApiFailure(createDaemonError('the token was not stored'))).toEqual({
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
  ])('formats %j as a sentence', (detail, message) =>
    expect(toApiFailure(createDaemonError(detail)).message).toBe(message),
  );

  it('distinguishes an internal daemon error from a response that did not come from Quorate', () => {
    expect(toApiFailure(createDaemonError('something went wrong', 'INTERNAL')).code).toBe('INTERNAL');
    expect(
      toApiFailure(
        wrapError(new AppError('INTERNAL', { message: 'a page of a proxy', data: { reason: 'not-quorate' } })),
      ).code,
    ).toBe('UNKNOWN');
    expect(toApiFailure(new Error('no')).code).toBe('UNKNOWN');
  });

  it('identifies errors that end the session and errors with an unknown outcome', () => {
    expect(endsSession(toApiFailure(createDaemonError('x', 'SESSION_EXPIRED')))).toBe(true);
    expect(endsSession(toApiFailure(createDaemonError('x')))).toBe(false);
    expect(isOutcomeUnknown(toApiFailure(wrapError(new AppError('DAEMON_UNREACHABLE', { message: 'x' }))))).toBe(true);
    expect(isOutcomeUnknown(toApiFailure(createDaemonError('x', 'NO_QUORUM')))).toBe(true);
    expect(isOutcomeUnknown(toApiFailure(createDaemonError('x', 'FORBIDDEN')))).toBe(false);
  });
});
