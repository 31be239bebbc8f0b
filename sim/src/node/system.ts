/** Replaces what Node.js reports about the process, the host and its network, and the features without a model. */
import dgram from 'node:dgram';
import dns from 'node:dns/promises';
import { EventEmitter } from 'node:events';
import { isIP } from 'node:net';
import os from 'node:os';
import workerThreads from 'node:worker_threads';
import { getCurrentProcess, hosts } from '../kernel/host';
import { systemError } from '../kernel/system-error';
import { schedule, world } from '../kernel/world';
import { replace, replaceAll, unmodeled } from './unmodeled';

const describeAddress = (address: string, prefix: 8 | 24) => ({
  address,
  cidr: `${address}/${prefix}`,
  netmask: prefix === 8 ? '255.0.0.0' : '255.255.255.0',
  family: 'IPv4',
  mac: `02:00:00:00:00:${Number(address.split('.')[3]).toString(16).padStart(2, '0')}`,
  internal: prefix === 8,
});

const CPU = { model: 'Simulated CPU', speed: 3_000, times: { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 } };

const hostFunctions = {
  availableParallelism: () => getCurrentProcess().host.cpus,
  cpus: () => Array.from({ length: getCurrentProcess().host.cpus }, () => CPU),
  freemem: () => getCurrentProcess().host.memoryBytes / 2,
  hostname: () => getCurrentProcess().host.name,
  loadavg: () => [0, 0, 0],
  networkInterfaces: () => ({
    lo: [describeAddress('127.0.0.1', 8)],
    eth0: [describeAddress(getCurrentProcess().host.address, 24)],
    eth1: [describeAddress(getCurrentProcess().host.storageAddress, 24)],
  }),
  release: () => getCurrentProcess().host.kernelRelease,
  tmpdir: () => '/tmp',
  totalmem: () => getCurrentProcess().host.memoryBytes,
  uptime: () => getCurrentProcess().host.uptimeMs / 1_000,
  userInfo: () => ({ username: 'root', uid: 0, gid: 0, homedir: '/root', shell: '/bin/sh' }),
  version: () => '#1 SMP',
};

const kill = (pid: number, signal: NodeJS.Signals | 0 = 'SIGTERM'): true => {
  const target = world.current.exit === null ? getCurrentProcess().host.processes.get(Math.abs(pid)) : undefined;
  if (target === undefined) throw systemError('ESRCH', 'kill');
  if (signal !== 0) target.kill(signal);
  return true;
};

const MEMORY_USAGE = { rss: 2 ** 28, heapTotal: 2 ** 27, heapUsed: 2 ** 26, external: 0, arrayBuffers: 0 };

const processFunctions = {
  kill,
  cwd: () => getCurrentProcess().cwd,
  getuid: () => 0,
  getgid: () => 0,
  cpuUsage: () => ({ user: 0, system: 0 }),
  threadCpuUsage: () => ({ user: 0, system: 0 }),
  memoryUsage: Object.assign(() => MEMORY_USAGE, { rss: () => MEMORY_USAGE.rss }),
  arch: 'x64',
  platform: 'linux',
  execPath: '/usr/bin/node',
};

/** Returns the address of an IP address or a host name, or undefined if the name is unknown. */
export const resolveName = (name: string): string | undefined => {
  if (name === 'localhost') return '127.0.0.1';
  return isIP(name) === 0 ? [...hosts.values()].find((host) => host.name === name)?.address : name;
};

const lookup = async (name: string, { all = false } = {}) => {
  const address = resolveName(name);
  if (address === undefined) throw systemError('ENOTFOUND', 'getaddrinfo', name);
  return all ? [{ address, family: 4 }] : { address, family: 4 };
};

/** The simulated code uses UDP sockets only to look up its own source address. */
const createSocket = () => {
  let { address } = getCurrentProcess().host;
  const socket = new EventEmitter();
  const connect = (_port: number, target: string, onConnect?: () => void): void => {
    if (target.startsWith('127.')) address = '127.0.0.1';
    if (onConnect !== undefined) socket.once('connect', onConnect);
    schedule(0, () => socket.emit('connect'));
  };
  return Object.assign(socket, { connect, address: () => ({ address }), close: () => socket, unref: () => socket });
};

class Worker {
  constructor() {
    throw unmodeled('worker threads');
  }
}

export const installSystem = (): void => {
  replace(os, hostFunctions);
  replace(process, processFunctions);
  Object.defineProperty(process, 'pid', { get: () => world.current.pid });
  Object.defineProperty(process, 'env', { get: () => getCurrentProcess().env });
  replaceAll('dns/promises', dns, { lookup });
  replace(dgram, { createSocket });
  replace(workerThreads, { Worker });
};
