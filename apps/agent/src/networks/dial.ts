/** Opens TCP connections from this node to its guests, for the tunnels of `quorate ssh` and `quorate vm port-forward`. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, isIPv4, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { describeIsolationRemedy } from '@quorate/core/networks/isolation';
import { advice, step } from '@quorate/core/steps/advice';
import { MAX_GUEST_ADDRESSES_PER_NIC } from '@quorate/core/vms/guest-addresses';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import type { RunningVm } from './hot-plug';
import type { NicFiles } from './nic-files';
import { hasUserStack, listSlottedNics, type SlottedNic } from './nic-plan';
import type { ServiceSync } from './service-sync';
import type { RunNetworkTool } from './taps';
import { createUserForwards } from './user-forwards';

type DialDeps = {
  readonly clock: Clock;
  readonly runTool: RunNetworkTool;
  readonly listRunningVms: () => readonly RunningVm[];
  readonly nicFiles: NicFiles;
  readonly sync: ServiceSync;
};
type Target = { readonly vm: RunningVm; readonly nic: SlottedNic; readonly port: number; readonly signal: AbortSignal };

const LOOPBACK = '127.0.0.1';
const CONNECT_TIMEOUT_MS = 10_000;
/** A datagram to the discard port makes the kernel resolve the destination's MAC address. */
const DISCARD_PORT = 9;
const ARP_WAIT_MS = 300;
const NeighborsSchema = z.array(z.object({ dst: z.string(), dev: z.string(), lladdr: z.string().optional() }));
const RoutesSchema = z.array(
  z.object({ type: z.string().optional(), dev: z.string(), gateway: z.string().optional() }),
);

/**
 * Returns a function that connects to a TCP port of a guest, through its first overlay NIC or else through a NIC on a
 * bridge. The caller must close the stream.
 *
 * The function throws `VM_STATE` if the VM is not running here or has no NIC, and `VM_UNREACHABLE` if the connection
 * fails. With user networking, a port on which the guest does not listen closes the stream instead.
 */
export const createGuestDialer =
  (deps: DialDeps) =>
  async ({ vmId, port }: { readonly vmId: string; readonly port: number }, signal: AbortSignal): Promise<Duplex> => {
    const vm = deps.listRunningVms().find(({ spec }) => spec.id === vmId);
    if (vm === undefined) throw new AppError('VM_STATE', { message: 'the VM is not running on this host' });
    const { name } = vm.spec;
    const nics = listSlottedNics(vm.spec).filter(({ isDetaching }) => !isDetaching);
    const nic =
      nics.find(({ network }) => network.type === 'overlay') ?? nics.find(({ address }) => address) ?? nics[0];
    if (nic === undefined) throw new AppError('VM_STATE', { message: `VM ${name} has no NIC` });
    if (vm.spec.isolated && nic.network.type === 'bridge')
      throw new AppError('VM_UNREACHABLE', {
        message: `cannot connect to VM ${name}, because it is isolated and has only NICs in bridge networks`,
        hint: advice`Use its console, or add a NIC in an overlay network. ${describeIsolationRemedy(name)}`,
      });
    const target = { vm, nic, port, signal };
    try {
      if (hasUserStack(nic, vm.networkBackend)) return await dialUserStack(target);
      return await (nic.network.type === 'overlay' ? dialOverlay(deps, target) : dialBridge(deps, target));
    } catch (cause) {
      signal.throwIfAborted();
      if (isAppError(cause, 'DAEMON_UNREACHABLE'))
        throw new AppError('VM_UNREACHABLE', { message: `cannot connect to VM ${name}`, hint: cause.hint, cause });
      throw new AppError('VM_UNREACHABLE', {
        message: `cannot connect to port ${port} of VM ${name}`,
        hint: advice`Check that the guest has booted and listens on the port. To check its security groups, run ${step('check-connection', null, `@proxy ${name}:${port}`)}.`,
        cause,
      });
    }
  };

