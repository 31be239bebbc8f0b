import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createProbe } from './probe';

const NEVER = new AbortController().signal;
const unreachable = (reason: string) => new AppError('DAEMON_UNREACHABLE', { message: reason, data: { reason } });

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The behavior of a fake member: its response time in milliseconds, or a refused connection. */
type Behavior = number | 'refused';
const FROZEN = Number.POSITIVE_INFINITY;

const createTestProbe = () => {
  const probe = createProbe({ monotonic: () => Date.now() }, { startsDown: false });
  let requests = 0;
  const send = (behavior: Behavior, timeoutMs: number) =>
    new Promise<void>((resolve, reject) => {
      requests += 1;
      if (behavior === 'refused') reject(unreachable('refused'));
      else if (behavior < timeoutMs) setTimeout(resolve, behavior);
      else setTimeout(() => reject(unreachable('timeout')), timeoutMs);
    });
  /** Polls once a second, and returns the verdict of each round. */
  const run = async (behavior: Behavior, seconds: number, isLikelyUp = false): Promise<string[]> => {
    const verdicts: string[] = [];
    for (let round = 0; round < seconds; round += 1) {
      const polled = probe.poll(
        { send: (timeoutMs) => send(behavior, timeoutMs), onResponse: () => undefined, onFailure: () => undefined },
        NEVER,
      );
      await vi.advanceTimersByTimeAsync(1_000);
      await polled;
      probe.evaluate({ elapsedMs: 1_000, localMs: 0, isLikelyUp });
      verdicts.push(probe.isDown() ? 'down' : probe.isSlow() ? 'slow' : 'ready');
    }
    return verdicts;
  };
  return { probe, run, requests: () => requests };
};

describe('createProbe', () => {
  it('reports a member that responds late as slow but never as down, and sends one request at a time', async () => {
    const { probe, run, requests } = createTestProbe();
    await run(5, 1);
    const verdicts = await run(3_500, 40);
    expect(new Set(verdicts.slice(3))).toEqual(new Set(['slow']));
    expect(requests()).toBe(11);
    expect(await run(5, 1)).toEqual(['ready']);
    expect(probe.wasRecentlySlow()).toBe(true);
    await run(5, 15);
    expect(probe.wasRecentlySlow()).toBe(false);
  });

  it('reports a member as down immediately if it refuses the connection, even if it was slow before', async () => {
    const { run } = createTestProbe();
    await run(3_500, 8);
    expect((await run('refused', 1))[0]).toBe('down');
  });

  it('reports a member as down after five seconds of silence, and as ready after its next response', async () => {
    const { run } = createTestProbe();
    await run(5, 1);
    expect(await run(FROZEN, 6)).toEqual(['ready', 'ready', 'slow', 'slow', 'slow', 'down']);
    expect(await run(5, 1)).toEqual(['ready']);
  });

  it('allows a longer silence after slow responses', async () => {
    const { run } = createTestProbe();
    await run(3_500, 4);
    expect(await run(11_500, 12)).not.toContain('down');
    expect((await run(FROZEN, 31)).at(-1)).toBe('down');
  });

  it("allows a longer but limited silence while Raft shows that the member's etcd is running", async () => {
    const { run } = createTestProbe();
    await run(5, 1);
    expect((await run(FROZEN, 31, true)).indexOf('down')).toBe(30);
  });
});
