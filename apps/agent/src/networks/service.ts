/**
 * Connects this node's VMs to their networks. This service manages the virtual switch of the NAT networks, the TAP
 * devices on bridges, and one file per VM that lists the VM's NICs. The agent never forwards frames itself, so guests
 * stay connected when the agent dies.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { networkCalls } from '@quorate/core/compute/network-calls';
import type { VmSpec } from '@quorate/core/compute/vm';
import { withTimeout } from '@quorate/kit/abort';
import { createMutex } from '@quorate/kit/mutex';
import { nicDeviceOption } from '@quorate/qemu/hardware/command-line';
import type { Launcher } from '@quorate/qemu/launcher';
import type { AgentContext } from '../context';
import { openFilter } from './filter';
import { findFreePort } from './forward-ports';
import { createNicHotPlug } from './hot-plug';
import { createSwitchSupervisor, type Forwarding, requireFreePort, requireNatSupport } from './nat';
import { openNicFiles, type VmNics } from './nic-files';
import { listSlottedNics, planNic, toNetdevOption } from './nic-plan';
import { SWITCH_FILES } from './switch';
import { linkSockets, prepareSwitchDir } from './switch-dir';
import { createNetworkToolRunner, createTapManager } from './taps';

type NetworkContext = Pick<AgentContext, 'clock' | 'closer' | 'dir' | 'handle' | 'logger' | 'searchPath' | 'signal'>;
type NetworkOptions = {
  readonly qemuVersion?: string | undefined;
  readonly forwarding: Forwarding;
  readonly launcher: Pick<Launcher, 'helper' | 'users' | 'getNetworkTypes'>;
};

type Counters = { readonly receivedBytes: number; readonly sentBytes: number };

/** All VMs are sampled at about the same time, so one reading of the counters is reused for this long. */
const COUNTERS_CACHE_MS = 1_000;

/** How often the agent checks whether a starting QEMU has created its sockets. */
const SOCKET_POLL_MS = 25;

/** Returns what a VM's NICs need on the host, and their QEMU arguments. */
const planNics = (spec: VmSpec, options: Parameters<typeof planNic>[2], launcher: NetworkOptions['launcher']) => {
  const planned = listSlottedNics(spec).map((nic) => ({ ...planNic(spec, nic, options), nic }));
  const nics: VmNics = {
    plugs: planned.flatMap(({ plug }) => plug ?? []),
    taps: planned.flatMap(({ tap }) => tap ?? []),
    networkTypes: launcher.getNetworkTypes?.(spec),
  };
  const args = planned.flatMap(({ listeners, netdevs, nic }) => [
    ...[...listeners, ...netdevs].flatMap(toNetdevOption),
    ...nicDeviceOption(spec, nic, nic.slot),
  ]);
  return { nics, args };
};

