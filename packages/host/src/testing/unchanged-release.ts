import type { RunningRelease } from '../running-release';

/** A fake for tests: a running release whose binary on disk never changes. */
export const unchangedRelease: RunningRelease = {
  restarts: 'supervisor',
  executable: '',
  readNewVersion: async () => null,
};
