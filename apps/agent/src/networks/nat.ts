/// <reference path="../small-programs.d.ts" />
/**
 * Supports NICs in NAT networks: checks forwarded ports, and keeps the node's virtual switch (`switch.ts`) running.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { compareNatural } from '@quorate/core/cluster/natural-order';
import type { Forward, VmSpec } from '@quorate/core/compute/vm';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { createMutex } from '@quorate/kit/mutex';
import { isProcessAlive } from '@quorate/kit/process-info';
import type { Launcher } from '@quorate/qemu/launcher';
import { z } from 'zod';
import type { AgentContext } from '../context';
import { connectNoFollow, SWITCH_FILES } from './switch';
import { program } from './switch-program.ts?program';

const SwitchStatusSchema = z.object({
  pid: z.number(),
  ports: z.array(z.object({ vm: z.string(), receivedBytes: z.number(), sentBytes: z.number() })),
});
type SwitchStatus = z.infer<typeof SwitchStatusSchema>;

const RESPONSE_TIMEOUT_MS = 5_000;
const START_TIMEOUT_MS = 20_000;

/** The first QEMU version whose network backends can listen on a socket. */
const MIN_NAT_QEMU_VERSION = '7.2.0';

/** Throws `NODE_UNSCHEDULABLE` if a NIC is in a NAT network and QEMU is too old for that. */
export const requireNatSupport = ({ nics }: Pick<VmSpec, 'nics'>, qemuVersion = MIN_NAT_QEMU_VERSION): void => {
  if (compareNatural(qemuVersion, MIN_NAT_QEMU_VERSION) >= 0 || nics.every(({ network }) => network.bridge !== null))
    return;
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `NAT networks require QEMU ${MIN_NAT_QEMU_VERSION} or newer, but this node has ${qemuVersion}; use a bridge network or another node`,
  });
};

/** The address on which forwarded ports listen, and the port ranges that may be forwarded. */
export type Forwarding = Pick<Config['node'], 'forward_address' | 'forward_ports'>;

/**
 * Checks that a host port is allowed and free. QEMU's own error for a port in use does not give the reason.
 *
 * @throws AppError `NODE_UNSCHEDULABLE` if the port cannot be forwarded.
 */
export const requireFreePort = async (
  { protocol, hostPort }: Forward,
  { forward_address: address, forward_ports: ports }: Forwarding,
): Promise<void> => {
  const ranges = ports.split(',').map((range) => range.split('-').map(Number));
  // Without this limit, a VM could take the port of a host service that is temporarily down, and receive that service's
  // requests.
  if (!ranges.some(([first = 0, last = first]) => hostPort >= first && hostPort <= last))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `this node does not allow forwarding port ${hostPort} (allowed ports: ${ports || 'none'})`,
      hint: 'Choose an allowed port, or change node.forward_ports on the affected node.',
    });
  const probe =
    protocol === 'tcp'
      ? createServer((socket) => socket.destroy()).listen(hostPort, address)
      : createSocket('udp4').bind(hostPort, address);
  try {
    await once(probe, 'listening');
  } catch (cause) {
    const reason =
      (cause as NodeJS.ErrnoException).code === 'EADDRINUSE'
        ? 'the port is in use by another process'
        : `cannot listen on ${address}`;
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot forward port ${hostPort}/${protocol} on this node: ${reason}`,
      hint: 'Choose another port.',
      cause,
    });
  } finally {
    await new Promise((closed) => probe.close(() => closed(null)));
  }
};

/** Creates the supervisor that starts, reloads and stops the switch process. `dir` is the switch's directory. */
export const createSwitchSupervisor = (
  { clock, logger, dir }: Pick<AgentContext, 'clock' | 'logger' | 'dir'>,
  launcher: Pick<Launcher, 'helper' | 'users'>,
) => {
  const withLock = createMutex();
  const programFile = join(dir, SWITCH_FILES.program);
  const logFile = join(dir, SWITCH_FILES.log);
  let isVersionChecked = false;

  /**
   * Sends a command to the switch: `look` reloads its configuration, and `end` stops it. Returns null if no switch is
   * running. Throws `TIMEOUT` if the switch does not respond.
   */
  const sendCommand = async (command: 'look' | 'end'): Promise<SwitchStatus | null> => {
    let hasTimedOut = false;
    try {
      const socket = connectNoFollow(join(dir, SWITCH_FILES.socket));
      socket.setTimeout(RESPONSE_TIMEOUT_MS, () => {
        hasTimedOut = true;
        socket.destroy();
      });
      socket.write(command);
      return SwitchStatusSchema.parse(JSON.parse(await text(socket)));
    } catch (cause) {
      if (hasTimedOut)
        throw new AppError('TIMEOUT', {
          message: `the virtual switch on this node is not responding; kill the process that runs ${programFile}`,
          cause,
        });
      return null;
    }
  };

  const stop = async (signal: AbortSignal): Promise<void> => {
    const running = await sendCommand('look');
    await sendCommand('end');
    for (let tries = 0; running !== null && tries < 100 && (await isProcessAlive(running.pid, null)); tries += 1)
      await clock.sleep(10, signal);
  };

  const ensureRunning = async (signal: AbortSignal): Promise<SwitchStatus> => {
    // Replace a switch that runs the code of another version.
    if (!isVersionChecked && (await readFileIfExists(programFile)) !== program) await stop(signal);
    isVersionChecked = true;
    const running = await sendCommand('look');
    if (running !== null) return running;
    await Promise.all([
      writeFile(programFile, program),
      rm(join(dir, SWITCH_FILES.socket), { force: true }),
      rm(logFile, { force: true }),
    ]);
    const args = [
      '--max-semi-space-size=2',
      programFile,
      ...(launcher.users === null ? [] : [String(launcher.users.forSwitch)]),
    ];
    await launcher.helper({
      name: 'quorate-switch',
      file: process.execPath,
      args,
      cwd: dir,
      logPath: logFile,
      changesUser: true,
    });
    for (
      const untilMs = clock.monotonic() + START_TIMEOUT_MS;
      clock.monotonic() < untilMs;
      await clock.sleep(20, signal)
    ) {
      const status = await sendCommand('look');
      if (status === null) continue;
      logger.info({ pid: status.pid }, 'started the virtual switch for NAT networks');
      return status;
    }
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the virtual switch on this node failed to start: ${(await readFileIfExists(logFile))?.slice(-500) ?? ''}`,
    });
  };

  return {
    /** Makes the switch reload the NICs and the filter, and starts the switch if it is not running. */
    ensureRunning: (signal: AbortSignal): Promise<SwitchStatus> => withLock(() => ensureRunning(signal), signal),
    /** Like `ensureRunning`, but does not start the switch. */
    reload: (signal: AbortSignal): Promise<unknown> => withLock(() => sendCommand('look'), signal),
    stop: (signal: AbortSignal): Promise<void> => withLock(() => stop(signal), signal),
  };
};
