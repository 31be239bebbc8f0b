/**
 * Connects, disconnects and changes the network side of a running VM's NICs. `../vms/live-nics.ts` decides what to
 * change, and adds and removes the devices. See "Changing the NICs of a running VM" in the networks' DESIGN.md.
 */
import { chmodSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Forward, NetworkConfig, VmSpec } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import type { Launcher } from '@quorate/qemu/launcher';
import type { Qmp } from '@quorate/qemu/qmp';
import { type Forwarding, requireFreePort, requireNatSupport } from './nat';
import type { NicFiles, VmNics } from './nic-files';
import {
  formatForwardRule,
  formatHostSide,
  getNatStackIds,
  listSlottedNics,
  type Netdev,
  planNic,
  type SlottedNic,
} from './nic-plan';
import { adoptSocket } from './switch-dir';
import type { Tap, TapManager } from './taps';

/** QEMU may create sockets in this subdirectory of the VM's directory, which exists only during a hot-plug. */
const SOCKET_DIR = 'hot-plug';
const LISTEN_TIMEOUT_MS = 10_000;
const FIRST_UNPRIVILEGED_PORT = 1_024;

/** A running VM. `spec` describes its QEMU process, which runs in `dir`. */
export type RunningVm = {
  readonly spec: VmSpec;
  readonly dir: string;
  readonly qmp: Qmp;
  readonly signal: AbortSignal;
};

type HotPlugDeps = {
  readonly switchDir: string;
  readonly qemuVersion: string | undefined;
  readonly forwarding: Forwarding;
  readonly launcher: Pick<Launcher, 'users' | 'getNetworkTypes'>;
  readonly nicFiles: NicFiles;
  readonly taps: TapManager;
  readonly withTapLock: <T>(work: () => Promise<T>, signal: AbortSignal) => Promise<T>;
  readonly reconcileTaps: () => Promise<unknown>;
  readonly syncSwitch: () => Promise<unknown>;
};

/** Creates the operations on the NICs of running VMs. The caller holds the VM's lock. All are safe to repeat. */
export const createNicHotPlug = (deps: HotPlugDeps) => {
  const { forwarding, launcher, nicFiles, taps, withTapLock } = deps;
  const plan = ({ spec, dir }: RunningVm, nic: SlottedNic) =>
    planNic(spec, nic, { dir, forwardAddress: forwarding.forward_address, tapName: taps.tapName });
  const getConnected = ({ spec }: Pick<RunningVm, 'spec'>): VmNics =>
    nicFiles.get(spec.id) ?? { plugs: [], taps: [], networkTypes: launcher.getNetworkTypes?.({ nics: [] }) };
  const putTap = (vm: RunningVm, tap: Tap): void => {
    const connected = getConnected(vm);
    nicFiles.put(vm.spec.id, { ...connected, taps: [...connected.taps.filter(({ name }) => name !== tap.name), tap] });
  };
  /** A QEMU that has changed its user cannot listen on a privileged port. */
  const canForward = ({ hostPort }: Forward): boolean => launcher.users === null || hostPort >= FIRST_UNPRIVILEGED_PORT;

  /**
   * QEMU numbers its NAT stacks in the order of their creation, and the target of a migration creates them in the order
   * of their slots. The stacks after a changed slot are therefore deleted, and created again after `added`.
   */
  const recreateLaterStacks = async (vm: RunningVm, changed: SlottedNic, added: readonly Netdev[]): Promise<void> => {
    const stacks = listLaterNatNics(vm.spec, changed).flatMap((nic) =>
      plan(vm, nic).netdevs.filter(({ id }) => getNatStackIds(nic.slot).includes(id)),
    );
    await deleteNetdevs(vm.qmp, stacks);
    for (const netdev of [...added, ...stacks]) await vm.qmp.run('netdev_add', netdev);
  };

  return {
    canForward,
    /** Returns false if the sandbox of the VM's process does not allow this type of network. */
    allowsNetworkType: (spec: VmSpec, type: NetworkConfig['type']): boolean =>
      getConnected({ spec }).networkTypes?.includes(type) ?? true,
    /** Returns false if connecting or disconnecting this NIC would close a forwarded port that cannot be reopened. */
    canChangeSlot: (spec: VmSpec, nic: SlottedNic): boolean =>
      listLaterNatNics(spec, nic).every(({ forwards }) => forwards.every(canForward)),

    /** Creates the backend `net<slot>`. After a failure, call `disconnect`. Throws `NODE_UNSCHEDULABLE`. */
    connect: async (vm: RunningVm, nic: SlottedNic): Promise<void> => {
      const { listeners, netdevs, plug, tap } = plan(vm, nic);
      requireNatSupport({ nics: [nic] }, deps.qemuVersion);
      for (const forward of nic.forwards) await requireFreePort(forward, forwarding);
      if (tap !== null) {
        putTap(vm, tap);
        await withTapLock(() => taps.create([tap], vm.signal, launcher.users?.forVm(vm.spec.id)), vm.signal);
      }
      if (plug !== null) {
        const connected = getConnected(vm);
        nicFiles.put(vm.spec.id, { ...connected, plugs: [...connected.plugs, plug] });
        for (const listener of listeners)
          await listenInSocketDir(vm, listener, (socket) => adoptSocket(deps.switchDir, plug, socket));
      }
      await recreateLaterStacks(vm, nic, netdevs);
      if (plug !== null) await deps.syncSwitch();
    },

    /** Removes whatever exists of a NIC's backend. The guest then sees a NIC without a link. */
    disconnect: async (vm: RunningVm, nic: SlottedNic): Promise<void> => {
      const { listeners, netdevs, plug, tap } = plan(vm, nic);
      const connected = getConnected(vm);
      const remaining = {
        plugs: connected.plugs.filter(({ sockets }) => sockets.guest !== plug?.sockets.guest),
        taps: connected.taps.filter(({ name }) => name !== tap?.name),
      };
      if (remaining.plugs.length === connected.plugs.length && remaining.taps.length === connected.taps.length) return;
      await deleteNetdevs(vm.qmp, [...listeners, ...netdevs]);
      await recreateLaterStacks(vm, nic, []);
      for (const socket of Object.values(plug?.sockets ?? {})) rmSync(socket, { force: true });
      nicFiles.put(vm.spec.id, { ...connected, ...remaining });
      await (plug === null ? deps.reconcileTaps() : deps.syncSwitch());
    },

    /**
     * Applies the VLAN and the rate limit of a connected NIC. If the bridge cannot provide the VLAN, the NIC is left
     * disconnected and `NODE_UNSCHEDULABLE` is thrown.
     */
    updateTap: async (vm: RunningVm, from: SlottedNic, to: SlottedNic): Promise<void> => {
      const { tap } = plan(vm, to);
      if (tap === null) return;
      // The file differs from the run's spec after an attempt that failed.
      const earlier = [plan(vm, from).tap, getConnected(vm).taps.find(({ name }) => name === tap.name)];
      const hasChanged = (key: keyof Tap): boolean => earlier.some((entry) => entry?.[key] !== tap[key]);
      const changes = { vlan: hasChanged('vlan'), rateLimit: hasChanged('rateLimitMbps') };
      if (!changes.vlan && !changes.rateLimit) return;
      putTap(vm, tap);
      await withTapLock(() => taps.update(tap, changes, vm.signal), vm.signal);
    },

    ...createForwardOperations(forwarding),
  };
};
export type NicHotPlug = ReturnType<typeof createNicHotPlug>;