const connectTcp = async (host: string, port: number, signal: AbortSignal): Promise<Socket> => {
  const socket = connect({ host, port, allowHalfOpen: true, noDelay: true }).on('error', () => undefined);
  try {
    await once(socket, 'connect', { signal: withTimeout(signal, CONNECT_TIMEOUT_MS) });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
};

const dialOverlay = ({ nicFiles, sync }: DialDeps, { vm, nic, port, signal }: Target): Promise<Duplex> => {
  const { network, address } =
    nicFiles.get(vm.spec.id).ports.find((entry) => entry.mac === nic.mac && entry.network !== null) ?? {};
  const vni = sync.state.getOverlay(network ?? '')?.vni;
  if (!vni || !address) throw new Error('the NIC is not connected yet');
  return sync.call('dial', { vni, address, port }, signal);
};

/** Connects through a port forward on the loopback interface, which exists only for this connection. */
const dialUserStack = async ({ vm, nic, port, signal }: Target): Promise<Socket> => {
  const probe = createServer().listen(0, LOOPBACK);
  await once(probe, 'listening');
  const forward = { protocol: 'tcp', hostPort: (probe.address() as AddressInfo).port, guestPort: port } as const;
  await once(probe.close(), 'close');
  const forwards = createUserForwards(vm.qmp, nic, LOOPBACK);
  await forwards.add(forward);
  try {
    return await connectTcp(LOOPBACK, forward.hostPort, signal);
  } finally {
    // QEMU accepts the connection in its main loop, which has run once when QEMU has answered a command.
    await vm.qmp.run('query-status');
    await forwards.remove(forward);
  }
};

/**
 * Connects to the address that Quorate assigned, or else to an address that the host resolves to the NIC's MAC address.
 * An address from the guest agent is only a hint, because a guest could otherwise direct the tunnel to any host.
 */
const dialBridge = async ({ clock, runTool }: DialDeps, { vm, nic, port, signal }: Target): Promise<Socket> => {
  const query = async (...args: string[]) => JSON.parse(await runTool('ip', ['-json', '-4', ...args], { signal }));
  const getRoute = async (address: string) =>
    RoutesSchema.parse(await query('route', 'get', address).catch(() => []))[0];
  if (nic.address !== null) {
    if ((await getRoute(nic.address))?.type === 'local') throw new Error(`${nic.address} is an address of the host`);
    return connectTcp(nic.address, port, signal);
  }
  const reported = vm.guestAgent?.nics.find(({ mac }) => mac === nic.mac)?.addresses.filter((ip) => isIPv4(ip)) ?? [];
  const findAddress = async (): Promise<string | undefined> => {
    const neighbors = NeighborsSchema.parse(await query('neighbor', 'show')).filter(
      ({ dst, lladdr }) => lladdr === nic.mac && (reported.length === 0 || reported.includes(dst)),
    );
    for (const { dst, dev } of neighbors.slice(0, MAX_GUEST_ADDRESSES_PER_NIC)) {
      const route = await getRoute(dst);
      if (route?.dev === dev && route.gateway === undefined && route.type === undefined) return dst;
    }
    return undefined;
  };
  const resolveReported = async (): Promise<void> => {
    const socket = createSocket('udp4').on('error', () => undefined);
    for (const address of reported) socket.send('', DISCARD_PORT, address);
    await clock.sleep(ARP_WAIT_MS, signal).finally(() => socket.close());
  };
  const address = (await findAddress()) ?? (await resolveReported().then(findAddress));
  if (address === undefined)
    throw new Error(
      `the guest's address is unknown (install the QEMU guest agent, and give the host an address in network ${nic.network.name})`,
    );
  const socket = await connectTcp(address, port, signal);
  if ((await findAddress().catch(() => undefined)) === address) return socket;
  socket.destroy();
  throw new Error(`${address} no longer belongs to the guest`);
};
