import { spawn } from 'node:child_process';
import path from 'node:path';
import { repoRoot } from '../harness/paths';
import type { Progress } from './progress';

/**
 * Has set-up finish what `npm start` left out. Growing is mostly waiting, and needs no dashboard: replicas find it when it is there. Rejects with what set-up
 * said when it fails; `signal` ends it with all that it started.
 */
export const buildDashboard = (progress: Progress, signal: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    const setUp = spawn(process.execPath, [path.join(repoRoot(), 'scripts/setup.mjs')], {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    const end = (): void => {
      if (setUp.pid !== undefined && setUp.exitCode === null) process.kill(-setUp.pid, 'SIGTERM');
    };
    signal.addEventListener('abort', end, { once: true });
    let isBuilding = false;
    let problems = '';
    setUp.stdout.setEncoding('utf8').on('data', (text: string) => {
      if (!text.includes('building')) return;
      isBuilding = true;
      progress.step('dashboard', 'building in the background');
    });
    setUp.stderr.setEncoding('utf8').on('data', (text: string) => {
      problems += text;
    });
    setUp.once('error', reject);
    setUp.once('close', (status) => {
      signal.removeEventListener('abort', end);
      if (status !== 0) return reject(new Error(`failed to build the dashboard\n${problems}`));
      if (isBuilding) progress.step('dashboard', 'built');
      resolve();
    });
  });
