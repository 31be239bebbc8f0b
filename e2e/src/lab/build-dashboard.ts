import { spawn } from 'node:child_process';
import path from 'node:path';
import { repoRoot } from '../harness/paths';
import type { Progress } from './progress';

/**
 * Runs the setup script in the background to build the dashboard, which `npm start` skips at first. Forming the cluster
 * does not need the dashboard, and replicas serve it as soon as it exists.
 * @param signal - Terminates the script and its child processes.
 * @throws Error with the script's error output, if the build fails.
 */
export const buildDashboard = (progress: Progress, signal: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    const setup = spawn(process.execPath, [path.join(repoRoot(), 'scripts/setup.mjs')], {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    const terminate = (): void => {
      if (setup.pid !== undefined && setup.exitCode === null) process.kill(-setup.pid, 'SIGTERM');
    };
    signal.addEventListener('abort', terminate, { once: true });
    let isBuilding = false;
    let stderr = '';
    setup.stdout.setEncoding('utf8').on('data', (text: string) => {
      if (!text.includes('building')) return;
      isBuilding = true;
      progress.step('dashboard', 'building in the background');
    });
    setup.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    setup.once('error', reject);
    setup.once('close', (status) => {
      signal.removeEventListener('abort', terminate);
      if (status !== 0) return reject(new Error(`failed to build the dashboard\n${stderr}`));
      if (isBuilding) progress.step('dashboard', 'built');
      resolve();
    });
  });
