/**
 * Opens streams to the serial and VNC consoles and to the TCP ports of VMs, and limits the number of streams that are
 * open through this replica. The service never reads or stores their data.
 */

import type { Duplex } from 'node:stream';
import type { NodeLinks } from '@quorate/agent/client/links';
import type { VmConsoleInput } from '@quorate/core/api/vm-console';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { vmStreams } from '@quorate/core/vms/vm-calls';
import type { ServiceContext } from '../../../platform/context';
import { createVmsStore } from '../../resources/definitions/vm';

/** The maximum number of open consoles for one VM on one replica. */
export const MAX_VIEWERS_PER_VM = 16;
/** A link to a node carries 1,024 exchanges. The totals leave a quarter of them for the node's other calls. */
const LIMITS = { console: { perVm: MAX_VIEWERS_PER_VM, total: 256 }, tunnel: { perVm: 128, total: 512 } };

/** Consoles and tunnels have separate limits, so that a busy tunnel cannot block the console. */
export type StreamType = keyof typeof LIMITS;

type ConsoleVm = {
  readonly id: string;
  readonly name: string;
  readonly node: string;
  /** Returns the VM's current project if it is known. A VM can be moved while its serial console is open. */
  readonly findProject?: () => string | undefined;
};

/** The console service, which the API and the WebSocket endpoint use. */
export type Consoles = {
  /**
   * Finds a VM and checks that a stream can be opened now. Throws `NOT_FOUND`, `CLONE_SUSPENDED`, `NODE_UNREACHABLE`
   * or `RATE_LIMITED`.
   */
  readonly find: (name: string, type: StreamType, signal: AbortSignal) => Promise<ConsoleVm>;
  /**
   * Opens a console stream, which closes when the signal aborts. Throws `RATE_LIMITED`, link errors and the node's
   * errors.
   */
  readonly open: (vm: ConsoleVm, kind: VmConsoleInput['kind'], signal: AbortSignal) => Promise<Duplex>;
  /** Like `open`, for a TCP connection to a port of the guest. */
  readonly openTunnel: (vm: ConsoleVm, port: number, signal: AbortSignal) => Promise<Duplex>;
};

/** Creates the console service, which finds VMs in etcd. */
export const createConsolesService = (
  { resources, gate }: Pick<ServiceContext, 'resources' | 'gate'>,
  links: Pick<NodeLinks, 'connectedNodes' | 'open'>,
): Consoles => {
  const store = createVmsStore(resources);
  return createConsoles({
    links,
    findVm: async (name, signal) => {
      const record = (await store.get(name, gate.pass(signal)))?.value;
      if (record === undefined) return null;
      const { id } = record.spec;
      await store.read(signal);
      return { id, name, node: record.node, findProject: () => store.cache.find('id', id)[0]?.value.spec.project };
    },
  });
};

type ConsolesDeps = {
  readonly links: Pick<NodeLinks, 'connectedNodes' | 'open'>;
  readonly findVm: (name: string, signal: AbortSignal) => Promise<ConsoleVm | null>;
};

export const createConsoles = ({ links, findVm }: ConsolesDeps): Consoles => {
  const streams = { console: new Set<{ readonly id: string }>(), tunnel: new Set<{ readonly id: string }>() };
  const requireCapacity = ({ id, name }: ConsoleVm, type: StreamType): void => {
    const { perVm, total } = LIMITS[type];
    const isVmAtLimit = [...streams[type]].filter((entry) => entry.id === id).length >= perVm;
    if (!isVmAtLimit && streams[type].size < total) return;
    const message = isVmAtLimit
      ? `this host has reached the limit of ${perVm} open ${type}s for VM ${name}`
      : `this host has reached the limit of ${total} open VM ${type}s`;
    throw new AppError('RATE_LIMITED', { message, hint: `Close a ${type}, or connect through another host.` });
  };
  const openCounted = async (vm: ConsoleVm, type: StreamType, open: () => Promise<Duplex>): Promise<Duplex> => {
    requireCapacity(vm, type);
    const entry = { id: vm.id };
    const release = () => streams[type].delete(entry);
    streams[type].add(entry);
    try {
      const stream = await open();
      if (stream.destroyed) release();
      return stream.on('error', () => undefined).once('close', release);
    } catch (error) {
      release();
      throw error;
    }
  };
  return {
    find: async (name, type, signal) => {
      const vm = await findVm(name, signal);
      if (vm === null)
        throw new AppError('NOT_FOUND', {
          message: `VM ${name} does not exist`,
          hint: advice`Run ${step('list-vms')} to list the VMs.`,
        });
      if (!links.connectedNodes().includes(vm.node))
        throw new AppError('NODE_UNREACHABLE', {
          message: `host ${vm.node}, which runs VM ${name}, is not responding`,
        });
      requireCapacity(vm, type);
      return vm;
    },
    open: (vm, kind, signal) =>
      openCounted(vm, 'console', () => links.open({ node: vm.node, stream: vmStreams[kind] }, { id: vm.id }, signal)),
    openTunnel: (vm, port, signal) =>
      openCounted(vm, 'tunnel', () =>
        links.open({ node: vm.node, stream: vmStreams.tunnel }, { id: vm.id, port }, signal),
      ),
  };
};
