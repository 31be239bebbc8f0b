import { expect, it } from 'vitest';
import { toTransferProgress } from './transfer-progress';

it.each([
  [0, 0, 'copying'],
  [100, 0, 'copying: about 30 s left at 100 B/s'],
  [100, 40, 'copying: about 50 s left at 100 B/s'],
  [100, 100, 'copying: the guest writes faster than 100 B/s'],
])('describes a transfer of %d B/s while the guest writes %d B/s', (bytesPerSecond, dirtyBytesPerSecond, message) => {
  const state = { totalBytes: 4_000, remainingBytes: 3_000, bytesPerSecond, dirtyBytesPerSecond };
  expect(toTransferProgress('copying', state)).toEqual({ percent: 25, message });
});
