import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createProbe } from './probe';

const NEVER = new AbortController().signal;
const unreachable = (reason: string) => new AppError('DAEMON_UNREACHABLE', { message: reason, data: { reason } });

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A member that responds after so many milliseconds, or refuses the connection. */
type Behaviour = number | 'refused';
const FROZEN = Number.POSITIVE_INFINITY;

const openProbe = () => {
  const probe = createProbe({ monotonic: () => Date.now() }, { startsDown: false });
  let requests = 0;
  const send = (behaviour: Behaviour, timeoutMs: number) =>
    new Promise<void>((resolve, reject) => {
      requests += 1;
      if (behaviour === 'refused') reject(unreachable('refused'));
      else if (behaviour < timeoutMs) setTimeout(resolve, behaviour);
      else setTimeout(() => reject(unreachable('timeout')), timeoutMs);
    });
  /** Polls once a second, and returns the verdict of each round. */
  const run = async (behaviour: Behaviour, seconds: number, isLikelyUp = false): Promise<string[]> => {
    const verdicts: string[] = [];
    for (let round = 0; round < seconds; round += 1) {
      const polled = probe.poll(
        { send: (timeoutMs) => send(behaviour, timeoutMs), onResponse: () => undefined, onFailure: () => undefined },
        NEVER,
      );
      await vi.advanceTimersByTimeAsync(1_000);
      await polled;
      probe.judge({ elapsedMs: 1_000, localMs: 0, isLikelyUp });
      verdicts.push(probe.isDown() ? 'down' : probe.isSlow() ? 'slow' : 'ready');
    }
    return verdicts;
  };
  return { probe, run, requests: () => requests };
};

describe('the verdict on a member', () => {
  it('is slow, and never down, while it responds late; it gets one request at a time', async () => {
    const { probe, run, requests } = openProbe();
    await run(5, 1);
    const verdicts = await run(3_500, 40);
    expect(new Set(verdicts.slice(3))).toEqual(new Set(['slow']));
    expect(requests()).toBe(11);
    expect(await run(5, 1)).toEqual(['ready']);
    expect(probe.wasRecentlySlow()).toBe(true);
    await run(5, 15);
    expect(probe.wasRecentlySlow()).toBe(false);
  });

  it('is down at once when it refuses the connection, however slow it was', async () => {
    const { run } = openProbe();
    await run(3_500, 8);
    expect((await run('refused', 1))[0]).toBe('down');
  });

  it('is down after five seconds of silence, and ready again at its first response', async () => {
    const { run } = openProbe();
    await run(5, 1);
    expect(await run(FROZEN, 6)).toEqual(['ready', 'ready', 'slow', 'slow', 'slow', 'down']);
    expect(await run(5, 1)).toEqual(['ready']);
  });

  it('allows a longer silence after slow responses', async () => {
    const { run } = openProbe();
    await run(3_500, 4);
    expect(await run(11_500, 12)).not.toContain('down');
    expect((await run(FROZEN, 31)).at(-1)).toBe('down');
  });

  it('allows a longer silence, but not an endless one, while Raft shows that its etcd runs', async () => {
    const { run } = openProbe();
    await run(5, 1);
    expect((await run(FROZEN, 31, true)).indexOf('down')).toBe(30);
  });
});
