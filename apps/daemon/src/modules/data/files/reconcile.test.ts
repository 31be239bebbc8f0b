import { expect, it, vi } from 'vitest';
import type { LocalBlob } from './blob-store';
import { createFileReconciler } from './reconcile';

it.each([
  ['unsure', false, 1],
  ['unsure', true, 0],
  ['whole', false, 0],
] as const)('requests a pass for a blob that no pass has seen (%s, busy: %s)', async (state, isBusy, passes) => {
  const blob: LocalBlob = { state, bytes: 1, name: 'notes', isDue: state === 'unsure' };
  const blobs = { scan: async () => new Map([['a', blob]]), isBusy: () => isBusy, availableBytes: async () => 0 };
  const wake = vi.fn();
  const reconciler = createFileReconciler({ blobs, wake } as unknown as Parameters<typeof createFileReconciler>[0]);
  await reconciler.holdings(new AbortController().signal);
  expect(wake).toHaveBeenCalledTimes(passes);
});
