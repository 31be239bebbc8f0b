import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { startAccelerator } from './accelerator';
import { linkInMemory } from './testing/link-in-memory';

const installed = { system: 'qemu', img: 'qemu-img', version: '10.0.0', accel: 'tcg' } as const;

/** Returns a host whose KVM has the given problems, which the test can change. */
const createHost = (problems: { device?: string; boot?: string }, hasHardware = true) => {
  const { context, close } = linkInMemory();
  onTestFinished(close);
  const probes = {
    findKvmDeviceProblem: vi.fn(async () => problems.device ?? null),
    findKvmBootProblem: vi.fn(async () => problems.boot ?? null),
    hasHardwareVirtualization: async () => hasHardware,
  };
  const start = (setting: 'auto' | 'kvm' | 'tcg') =>
    startAccelerator({ ...context, clock: createAcceleratedClock(500) }, { installed, setting }, probes);
  return { problems, probes, start, isVerified: () => existsSync(join(context.dir, 'kvm-verified')) };
};

describe('the accelerator of a node', () => {
  it.each(['device', 'boot'] as const)('changes to KVM when a %s problem has been resolved', async (kind) => {
    const host = createHost({ [kind]: 'not yet' });
    const { qemu, getFailure } = await host.start('auto');
    expect([qemu?.accel, getFailure()]).toEqual(['tcg', 'not yet']);
    delete host.problems[kind];
    await expect.poll(host.isVerified).toBe(true);
    expect([qemu?.accel, getFailure()]).toEqual(['kvm', null]);
  });

  it('does not repeat a failed boot test on a CPU without hardware virtualization', async () => {
    const { probes, start } = createHost({ boot: 'too slow' }, false);
    const { getFailure } = await start('auto');
    await expect.poll(() => probes.findKvmDeviceProblem.mock.calls.length).toBeGreaterThan(5);
    expect(probes.findKvmBootProblem).toHaveBeenCalledOnce();
    expect(getFailure()).toBe('too slow');
  });

  it('returns from KVM to emulation only if emulation is configured', async () => {
    const host = createHost({});
    await host.start('auto');
    await expect.poll(host.isVerified).toBe(true);
    host.problems.device = 'missing';
    for (const setting of ['auto', 'kvm'] as const) {
      const { qemu, getFailure } = await host.start(setting);
      await expect.poll(getFailure).toBe('missing');
      expect(qemu?.accel).toBe('kvm');
    }
    const { qemu, getFailure } = await host.start('tcg');
    expect([qemu?.accel, getFailure()]).toEqual(['tcg', null]);
  });
});
