import type { PoolLocation } from '@quorate/core/compute/vm';
import { untilAborted } from '@quorate/kit/abort';
import { expect, it } from 'vitest';
import { type Scratch, withScratchLimit } from './scratch-limit';

const MIB = 2 ** 20;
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

it('fails a backup when a pool with large scratch files reaches the space that guests need', async () => {
  const files = [scratch('large', 2_000), scratch('small', 300), scratch('fast', 200), scratch('fast', 200)];
  const readDisk = async (limited: AbortSignal): Promise<void> => {
    await untilAborted(limited);
    throw new Error('the read was interrupted');
  };
  await expect(withScratchLimit({ readSpace, signal }, files, readDisk)).rejects.toMatchObject({
    code: 'POOL_FULL',
    message: expect.stringContaining('storage pool fast'),
  });
});

it('lets a backup with small scratch files use a nearly full pool', async () => {
  const used = await withScratchLimit({ readSpace, signal }, [scratch('small', 300)], async (limited) => limited);
  expect(used).toBe(signal);
});
