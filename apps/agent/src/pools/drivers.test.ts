import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { describe, expect, it } from 'vitest';
import type { PoolActivation, PoolFencing } from './driver';
import { combineActivation, combineFencing } from './drivers';

const spec = {} as VmSpec;
const run = { name: 'run', spec };

describe('the activation of several drivers', () => {
  it('calls only the drivers of the given volumes, and by default all drivers', async () => {
    const calls: string[] = [];
    const createActivation = (type: string): PoolActivation => ({
      activate: async () => void calls.push(type),
      requireNotFull: async () => undefined,
    });
    const { activate } = combineActivation({
      dir: { activation: createActivation('dir') },
      rbd: { activation: createActivation('rbd') },
    });
    await activate(spec, []);
    await activate(spec, [{ pool: { type: 'dir' } } as Volume]);
    expect(calls).toEqual(['dir']);
    await activate(spec);
    expect(calls).toEqual(['dir', 'dir', 'rbd']);
  });
});

describe('the fencing of several drivers', () => {
  const setUp = () => {
    const calls: string[] = [];
    const createFencing = (name: string): PoolFencing => ({
      fence: (_spec, confirm) => confirm().then(() => void calls.push(`fence ${name}`)),
      record: async (_run, _volumes, open) => {
        calls.push(`watch ${name}`);
        const result = await open();
        calls.push(`record ${name}`);
        return result;
      },
      requireNoOtherRun: async () => undefined,
      release: () => undefined,
    });
    const drivers = { a: { fencing: createFencing('a') }, b: { fencing: null }, c: { fencing: createFencing('c') } };
    return { calls, fencing: combineFencing(drivers) };
  };

  it('opens the volumes once, while every driver watches them', async () => {
    const { calls, fencing } = setUp();
    await expect(fencing.record(run, [], async () => calls.push('open'))).resolves.toBe(3);
    expect(calls).toEqual(['watch c', 'watch a', 'open', 'record a', 'record c']);
  });

  it("passes the check of the node's lease to every driver", async () => {
    const { calls, fencing } = setUp();
    await expect(fencing.fence(spec, () => Promise.reject(new Error('no claim')))).rejects.toThrow('no claim');
    await fencing.fence(spec, async () => undefined);
    expect(calls).toEqual(['fence a', 'fence c']);
  });
});
