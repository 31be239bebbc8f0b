import { MIB } from '@quorate/core/units';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { untilAborted } from '@quorate/kit/abort';
import { expect, it } from 'vitest';
import { planScratchBytes, type Scratch, withScratchLimit } from './scratch-limit';

const { signal } = new AbortController();

const scratch = (name: string, mib: number): Scratch => ({
  scratchPool: { name, type: 'dir', path: `/srv/${name}` },
  scratchBytes: mib * MIB,
});
/** Every pool except `large` has less free space than the guests' margin of 1,152 MiB. */
const readSpace = async ({ name }: PoolLocation) => ({
  freeBytes: (name === 'large' ? 10_000 : 1_100) * MIB,
  totalBytes: 65_536 * MIB,
});

it('fails a backup when a pool with its scratch files reaches the space that guests need', async () => {
  const files = [scratch('large', 2_000), scratch('small', 0), scratch('fast', 1)];
  const readDisk = async (limited: AbortSignal): Promise<void> => {
    await untilAborted(limited);
    throw new Error('the read was interrupted');
  };
  await expect(withScratchLimit({ readSpace, signal }, files, readDisk)).rejects.toMatchObject({
    code: 'POOL_FULL',
    message: expect.stringContaining('storage pool fast'),
  });
});

const plan = (freeMib: number, isPaused = false): number => {
  const space = { freeBytes: freeMib * MIB, totalBytes: 65_536 * MIB };
  return planScratchBytes(scratch('local', 0).scratchPool, space, { isPaused });
};

it('limits the scratch files to a quarter of the free space, and to the space that guests do not need', () => {
  expect([plan(10_000), plan(1_280)]).toEqual([2_500 * MIB, 128 * MIB]);
});

it('rejects the backup of a running guest in a nearly full pool, and names the required space', () => {
  expect(() => plan(1_000)).toThrow(/has 1000 MiB free, but the backup of a running VM requires 1\.25 GiB/);
});

it('backs up a paused guest in a nearly full pool without scratch space', async () => {
  expect(plan(1_000, true)).toBe(0);
  const used = await withScratchLimit({ readSpace, signal }, [scratch('small', 0)], async (limited) => limited);
  expect(used).toBe(signal);
});
