import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it, vi } from 'vitest';
import { createAccessTokenManager } from './access-token';

const NOW = Date.parse('2026-01-02T03:04:05.000Z');
const createToken = (accessToken: string, lifetimeMs: number) => ({
  accessToken,
  accessTokenExpiresAt: new Date(NOW + lifetimeMs).toISOString(),
});

/** Creates a token manager whose sleeps are recorded, and finish only when the test wakes them. */
const setUp = (refresh: () => Promise<ReturnType<typeof createToken>>) => {
  const sleeps: { ms: number; wake: () => void }[] = [];
  const onRenewed = vi.fn();
  const onEnded = vi.fn();
  const sleep = (ms: number): Promise<void> => new Promise((wake) => void sleeps.push({ ms, wake }));
  const manager = createAccessTokenManager({ refresh, onRenewed, onEnded, ports: { now: () => NOW, sleep } });
  return { manager, sleeps, onRenewed, onEnded };
};

describe('createAccessTokenManager', () => {
  it('renews the token after 60% of its lifetime', async () => {
    const { manager, sleeps, onRenewed } = setUp(async () => createToken('second', 300_000));
    manager.set(createToken('first', 300_000));
    expect(sleeps[0]?.ms).toBe(180_000);
    sleeps[0]?.wake();
    await vi.waitFor(() => expect(manager.get()).toBe('second'));
    expect(onRenewed).toHaveBeenCalledOnce();
    expect(sleeps[1]?.ms).toBe(180_000);
  });

  it('clamps a lifetime that only clock skew can explain', () => {
    const { manager, sleeps } = setUp(async () => createToken('x', 0));
    manager.set(createToken('first', -3_600_000));
    manager.set(createToken('first', 86_400_000));
    expect(sleeps.map(({ ms }) => ms)).toEqual([18_000, 540_000]);
  });

  it('shares one renewal among concurrent callers', async () => {
    const refresh = vi.fn(async () => createToken('second', 300_000));
    const { manager } = setUp(refresh);
    manager.set(createToken('first', 300_000));
    expect(await Promise.all([manager.renew('first'), manager.renew('first'), manager.renew('first')])).toEqual([
      true,
      true,
      true,
    ]);
    expect(refresh).toHaveBeenCalledOnce();
    expect(await manager.renew('first')).toBe(true);
    expect(refresh).toHaveBeenCalledOnce();
  });

  it('retries the renewal while no replica responds', async () => {
    const refresh = vi
      .fn(async () => createToken('second', 300_000))
      .mockRejectedValueOnce(new AppError('DAEMON_UNREACHABLE', { message: 'x' }));
    const { manager, sleeps, onEnded } = setUp(refresh);
    manager.set(createToken('first', 300_000));
    sleeps[0]?.wake();
    await vi.waitFor(() => expect(sleeps[1]?.ms).toBe(2_000));
    expect(manager.get()).toBe('first');
    sleeps[1]?.wake();
    await vi.waitFor(() => expect(manager.get()).toBe('second'));
    expect(onEnded).not.toHaveBeenCalled();
  });

  it('discards the token and calls onEnded once when the session has ended', async () => {
    const { manager, onEnded } = setUp(() => Promise.reject(new AppError('SESSION_EXPIRED', { message: 'revoked' })));
    manager.set(createToken('first', 300_000));
    expect(await manager.renew('first')).toBe(false);
    expect(manager.get()).toBeNull();
    expect(onEnded).toHaveBeenCalledOnce();
    expect(await manager.renew('first')).toBe(false);
  });
});
