import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it, vi } from 'vitest';
import { createAccessTokenKeeper } from './access-token';

const NOW = Date.parse('2026-01-02T03:04:05.000Z');
const tokenOf = (accessToken: string, lifeMs: number) => ({
  accessToken,
  accessTokenExpiresAt: new Date(NOW + lifeMs).toISOString(),
});

/** A keeper whose sleeps are recorded and end when the test says so. */
const keep = (refresh: () => Promise<ReturnType<typeof tokenOf>>) => {
  const sleeps: { ms: number; wake: () => void }[] = [];
  const onRenewed = vi.fn();
  const onEnded = vi.fn();
  const sleep = (ms: number): Promise<void> => new Promise((wake) => void sleeps.push({ ms, wake }));
  const keeper = createAccessTokenKeeper({ refresh, onRenewed, onEnded, ports: { now: () => NOW, sleep } });
  return { keeper, sleeps, onRenewed, onEnded };
};

describe('the access token', () => {
  it('is renewed at 60 % of its life', async () => {
    const { keeper, sleeps, onRenewed } = keep(async () => tokenOf('second', 300_000));
    keeper.set(tokenOf('first', 300_000));
    expect(sleeps[0]?.ms).toBe(180_000);
    sleeps[0]?.wake();
    await vi.waitFor(() => expect(keeper.get()).toBe('second'));
    expect(onRenewed).toHaveBeenCalledOnce();
    expect(sleeps[1]?.ms).toBe(180_000);
  });

  it('does not believe a life that only a wrong clock explains', () => {
    const { keeper, sleeps } = keep(async () => tokenOf('x', 0));
    keeper.set(tokenOf('first', -3_600_000));
    keeper.set(tokenOf('first', 86_400_000));
    expect(sleeps.map(({ ms }) => ms)).toEqual([18_000, 540_000]);
  });

  it('is renewed once, however many ask', async () => {
    const refresh = vi.fn(async () => tokenOf('second', 300_000));
    const { keeper } = keep(refresh);
    keeper.set(tokenOf('first', 300_000));
    expect(await Promise.all([keeper.renew('first'), keeper.renew('first'), keeper.renew('first')])).toEqual([
      true,
      true,
      true,
    ]);
    expect(refresh).toHaveBeenCalledOnce();
    expect(await keeper.renew('first')).toBe(true);
    expect(refresh).toHaveBeenCalledOnce();
  });

  it('is tried for again while nobody answers', async () => {
    const refresh = vi
      .fn(async () => tokenOf('second', 300_000))
      .mockRejectedValueOnce(new AppError('DAEMON_UNREACHABLE', { message: 'x' }));
    const { keeper, sleeps, onEnded } = keep(refresh);
    keeper.set(tokenOf('first', 300_000));
    sleeps[0]?.wake();
    await vi.waitFor(() => expect(sleeps[1]?.ms).toBe(2_000));
    expect(keeper.get()).toBe('first');
    sleeps[1]?.wake();
    await vi.waitFor(() => expect(keeper.get()).toBe('second'));
    expect(onEnded).not.toHaveBeenCalled();
  });

  it('is forgotten when the session has ended, and that is told once', async () => {
    const { keeper, onEnded } = keep(() => Promise.reject(new AppError('SESSION_EXPIRED', { message: 'revoked' })));
    keeper.set(tokenOf('first', 300_000));
    expect(await keeper.renew('first')).toBe(false);
    expect(keeper.get()).toBeNull();
    expect(onEnded).toHaveBeenCalledOnce();
    expect(await keeper.renew('first')).toBe(false);
  });
});
