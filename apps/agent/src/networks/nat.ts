/// <reference path="../small-programs.d.ts" />
/** Cards in nat networks: what QEMU is told of them, and keeping the node's switch running. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { blockOf, natAddressesOf, numberOf } from '@quorate/core/compute/network';
import type { Forward, VmNic, VmSpec } from '@quorate/core/compute/vm';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { isProcessAlive } from '@quorate/kit/process-info';
import type { Launcher } from '@quorate/qemu/launcher';
import { z } from 'zod';
import type { AgentHere } from '../here';
import { dial, type Plug, SWITCH_FILES } from './switch';
import { program } from './switch-program.ts?program';

const SaidSchema = z.object({
  pid: z.number(),
  ports: z.array(z.object({ vm: z.string(), receivedBytes: z.number(), sentBytes: z.number() })),
});
type Said = z.infer<typeof SaidSchema>;

const ANSWER_MS = 5_000;
const START_MS = 20_000;

type Place = { readonly index: number; readonly dir: string; readonly forwardAddress: string };

/** The arguments that make the netdev `net<index>`, and what the switch must know to serve it. */
export const planNat = (
  spec: VmSpec,
  { network, mac, address, forwards }: VmNic,
  { index, dir, forwardAddress }: Place,
): { args: string[]; plug: Plug } => {
  if (network.cidr === null || address === null)
    throw new AppError('INVALID_INPUT', { message: `VM ${spec.name} has no IP address in network ${network.name}` });
  const { gateway, dns } = natAddressesOf(network.cidr);
  const { base, top } = blockOf(network.cidr);
  const listening = (id: string) => `stream,id=${id},server=on,addr.type=unix,addr.path=${id}.sock`;
  const netdevs = [
    listening(`net${index}`),
    listening(`nat${index}`),
    // It serves this card alone, so the first address that it gives out is the only one.
    `user,id=user${index},ipv6=off,net=${network.cidr},host=${gateway},dns=${dns},dhcpstart=${address},hostname=${spec.name}${forwards
      .map(
        ({ protocol, hostPort, guestPort }) =>
          `,hostfwd=${protocol}:${forwardAddress}:${hostPort}-${address}:${guestPort}`,
      )
      .join('')}`,
    ...['nat', 'user'].map((end) => `hubport,id=hub-${end}${index},hubid=${index},netdev=${end}${index}`),
  ];
  const sockets = { guest: join(dir, `net${index}.sock`), translator: join(dir, `nat${index}.sock`) };
  return {
    args: netdevs.flatMap((netdev) => ['-netdev', netdev]),
    plug: {
      vm: spec.id,
      network: network.name,
      mac,
      address: numberOf(address),
      base,
      top,
      gateway: numberOf(gateway),
      dns: numberOf(dns),
      sockets,
    },
  };
};

/** Where forwarded ports listen, and which they may be. */
export type Forwarding = Pick<Config['node'], 'forward_address' | 'forward_ports'>;

/** Of one that is taken QEMU would only say that it could not. Throws NODE_UNSCHEDULABLE. */
export const requireFreePort = async (
  { protocol, hostPort }: Forward,
  { forward_address: address, forward_ports: ports }: Forwarding,
): Promise<void> => {
  const ranges = ports.split(',').map((range) => range.split('-').map(Number));
  // A machine would keep the port of a service that is down just then, and be asked in its place.
  if (!ranges.some(([first = 0, last = first]) => hostPort >= first && hostPort <= last))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `this node does not allow forwarding port ${hostPort} (allowed ports: ${ports || 'none'})`,
      hint: 'Choose an allowed port, or change node.forward_ports on the affected node.',
    });
  const trial =
    protocol === 'tcp'
      ? createServer((socket) => socket.destroy()).listen(hostPort, address)
      : createSocket('udp4').bind(hostPort, address);
  try {
    await once(trial, 'listening');
  } catch (cause) {
    const why =
      (cause as NodeJS.ErrnoException).code === 'EADDRINUSE'
        ? 'the port is in use by another process'
        : `cannot listen on ${address}`;
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot forward port ${hostPort}/${protocol} on this node: ${why}`,
      hint: 'Choose another port.',
      cause,
    });
  } finally {
    await new Promise((closed) => trial.close(() => closed(null)));
  }
};

/** `dir`: that of networks. */
export const createSwitchKeeper = (
  { clock, logger, dir }: Pick<AgentHere, 'clock' | 'logger' | 'dir'>,
  launcher: Pick<Launcher, 'helper' | 'users'>,
) => {
  const inTurn = createOneAtATime();
  const programFile = join(dir, SWITCH_FILES.program);
  const logFile = join(dir, SWITCH_FILES.log);
  let isOurs = false;

  /** Null: none runs. Throws TIMEOUT when one does, and is silent. */
  const say = async (wish: 'look' | 'end'): Promise<Said | null> => {
    let isSilent = false;
    try {
      const socket = dial(join(dir, SWITCH_FILES.socket));
      socket.setTimeout(ANSWER_MS, () => {
        isSilent = true;
        socket.destroy();
      });
      socket.write(wish);
      return SaidSchema.parse(JSON.parse(await text(socket)));
    } catch (cause) {
      if (isSilent)
        throw new AppError('TIMEOUT', {
          message: `the virtual switch on this node is not responding; kill the process that runs ${programFile}`,
          cause,
        });
      return null;
    }
  };

  const end = async (signal: AbortSignal): Promise<void> => {
    const running = await say('look');
    await say('end');
    for (let tries = 0; running !== null && tries < 100 && (await isProcessAlive(running.pid, null)); tries += 1)
      await clock.sleep(10, signal);
  };

  const look = async (signal: AbortSignal): Promise<Said> => {
    // That of another version makes way.
    if (!isOurs && (await readFileIfExists(programFile)) !== program) await end(signal);
    isOurs = true;
    const running = await say('look');
    if (running !== null) return running;
    await Promise.all([
      writeFile(programFile, program),
      rm(join(dir, SWITCH_FILES.socket), { force: true }),
      rm(logFile, { force: true }),
    ]);
    const args = [
      '--max-semi-space-size=2',
      programFile,
      ...(launcher.users === null ? [] : [String(launcher.users.ofSwitch)]),
    ];
    await launcher.helper({
      name: 'quorate-switch',
      file: process.execPath,
      args,
      cwd: dir,
      logPath: logFile,
      changesUser: true,
    });
    for (const untilMs = clock.monotonic() + START_MS; clock.monotonic() < untilMs; await clock.sleep(20, signal)) {
      const said = await say('look');
      if (said === null) continue;
      logger.info({ pid: said.pid }, 'started the virtual switch for NAT networks');
      return said;
    }
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the virtual switch on this node failed to start: ${(await readFileIfExists(logFile))?.slice(-500) ?? ''}`,
    });
  };

  return {
    /** Has it take up the cards as they are now; starts it where none runs. */
    look: (signal: AbortSignal): Promise<Said> => inTurn(() => look(signal), signal),
    /** The same, but starts none. */
    tell: (signal: AbortSignal): Promise<unknown> => inTurn(() => say('look'), signal),
    end: (signal: AbortSignal): Promise<void> => inTurn(() => end(signal), signal),
  };
};
