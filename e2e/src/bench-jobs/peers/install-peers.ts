/**
 * Installs the other job queues for `npm run bench:jobs`: two Debian packages and four npm packages. The test suite
 * never installs them.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { benchJobsDir } from '../paths';
import { findPostgresBin } from './postgres';

/** The pinned npm packages of the other queues. */
export const PEERS = { bullmq: '6.7.0', ioredis: '5.10.0', 'graphile-worker': '0.17.3', 'pg-boss': '10.4.2' } as const;

/** Whether the queues that use each database can run. */
export type InstalledPeers = { readonly redis: boolean; readonly postgres: boolean };

/** Installs missing packages and returns which databases are usable. Logs the queues that must be skipped. */
export const installPeers = (log: (text: string) => void): InstalledPeers => {
  const hasPackages = installPackages(log);
  installDebian([...(hasRedis() ? [] : ['redis-server']), ...(findPostgresBin() === null ? ['postgresql'] : [])], log);
  const installed = { redis: hasPackages && hasRedis(), postgres: hasPackages && findPostgresBin() !== null };
  if (!installed.redis) log('bench:jobs  skipped: BullMQ (needs redis-server and its npm packages)');
  if (!installed.postgres)
    log('bench:jobs  skipped: graphile-worker and pg-boss (need postgresql and their npm packages)');
  return installed;
};

const installPackages = (log: (text: string) => void): boolean => {
  const isInstalled = (): boolean =>
    Object.keys(PEERS).every((name) => existsSync(benchJobsDir('node_modules', name, 'package.json')));
  if (isInstalled()) return true;
  mkdirSync(benchJobsDir(), { recursive: true });
  writeFileSync(
    benchJobsDir('package.json'),
    JSON.stringify({ name: 'bench-jobs-peers', private: true, dependencies: PEERS }, null, 2),
  );
  log('bench:jobs  installing the npm packages of the other queues in .quorate/bench-jobs');
  return (
    succeeds(() =>
      execFileSync('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund', '--workspaces=false'], {
        cwd: benchJobsDir(),
        stdio: 'ignore',
      }),
    ) && isInstalled()
  );
};

const installDebian = (names: readonly string[], log: (text: string) => void): void => {
  if (names.length === 0 || process.getuid?.() !== 0) return;
  log(`bench:jobs  installing ${names.join(' and ')}`);
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', RUNLEVEL: '1' };
  succeeds(() =>
    execFileSync('apt-get', ['install', '-y', '--no-install-recommends', ...names], { stdio: 'ignore', env }),
  );
};

const hasRedis = (): boolean => succeeds(() => execFileSync('redis-server', ['--version'], { stdio: 'ignore' }));

const succeeds = (action: () => unknown): boolean => {
  try {
    action();
    return true;
  } catch {
    return false;
  }
};
