/** What the others need: two Debian packages and four of npm, installed by this benchmark alone and never by the tests. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { benchJobsDir } from '../places';
import { postgresBin } from './postgres';

/** The newest that run on the Node that Quorate runs on. */
export const PEERS = { bullmq: '6.7.0', ioredis: '5.10.0', 'graphile-worker': '0.17.3', 'pg-boss': '10.4.2' } as const;

export type Present = { readonly redis: boolean; readonly postgres: boolean };

/** Says what is there in the end; what could not be installed is told and left out of the comparison. */
export const installPeers = (say: (text: string) => void): Present => {
  const hasPackages = installPackages(say);
  installDebian([...(hasRedis() ? [] : ['redis-server']), ...(postgresBin() === null ? ['postgresql'] : [])], say);
  const present = { redis: hasPackages && hasRedis(), postgres: hasPackages && postgresBin() !== null };
  if (!present.redis) say('bench:jobs  left out: BullMQ (needs redis-server and its npm packages)');
  if (!present.postgres)
    say('bench:jobs  left out: graphile-worker and pg-boss (need postgresql and their npm packages)');
  return present;
};

const installPackages = (say: (text: string) => void): boolean => {
  const isThere = (): boolean =>
    Object.keys(PEERS).every((name) => existsSync(benchJobsDir('node_modules', name, 'package.json')));
  if (isThere()) return true;
  mkdirSync(benchJobsDir(), { recursive: true });
  writeFileSync(
    benchJobsDir('package.json'),
    JSON.stringify({ name: 'bench-jobs-peers', private: true, dependencies: PEERS }, null, 2),
  );
  say('bench:jobs  installing the npm packages of the others below .quorate/bench-jobs');
  return (
    attempt(() =>
      execFileSync('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund', '--workspaces=false'], {
        cwd: benchJobsDir(),
        stdio: 'ignore',
      }),
    ) && isThere()
  );
};

const installDebian = (names: readonly string[], say: (text: string) => void): void => {
  if (names.length === 0 || process.getuid?.() !== 0) return;
  say(`bench:jobs  installing ${names.join(' and ')}`);
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', RUNLEVEL: '1' };
  attempt(() =>
    execFileSync('apt-get', ['install', '-y', '--no-install-recommends', ...names], { stdio: 'ignore', env }),
  );
};

const hasRedis = (): boolean => attempt(() => execFileSync('redis-server', ['--version'], { stdio: 'ignore' }));

const attempt = (act: () => unknown): boolean => {
  try {
    act();
    return true;
  } catch {
    return false;
  }
};
