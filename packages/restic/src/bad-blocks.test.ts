import { expect, it } from 'vitest';
import { readAroundBadBlocks } from './bad-blocks';

const BLOCK = 64 * 1_024;

/** Returns a file of ones whose second block fails with `code`. */
const createSource = (code: string) => ({
  read: async (target: Buffer, offset: number): Promise<number> => {
    if (offset < 2 * BLOCK && offset + target.length > BLOCK) throw Object.assign(new Error(code), { code });
    return target.fill(1).length;
  },
  requireFileSystem: async () => undefined,
});

it('returns zeros for a bad block, and the content of all other blocks', async () => {
  const target = Buffer.alloc(2 * BLOCK + 5, 9);
  expect(await readAroundBadBlocks(createSource('EIO'), target, 0)).toBe(target.length);
  expect(target.equals(Buffer.alloc(target.length, 1).fill(0, BLOCK, 2 * BLOCK))).toBe(true);
});

it('takes neither another error nor an outage for a bad block', async () => {
  const target = Buffer.alloc(2 * BLOCK);
  await expect(readAroundBadBlocks(createSource('ESTALE'), target, 0)).rejects.toThrow('ESTALE');
  const unreachable = { ...createSource('EIO'), requireFileSystem: () => Promise.reject(new Error('outage')) };
  await expect(readAroundBadBlocks(unreachable, target, 0)).rejects.toThrow('outage');
});
