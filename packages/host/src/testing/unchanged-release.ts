import type { RunningRelease } from '../running-release';

const UNCHANGED = { onDisk: null, isNew: false };

/** A fake for tests: a running release whose binary on disk never changes. */
export const unchangedRelease: RunningRelease = {
  restarts: 'person',
  isReplaceable: false,
  executable: () => '',
  onDisk: () => UNCHANGED,
  refresh: async () => UNCHANGED,
};