/** Starts the network service, and reconnects the NICs of the VMs that are already running. */
export const startNetworkService = async (
  context: NetworkContext,
  { qemuVersion, forwarding, launcher }: NetworkOptions,
) => {
  const { clock, logger, signal } = context;
  const dir = join(context.dir, 'networks');
  prepareSwitchDir(dir);
  const nicFiles = await openNicFiles(join(dir, SWITCH_FILES.cards));
  const supervisor = createSwitchSupervisor({ clock, logger, dir }, launcher);
  const taps = createTapManager(context.dir, createNetworkToolRunner(context.searchPath));
  const filter = await openFilter(context, dir);
  const withLock = createMutex();
  const reconcileTaps = () => withLock(() => taps.reconcile(nicFiles.taps(), signal), signal);
  const warn = (err: unknown): null => {
    if (!signal.aborted) logger.warn({ err }, 'failed to reconcile the VM networks');
    return null;
  };

  const syncSwitch = async () => {
    // A full disk must not keep the switch from starting for the VMs that are already linked.
    await filter.refresh(signal).catch(warn);
    await (async () => linkSockets(dir, nicFiles.plugs()))().catch(warn);
    return supervisor.ensureRunning(signal);
  };
  /**
   * Connects a VM to the switch once QEMU has created its sockets. Stops waiting when the VM's NICs are released or
   * replaced.
   */
  const syncSwitchWhenListening = async (id: string, nics: VmNics): Promise<void> => {
    await supervisor.ensureRunning(signal);
    const isListening = () =>
      nics.plugs.every(({ sockets }) => Object.values(sockets).every((socket) => existsSync(socket)));
    while (nicFiles.get(id) === nics && !isListening()) await clock.sleep(SOCKET_POLL_MS, signal);
    if (nicFiles.get(id) === nics) await syncSwitch();
  };

  /**
   * Reads the traffic counters. This also restarts a switch that was killed, and reattaches a TAP device that lost its
   * bridge.
   */
  const reconcile = () =>
    Promise.all([
      nicFiles.hasPlugs() ? syncSwitch().catch(warn) : null,
      nicFiles.taps().length > 0 ? reconcileTaps().catch(warn) : null,
    ]);
  let lastReading = { atMs: clock.monotonic(), result: reconcile() };

  context.handle(networkCalls.findFreePort, async ({ ports }) => ({ port: await findFreePort(ports, forwarding) }));
  context.handle(networkCalls.bridges, (_, call) => taps.bridges(call.signal));
  context.handle(networkCalls.filter, async (update, call) => {
    await filter.update(update, call.signal);
    if (nicFiles.hasPlugs()) await supervisor.reload(call.signal);
    return {};
  });
  context.closer.push('unused virtual switch', async () => {
    if (!nicFiles.hasPlugs()) await supervisor.stop(withTimeout(undefined, 2_000));
  });

  /** Removes a VM's NICs after its process has exited. */
  const release = async ({ id }: Pick<VmSpec, 'id'>): Promise<void> => {
    const previous = nicFiles.get(id);
    // Remove the TAP devices before the file. If the agent dies in between, the file still records that they exist.
    nicFiles.forget(id);
    if (previous?.taps.length) await reconcileTaps().catch(warn);
    await nicFiles.remove(id);
    if (!previous?.plugs.length) return;
    linkSockets(dir, nicFiles.plugs());
    await supervisor.reload(signal).catch(warn);
  };

  return {
    /**
     * Prepares a VM's NICs, and returns the arguments for a QEMU that runs in `dir`. On failure, throws
     * `NODE_UNSCHEDULABLE` and leaves nothing behind.
     */
    connect: async (spec: VmSpec, { dir: runDir }: { readonly dir: string }, startSignal: AbortSignal) => {
      requireNatSupport(spec, qemuVersion);
      for (const forward of spec.nics.flatMap(({ forwards }) => forwards)) await requireFreePort(forward, forwarding);
      const options = { dir: runDir, forwardAddress: forwarding.forward_address, tapName: taps.tapName };
      const { nics, args } = planNics(spec, options, launcher);
      // A QEMU that was killed leaves its sockets behind.
      for (const socket of nics.plugs.flatMap(({ sockets }) => Object.values(sockets))) rmSync(socket, { force: true });
      if (spec.nics.length > 0) nicFiles.put(spec.id, nics);
      try {
        if (nics.taps.length > 0) await withLock(() => taps.create(nics.taps, startSignal), startSignal);
      } catch (error) {
        await release(spec);
        throw error;
      }
      // The start does not wait for this, because a guest takes longer to send its first frame, and retransmits lost
      // frames.
      if (nics.plugs.length > 0) setImmediate(() => void syncSwitchWhenListening(spec.id, nics).catch(warn));
      return { args };
    },
    release,
    hotPlug: createNicHotPlug({
      ...{ switchDir: dir, qemuVersion, forwarding, launcher, nicFiles, taps },
      ...{ withTapLock: withLock, reconcileTaps, syncSwitch },
    }),
    /** Returns the traffic totals of all NICs of a VM. */
    counters: async ({ id }: Pick<VmSpec, 'id'>): Promise<Counters> => {
      if (clock.monotonic() - lastReading.atMs > COUNTERS_CACHE_MS)
        lastReading = { atMs: clock.monotonic(), result: reconcile() };
      const [switchStatus, tapCounters] = await lastReading.result;
      const names = nicFiles.get(id)?.taps.map(({ name }) => name) ?? [];
      const nics = [
        ...(switchStatus?.ports ?? []).filter(({ vm }) => vm === id),
        ...(tapCounters ?? []).filter(({ name }) => names.includes(name)),
      ];
      const total = (key: keyof Counters) => nics.reduce((sum, counters) => sum + counters[key], 0);
      return { receivedBytes: total('receivedBytes'), sentBytes: total('sentBytes') };
    },
  };
};
