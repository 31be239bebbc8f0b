import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { finalityOf, outcomeFrom, outcomeText } from './mutation';

const refused = (code: ErrorCode) => ({
  ok: false as const,
  error: new AppError(code, { message: 'no', hint: 'do this', data: { id: 'x' } }),
});

describe('the outcome of a mutation', () => {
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
  ] as const)('%s is %s for a repeat of its key', (code, finality) => {
    expect(finalityOf(refused(code))).toBe(finality);
  });

  it('comes back as it was stored', () => {
    expect(outcomeFrom(outcomeText({ ok: true, data: { a: [1, null] } }))).toEqual({
      ok: true,
      data: { a: [1, null] },
    });
    const again = outcomeFrom(outcomeText(refused('NOT_FOUND')));
    expect(again).toMatchObject({
      ok: false,
      error: { code: 'NOT_FOUND', message: 'no', hint: 'do this', data: { id: 'x' } },
    });
    expect(finalityOf(outcomeFrom(outcomeText({ ok: true, data: undefined })))).toBe('final');
  });
});