/** QMP has no commands for port forwards, so these operations use the human monitor, which reports errors as text. */
const createForwardOperations = (forwarding: Forwarding) => {
  const runHumanCommand = async (qmp: Qmp, line: string): Promise<string> =>
    String(await qmp.run('human-monitor-command', { 'command-line': line })).trim();
  /** Closes a forwarded port. Open connections continue. */
  const removeForward = async ({ qmp }: RunningVm, { slot }: SlottedNic, forward: Forward): Promise<void> => {
    const hostSide = formatHostSide(forward, forwarding.forward_address);
    await runHumanCommand(qmp, `hostfwd_remove ${getNatStackIds(slot)[0]} ${hostSide}`);
  };
  return {
    removeForward,
    /** Throws `NODE_UNSCHEDULABLE` if the port is not allowed or is in use. */
    addForward: async (vm: RunningVm, nic: SlottedNic, forward: Forward): Promise<void> => {
      // An agent that died may have opened the port without recording it.
      await removeForward(vm, nic, forward);
      await requireFreePort(forward, forwarding);
      const rule = formatForwardRule(forward, forwarding.forward_address, nic.address);
      const output = await runHumanCommand(vm.qmp, `hostfwd_add ${getNatStackIds(nic.slot)[0]} ${rule}`);
      if (output !== '')
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: `cannot forward port ${forward.hostPort}/${forward.protocol} on this node: ${output}`,
        });
    },
  };
};

const listLaterNatNics = (spec: VmSpec, changed: SlottedNic): SlottedNic[] =>
  changed.network.type === 'nat'
    ? listSlottedNics(spec).filter((nic) => nic.slot > changed.slot && nic.network.type === 'nat' && !nic.isDetaching)
    : [];

/** Deletes backends in reverse order. QEMU rejects the command only for a backend that does not exist. */
const deleteNetdevs = async (qmp: Qmp, netdevs: readonly Netdev[]): Promise<void> => {
  for (const { id } of netdevs.toReversed())
    await qmp.run('netdev_del', { id }).catch((error: unknown) => {
      if (!isAppError(error, 'QEMU_FAILED')) throw error;
    });
};

/** Adds a listening backend to a QEMU that cannot create files, and passes the path of its socket to `adopt`. */
const listenInSocketDir = async (
  { dir, qmp, signal }: RunningVm,
  listener: ReturnType<typeof planNic>['listeners'][number],
  adopt: (socket: string) => void,
): Promise<void> => {
  const socketDir = join(dir, SOCKET_DIR);
  const path = join(SOCKET_DIR, listener.addr.path);
  rmSync(socketDir, { recursive: true, force: true });
  mkdirSync(socketDir);
  try {
    chmodSync(socketDir, 0o777);
    await qmp.run('netdev_add', { ...listener, addr: { ...listener.addr, path } });
    // QEMU creates the socket in another thread, after it has responded.
    const isListening = async () => existsSync(join(dir, path)) || null;
    await qmp.until(isListening, { signal: withTimeout(signal, LISTEN_TIMEOUT_MS), everyMs: 5 });
    // From here on, QEMU cannot replace the socket with a link.
    chmodSync(socketDir, 0o700);
    adopt(join(dir, path));
  } finally {
    rmSync(socketDir, { recursive: true, force: true });
  }
};
