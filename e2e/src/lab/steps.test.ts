import { afterEach, describe, expect, it, vi } from 'vitest';
import type { LogLine } from '../harness/log-lines';
import { StopWaitingError } from '../harness/wait-for';
import { createProgress } from './progress';
import { runStep } from './steps';

vi.mock('node:timers/promises', () => ({ setTimeout: async () => {} }));
afterEach(() => vi.restoreAllMocks());

const STEP = { subject: 'quorate-1', action: 'join the cluster', remedy: 'Read its log.' };

/** Runs a step whose attempts take a minute each. `attempt` gets the minute, and can add to the host's log. */
const run = (attempt: (minute: number, log: (msg: string) => void) => string, signal?: AbortSignal) => {
  const lines: LogLine[] = [];
  let minute = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => minute * 60_000);
  const progress = createProgress(() => {}, { color: false });
  const context = {
    cluster: { replicas: [{ name: 'quorate-1', log: () => lines }] },
    progress,
    ...(signal && { signal }),
  };
  return runStep(context, STEP, async () => {
    minute += 1;
    return attempt(minute, (msg) => lines.push({ msg } as LogLine));
  });
};

describe('a step of the lab', () => {
  it('waits as long as a host makes progress', async () => {
    const result = run((minute, log) => {
      if (minute === 60) return 'joined';
      if (minute % 4 === 0) log(`phase ${minute}`);
      throw new Error('not ready');
    });
    await expect(result).resolves.toBe('joined');
  });

  it('names the step, the cause and the remedy if a host only repeats itself', async () => {
    const result = run((_, log) => {
      log('no leader');
      throw new Error('not ready', { cause: new Error('no response') });
    });
    await expect(result).rejects.toThrow(
      'quorate-1: could not join the cluster, and no host has made progress for 5 minutes: not ready: no response\nRead its log.',
    );
  });

  it('does not wait for a process that keeps exiting', async () => {
    const result = run((minute, log) => {
      log(`start ${minute}`);
      throw new StopWaitingError(`exit ${minute}`);
    });
    await expect(result).rejects.toThrow('could not join the cluster: exit 4\nRead its log.');
  });

  it('makes no attempt after the lab was stopped', async () => {
    const stopping = new AbortController();
    const attempt = vi.fn(() => {
      stopping.abort(new Error('stopped'));
      throw new Error('not ready');
    });
    await expect(run(attempt, stopping.signal)).rejects.toThrow('stopped');
    expect(attempt).toHaveBeenCalledOnce();
  });
});
