/** Gives page and CLI tests real replicas on the simulator's models. This file runs in the test's process. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { buildServedSimulator } from '../../build.mjs';
import type { Credentials, FromSimulator, ServedOptions, Target, ToSimulator, Traffic } from './messages';

export type ServedCluster = Credentials & {
  /** The public listener of the first replica, `host-0`. It serves plain HTTP. */
  readonly url: string;
  /** The admin socket of the first replica. */
  readonly socketPath: string;
  /** Returns the errors that the replicas have logged, the violations of safety, and the calls without a model. */
  readonly faults: () => readonly string[];
  readonly close: () => Promise<void>;
};

/** Starts a new cluster that has only its administrator. Close the previous cluster first. */
export type ServeCluster = (options?: ServedOptions) => Promise<ServedCluster>;

/**
 * Starts the simulator as a child process, which exits with the calling process. Loading and warming up the simulator
 * costs more than a cluster does, so the tests of a worker should share one.
 *
 * @param dashboardDir - The exported dashboard, if the replicas should serve it.
 */
export const startSimulator = async (dashboardDir?: string): Promise<ServeCluster> => {
  const program = await buildServedSimulator();
  const env: Record<string, string> = { NODE_COMPILE_CACHE: join(dirname(program), 'compile-cache'), TZ: 'UTC' };
  const child = fork(program, {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    serialization: 'advanced',
    execArgv: [],
    env: env as NodeJS.ProcessEnv,
  });
  for (const handle of [child, child.channel, child.stdout as Socket]) handle?.unref();
  const send = (message: ToSimulator): void => void child.send(message);
  const sockets = new Map<number, Socket>();
  let connectionCount = 0;
  let timeline: string[] = [];
  let onStarted: (message: Exclude<FromSimulator, Traffic>) => void = () => undefined;
  createInterface({ input: child.stdout as Socket }).on('line', (line) => timeline.push(line));
  child.on('exit', (code, signal) => onStarted({ kind: 'failed', reason: `it has exited with ${signal ?? code}` }));
  child.on('message', (message: FromSimulator) => {
    if (message.kind !== 'traffic') return onStarted(message);
    const socket = sockets.get(message.id);
    if (message.data === 'close') socket?.destroySoon();
    else if (message.data === 'end') socket?.end();
    else socket?.write(message.data);
  });
  if (dashboardDir !== undefined) send({ kind: 'install', dashboard: await readFiles(dashboardDir) });

  const forward = async (address: ListenOptions, target: Target): Promise<Server> => {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const id = connectionCount++;
      const pass = (data: Traffic['data']): void => send({ kind: 'traffic', id, data });
      sockets.set(id, socket);
      send({ kind: 'connect', id, target });
      socket.on('data', pass).on('end', () => pass('end'));
      socket.on('error', () => undefined).on('close', () => sockets.delete(id) && pass('close'));
    });
    await once(server.listen(address), 'listening');
    return server;
  };

  return async (options = {}) => {
    const directory = await mkdtemp(join(tmpdir(), 'quorate-'));
    const socketPath = join(directory, 'admin.sock');
    const servers: Server[] = [];
    for (let replica = 0; replica < (options.replicas ?? 1); replica += 1)
      servers.push(await forward({ host: '127.0.0.1', port: 0 }, { replica, listener: 'public' }));
    const urls = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    servers.push(await forward({ path: socketPath }, { replica: 0, listener: 'admin' }));
    const close = async (): Promise<void> => {
      send({ kind: 'stop' });
      for (const server of servers) server.close();
      for (const socket of sockets.values()) socket.destroy();
      await rm(directory, { recursive: true });
    };
    timeline = [];
    const result = await new Promise<Exclude<FromSimulator, Traffic>>((resolve) => {
      onStarted = resolve;
      send({ kind: 'start', options, urls });
    });
    if (result.kind === 'failed') {
      await close();
      throw new Error(`The simulator has not started the cluster: ${result.reason}\n${timeline.join('\n')}`);
    }
    const faults = () => timeline.filter((line) => / (error|VIOLATION): /.test(line));
    return { ...result.credentials, url: urls[0] ?? '', socketPath, faults, close };
  };
};

const readFiles = async (directory: string): Promise<Map<string, Buffer>> => {
  const files = new Map<string, Buffer>();
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) files.set(relative(directory, path), await readFile(path));
  }
  return files;
};
