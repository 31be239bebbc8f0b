import { AppError } from '@quorate/core/errors/app-error';
import { expect, it, vi } from 'vitest';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import type { StoredUser } from '../definitions/user';
import { type PasswordCheckDeps, verifyPassword } from './account';

const overloaded = () => Promise.reject(new AppError('RATE_LIMITED', { message: 'too many password checks' }));

it.each([
  { code: 'RATE_LIMITED', verify: overloaded, refunds: 1 },
  { code: 'SIGN_IN_REFUSED', verify: async () => false, refunds: 0 },
])('refunds $refunds attempts if a password check fails with $code', async ({ code, verify, refunds }) => {
  const attempt = { clear: vi.fn(async () => undefined), refund: vi.fn(async () => undefined) };
  const deps: PasswordCheckDeps = {
    hasher: { verify, hash: overloaded, isWeak: () => false },
    throttle: { countAttempt: async () => attempt },
    hasSessionFrom: () => true,
  };
  const stored = { user: { value: { userName: 'ada' } }, credentials: { value: { password: 'hash' } } } as StoredUser;
  const mutation = { actor: { from: '10.0.0.9' }, signal: new AbortController().signal } as ActorMutationContext;
  await expect(verifyPassword(deps, { stored, password: 'guess' }, mutation)).rejects.toMatchObject({ code });
  expect(attempt.refund).toHaveBeenCalledTimes(refunds);
  expect(attempt.clear).not.toHaveBeenCalled();
});
