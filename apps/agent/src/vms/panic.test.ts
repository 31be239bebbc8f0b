import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import { startHaRetries } from './panic';
import * as power from './power';

it('keeps retrying the HA VMs that have halted, and leaves other VMs alone', async () => {
  vi.useFakeTimers();
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    vi.useRealTimers();
    vi.restoreAllMocks();
  });
  const resume = vi.spyOn(power, 'resume').mockRejectedValue(new Error('the disk still fails'));
  const reset = vi.spyOn(power, 'reset').mockResolvedValue();
  const clock = { ...systemClock, monotonic: () => Date.now() };
  const context = { clock, logger: silentLogger, signal: stop.signal } as VmContext;
  const createVm = (state: string, ha: boolean) => {
    const spec = { ha, onPanic: 'restart' };
    return {
      ...{ context, isIdle: true, record: { spec, state }, activeRun: { run: { spec } } },
      status: () => ({ state }),
      trySave: async () => undefined,
      withLock: (_fence: null, _signal: AbortSignal, work: () => Promise<void>) => work(),
    } as unknown as ManagedVm;
  };
  const failed = createVm('io-error', true);
  const vms = [failed, createVm('io-error', false), createVm('paused', true), createVm('panicked', true)];
  startHaRetries(context, { list: () => vms });
  await vi.advanceTimersByTimeAsync(18 * 60_000);
  expect(resume.mock.calls.length).toBeGreaterThan(10);
  expect(resume.mock.calls.every(([vm]) => vm === failed)).toBe(true);
  expect(reset).toHaveBeenCalledTimes(6);
});
