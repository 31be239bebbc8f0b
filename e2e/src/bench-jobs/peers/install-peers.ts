/**
 * Installs the npm packages of BullMQ for `npm run bench:jobs`. `scripts/lib/redis.mjs` provides Redis. The test suite
 * never installs them.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { peerPackagesDir, redisProgram } from '../paths';
import { log } from '../report';

/** The pinned npm packages of BullMQ. */
export const PEERS = { bullmq: '6.7.0', ioredis: '5.10.0' } as const;

/** Installs BullMQ if it is missing, and returns whether it can run. Logs the reason if it cannot. */
export const prepareBullMq = (): boolean => {
  const isUsable =
    installPackages() && succeeds(() => execFileSync(redisProgram(), ['--version'], { stdio: 'ignore' }));
  if (!isUsable) log('bench:jobs  skipped: BullMQ (needs redis-server and its npm packages)');
  return isUsable;
};

const installPackages = (): boolean => {
  const isInstalled = (): boolean =>
    Object.keys(PEERS).every((name) => existsSync(peerPackagesDir('node_modules', name, 'package.json')));
  if (isInstalled()) return true;
  mkdirSync(peerPackagesDir(), { recursive: true });
  writeFileSync(
    peerPackagesDir('package.json'),
    JSON.stringify({ name: 'bench-jobs-peers', private: true, dependencies: PEERS }, null, 2),
  );
  log('bench:jobs  installing the npm packages of BullMQ in .quorate/tools/job-queues');
  const args = ['install', '--ignore-scripts', '--no-audit', '--no-fund', '--workspaces=false'];
  return succeeds(() => execFileSync('npm', args, { cwd: peerPackagesDir(), stdio: 'ignore' })) && isInstalled();
};

const succeeds = (action: () => unknown): boolean => {
  try {
    action();
    return true;
  } catch {
    return false;
  }
};
