/** Gives page and CLI tests real replicas on the simulator's models. This file runs in the test's process. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, createServer, type ListenOptions, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { buildServedSimulator } from '../../build.mjs';
import { createCalls } from './calls';
import { type Clients, createClients } from './clients';
import type { Controls, Credentials, FromSimulator, ServedOptions, Target, ToSimulator, Traffic } from './messages';
import { createPatches, type Patches } from './patches';

export type ServedCluster = Credentials &
  Clients &
  Patches & {
    /** Faults, further hosts and the simulated clock. */
    readonly hosts: Controls;
    /** The public listeners of all hosts, by their number. */
    readonly urls: readonly string[];
    /** The public listener of the first replica, `host-0`. It serves plain HTTP. */
    readonly url: string;
    /** The admin socket of the first replica. */
    readonly socketPath: string;
    /**
     * Returns the violations of safety, the calls without a model, and the errors that the replicas have logged. After an
     * injected fault, only the internal errors of requests count.
     */
    readonly faults: () => readonly string[];
    readonly close: () => Promise<void>;
  };

/** Starts a new cluster that has only its administrator. Close the previous cluster first. */
export type ServeCluster = (options?: ServedOptions) => Promise<ServedCluster>;

const MAX_HOSTS = 7;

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
  const calls = createCalls(send);
  let patches = createPatches(calls.call);
  createInterface({ input: child.stdout as Socket }).on('line', (line) => timeline.push(line));
  child.on('exit', (code, signal) => calls.abort(`the simulator has exited with ${signal ?? code}`));
  child.on('message', (message: FromSimulator) => {
    if (message.kind !== 'traffic') return calls.receive(message, patches);
    const socket = sockets.get(message.id);
    if (message.data === 'close') socket?.destroySoon();
    else if (message.data === 'end') socket?.end();
    else socket?.write(message.data);
  });
  if (dashboardDir !== undefined) void calls.call('install', await readFiles(dashboardDir));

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
    for (let replica = 0; replica < MAX_HOSTS; replica += 1)
      servers.push(await forward({ host: '127.0.0.1', port: 0 }, { replica, listener: 'public' }));
    const urls = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    servers.push(await forward({ path: socketPath }, { replica: 0, listener: 'admin' }));
    const close = async (): Promise<void> => {
      await calls.call('stop');
      for (const server of servers) server.close();
      for (const socket of sockets.values()) socket.destroy();
      await rm(directory, { recursive: true });
    };
    timeline = [];
    patches = createPatches(calls.call);
    const credentials = await calls.call<Credentials>('start', options, urls).catch(async (error: Error) => {
      await close();
      throw new Error(`The simulator has not started the cluster: ${error.message}\n${timeline.join('\n')}`);
    });
    const [url = ''] = urls;
    const toControl =
      (_target: object, name: string) =>
      (...args: unknown[]) =>
        calls.call('control', name, args);
    return {
      ...credentials,
      ...createClients(url, credentials.apiToken),
      ...patches,
      hosts: new Proxy({}, { get: toControl }) as Controls,
      url,
      urls,
      socketPath,
      faults: () => findFaults(timeline),
      close,
    };
  };
};

const findFaults = (timeline: readonly string[]): string[] => {
  const firstFault = timeline.findIndex((line) => line.includes(' FAULT: '));
  const isAfterFault = (index: number): boolean => firstFault >= 0 && index > firstFault;
  return timeline.filter((line, index) =>
    (isAfterFault(index) ? / (error: request failed|VIOLATION:) / : / (error|VIOLATION): /).test(line),
  );
};

const readFiles = async (directory: string): Promise<Map<string, Buffer>> => {
  const files = new Map<string, Buffer>();
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) files.set(relative(directory, path), await readFile(path));
  }
  return files;
};
