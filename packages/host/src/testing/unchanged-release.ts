import type { RunningRelease } from '../running-release';

const UNCHANGED = { onDisk: null, isNew: false };

/** A fake for tests: a running release whose binary on disk never changes. */
export const unchangedRelease: RunningRelease = {
  restarts: 'manual',
  isReplaceable: false,
  executable: () => '',
  onDisk: () => UNCHANGED,
  refresh: async () => UNCHANGED,
};
