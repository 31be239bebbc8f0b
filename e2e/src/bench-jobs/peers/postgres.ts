/** Runs a temporary PostgreSQL server for the job benchmark, optionally with a synchronous standby. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, chownSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from '../../harness/paths';
import { createProcessGroup } from '../../harness/processes';
import { waitFor } from '../../harness/wait-for';
import { benchJobsDir } from '../paths';
import type { Server } from './redis-server';

const ROOT = '/usr/lib/postgresql';
const PRIMARY = '127.0.50.31';
const STANDBY = '127.0.50.32';
const PORT = 5490;

/** Returns the bin directory of the newest installed PostgreSQL, or null if none is installed. */
export const findPostgresBin = (): string | null => {
  try {
    const newest = readdirSync(ROOT)
      .filter((name) => /^\d+$/.test(name))
      .sort((a, b) => Number(b) - Number(a))[0];
    return newest === undefined ? null : path.join(ROOT, newest, 'bin');
  } catch {
    return null;
  }
};

/**
 * Starts PostgreSQL with a new database. `close` kills the servers and deletes their data.
 *
 * @throws Error if PostgreSQL is not installed.
 */
export const startPostgres = async ({ isReplicated }: { isReplicated: boolean }): Promise<Server> => {
  const bin = findPostgresBin();
  if (bin === null) throw new Error('PostgreSQL is not installed');
  const data = createDataDir('primary');
  const standby = createDataDir('standby');
  run(bin, 'initdb', [
    '--pgdata',
    data,
    '--auth',
    'trust',
    '--username',
    'bench',
    '--encoding',
    'UTF8',
    '--no-instructions',
  ]);
  appendFileSync(
    path.join(data, 'pg_hba.conf'),
    'host all all 127.0.0.0/8 trust\nhost replication all 127.0.0.0/8 trust\n',
  );
  appendFileSync(path.join(data, 'postgresql.conf'), SETTINGS);
  const group = createProcessGroup();
  const start = (host: string, dir: string): void => {
    const command = [
      'setpriv',
      ...asPostgres(),
      path.join(bin, 'postgres'),
      '-D',
      dir,
      '-c',
      `listen_addresses=${host}`,
      '-p',
      String(PORT),
    ];
    group.start({ command, env: childEnv(), logFile: benchJobsDir('data', 'postgres.log'), deathSignal: 'SIGKILL' });
  };
  const sql = (host: string, text: string): string =>
    execFileSync('psql', ['-h', host, '-p', String(PORT), '-U', 'bench', '-d', 'postgres', '-Atc', text], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim();
  const queryReturns = async (host: string, text: string, expected: string): Promise<boolean> => {
    try {
      return sql(host, text) === expected;
    } catch {
      return false;
    }
  };
  start(PRIMARY ?? '', data);
  try {
    await waitFor(() => queryReturns(PRIMARY ?? '', 'select 1', '1'), {
      timeoutMs: 30_000,
      description: 'PostgreSQL to respond',
    });
    if (isReplicated) {
      run(bin, 'pg_basebackup', [
        '-h',
        PRIMARY ?? '',
        '-p',
        String(PORT),
        '-U',
        'bench',
        '-D',
        standby,
        '-R',
        '-X',
        'stream',
        '-c',
        'fast',
      ]);
      start(STANDBY ?? '', standby);
      sql(PRIMARY ?? '', "alter system set synchronous_standby_names = '*'");
      sql(PRIMARY ?? '', 'select pg_reload_conf()');
      const isSync = () =>
        queryReturns(PRIMARY ?? '', "select count(*) from pg_stat_replication where sync_state = 'sync'", '1');
      await waitFor(isSync, { timeoutMs: 30_000, description: 'the standby to be synchronous' });
    }
  } catch (error) {
    await group.killAll();
    throw error;
  }
  return {
    target: { connectionString: `postgres://bench@${PRIMARY}:${PORT}/postgres` },
    close: async () => {
      await group.killAll();
      rmSync(path.dirname(data), { recursive: true, force: true });
    },
  };
};

/**
 * Commits are synced to disk before they are acknowledged, as with the other queues. The connection limit suffices for
 * both PostgreSQL queues.
 */
const SETTINGS = `
unix_socket_directories = ''
max_connections = 200
shared_buffers = 512MB
max_wal_size = 4GB
synchronous_commit = on
fsync = on
`;

const USER = 'postgres';
const lookUpId = (flag: '-u' | '-g'): number => Number(execFileSync('id', [flag, USER], { encoding: 'utf8' }));
/** PostgreSQL refuses to run as root, so root runs it as the `postgres` user. */
const isRoot = (): boolean => process.getuid?.() === 0;
const asPostgres = (): string[] =>
  isRoot() ? ['--reuid', String(lookUpId('-u')), '--regid', String(lookUpId('-g')), '--clear-groups'] : [];

/**
 * Creates an empty data directory outside the checkout, because the `postgres` user may not have access to the
 * checkout.
 */
const createDataDir = (name: string): string => {
  const dir = path.join('/var/tmp', `quorate-bench-jobs-${process.pid}`, name);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (isRoot()) for (const ownedDir of [path.dirname(dir), dir]) chownSync(ownedDir, lookUpId('-u'), lookUpId('-g'));
  return dir;
};

const run = (bin: string, program: string, args: readonly string[]): void => {
  execFileSync('setpriv', [...asPostgres(), path.join(bin, program), ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    cwd: '/var/tmp',
  });
};
