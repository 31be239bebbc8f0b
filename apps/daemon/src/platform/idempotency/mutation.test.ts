import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { classifyOutcome, parseOutcome, serializeOutcome } from './mutation';

const failure = (code: ErrorCode) => ({
  ok: false as const,
  error: new AppError(code, { message: 'no', hint: 'do this', data: { id: 'x' } }),
});

describe('mutation outcomes', () => {
  it.each([
    ['NOT_FOUND', 'final'],
    ['MEMBER_NOT_FOUND', 'final'],
    ['FORBIDDEN', 'final'],
    ['USER_NAME_TAKEN', 'final'],
    ['CONFLICT', 'retry'],
    ['RATE_LIMITED', 'retry'],
    ['CANCELLED', 'retry'],
    ['NO_QUORUM', 'retry'],
    ['TIMEOUT', 'retry'],
    ['INTERNAL', 'retry'],
    ['INVALID_INPUT', 'nothing'],
  ] as const)('classifies %s as %s', (code, finality) => {
    expect(classifyOutcome(failure(code))).toBe(finality);
  });

  it('round-trips successes and errors through serialization', () => {
    expect(parseOutcome(serializeOutcome({ ok: true, data: { a: [1, null] } }))).toEqual({
      ok: true,
      data: { a: [1, null] },
    });
    const restored = parseOutcome(serializeOutcome(failure('NOT_FOUND')));
    expect(restored).toMatchObject({
      ok: false,
      error: { code: 'NOT_FOUND', message: 'no', hint: 'do this', data: { id: 'x' } },
    });
    expect(classifyOutcome(parseOutcome(serializeOutcome({ ok: true, data: undefined })))).toBe('final');
  });
});
