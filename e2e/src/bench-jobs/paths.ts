import path from 'node:path';
import { repoRoot } from '../harness/paths';

/** Returns a path in the job benchmark's directory for packages, bundles and data. Git ignores this directory. */
export const benchJobsDir = (...segments: string[]): string =>
  path.join(repoRoot(), '.quorate/bench-jobs', ...segments);
