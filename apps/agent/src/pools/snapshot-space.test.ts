import { expect, it, vi } from 'vitest';
import { measureSnapshotBytes } from './snapshot-space';

it('does not read an L1 table that only a crafted image has', async () => {
  const head = Buffer.alloc(1_024);
  head.writeUInt32BE(3, 4); // Version
  head.writeUInt32BE(16, 20); // Cluster bits
  head.writeUInt32BE(4 * 2 ** 20, 36); // L1 entries
  head.writeUInt32BE(1, 60); // Snapshots
  const read = vi.fn(async () => Buffer.alloc(0));
  expect(await measureSnapshotBytes({ head, sizeBytes: 2 ** 20, read }, () => true)).toBeNull();
  expect(read).not.toHaveBeenCalled();
});
