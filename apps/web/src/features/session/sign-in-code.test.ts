import { describe, expect, it } from 'vitest';
import { toSignInCode } from './sign-in-code';

describe('toSignInCode', () => {
  it.each([
    ['123 456', '123456'],
    [' abcd-efgh ', 'abcd-efgh'],
  ])('normalizes %j to %j', (typed, code) => expect(toSignInCode(typed)).toBe(code));
});
