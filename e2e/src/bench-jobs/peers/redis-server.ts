import { mkdirSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { childEnv } from '../../harness/paths';
import { createProcessGroup } from '../../harness/processes';
import { waitFor } from '../../harness/wait-for';
import { benchJobsDir, redisProgram } from '../paths';

/** A running Redis server. `target` holds the connection options for BullMQ. */
type Server = {
  readonly target: Readonly<Record<string, unknown>>;
  readonly pid: number;
  readonly close: () => Promise<void>;
};

const HOST = '127.0.50.30';
const PORT = 6390;

/** Starts a single Redis server for the job benchmark. Redis syncs each write to disk before it responds. */
export const startRedis = async (): Promise<Server> => {
  const group = createProcessGroup();
  const dir = benchJobsDir('data', 'redis');
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const flags = {
    bind: HOST,
    port: PORT,
    dir,
    save: '',
    appendonly: 'yes',
    appendfsync: 'always',
    'maxmemory-policy': 'noeviction',
    daemonize: 'no',
  };
  const command = [redisProgram(), ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, String(value)])];
  const { pid } = group.start({
    command,
    env: childEnv(),
    logFile: benchJobsDir('data', 'redis.log'),
    deathSignal: 'SIGKILL',
  });
  await waitFor(() => acceptsConnections(HOST, PORT), { timeoutMs: 10_000, description: 'Redis to listen' });
  return { target: { host: HOST, port: PORT }, pid, close: group.killAll };
};

const acceptsConnections = (host: string, port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, host, () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
