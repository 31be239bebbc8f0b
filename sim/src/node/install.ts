/**
 * Replaces the modules of Node.js through which code reaches time, randomness, disks, processes and the network.
 * Importing this file does that for the whole process, so it must be the first import of the simulator's program.
 */
import { setMaxListeners } from 'node:events';
import { writeSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { Host, Process } from '../kernel/host';
import { world } from '../kernel/world';
import { installChildProcesses } from './child-process';
import { installCrypto } from './crypto';
import { installDescriptorPassing } from './descriptors';
import { installFileSystem } from './fs';
import { installHttp2 } from './http2';
import { installSockets } from './net';
import { installSystem } from './system';
import { installTimers } from './timers';
import { installTls } from './tls';

const realWrite = writeSync;
const { cpuUsage } = process;

export const realClock = { now: Date.now, setTimeout };

/** Returns the CPU time that the simulator has really used. */
export const readCpuSeconds = (): number => {
  const { user, system } = cpuUsage();
  return (user + system) / 1e6;
};

/** Writes a line to the real standard output. */
export const printLine = (line: string): void => {
  for (let rest = Buffer.from(`${line}\n`); rest.length > 0;)
    try {
      rest = rest.subarray(realWrite(1, rest));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
    }
};

installTimers();
const workstation = new Host('workstation', '10.0.0.254');
workstation.powerOn();
world.root = new Process(workstation, { argv: ['scenario'] });
world.current = world.root;
installCrypto();
installFileSystem();
installChildProcesses();
installSockets();
installDescriptorPassing();
installTls();
installHttp2();
installSystem();
setMaxListeners(0);
syncBuiltinESMExports();
