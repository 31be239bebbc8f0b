/**
 * Connects this node's VMs to their networks. This service manages the virtual switch of the NAT networks, the TAP
 * devices on bridges, and one file per VM that lists the VM's NICs. The agent never forwards frames itself, so guests
 * stay connected when the agent dies.
 */
import { existsSync, rmSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { compareNatural } from '@quorate/core/cluster/natural-order';
import { networkCalls } from '@quorate/core/compute/network-calls';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { createMutex } from '@quorate/kit/mutex';
import type { Launcher } from '@quorate/qemu/launcher';
import { nicDeviceOption } from '@quorate/qemu/machine/command-line';
import { z } from 'zod';
import type { AgentContext } from '../context';
import { openFilter } from './filter';
import { findFreePort } from './forward-ports';
import { createSwitchSupervisor, type Forwarding, planNatNic, requireFreePort } from './nat';
import { SWITCH_FILES } from './switch';
import { linkSockets, prepareSwitchDir, writeForSwitch } from './switch-dir';
import { createTapManager } from './taps';

type NetworkContext = Pick<AgentContext, 'clock' | 'closer' | 'dir' | 'handle' | 'logger' | 'searchPath' | 'signal'>;
type NetworkOptions = {
  readonly qemuVersion?: string | undefined;
  readonly forwarding: Forwarding;
  readonly launcher: Pick<Launcher, 'helper' | 'users'>;
};

const PlugSchema = z.looseObject({ vm: z.string(), sockets: z.object({ guest: z.string(), translator: z.string() }) });
const VmNicsSchema = z.object({
  plugs: z.array(PlugSchema),
  taps: z.array(z.object({ name: z.string(), bridge: z.string() })),
});
/** The NICs of one VM: `plugs` are switch ports for NAT networks, and `taps` are TAP devices on bridges. */
type VmNics = z.infer<typeof VmNicsSchema>;
type Counters = { readonly receivedBytes: number; readonly sentBytes: number };

/** All VMs are sampled at about the same time, so one reading of the counters is reused for this long. */
const COUNTERS_CACHE_MS = 1_000;

/** How often the agent checks whether a starting QEMU has created its sockets. */
const SOCKET_POLL_MS = 25;

/** The first QEMU version whose network backends can listen on a socket. */
const MIN_NAT_QEMU_VERSION = '7.2.0';

const requireNatSupport = ({ nics }: VmSpec, qemuVersion = MIN_NAT_QEMU_VERSION): void => {
  if (compareNatural(qemuVersion, MIN_NAT_QEMU_VERSION) >= 0 || nics.every(({ network }) => network.bridge !== null))
    return;
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `NAT networks require QEMU ${MIN_NAT_QEMU_VERSION} or newer, but this node has ${qemuVersion}; use a bridge network or another node`,
  });
};

type PlanOptions = {
  readonly dir: string;
  readonly forwardAddress: string;
  readonly tapName: (vmId: string, index: number) => string;
};

/** Builds the QEMU arguments of each NIC, together with the switch plug or the TAP device that the NIC needs. */
const planNics = (spec: VmSpec, { dir, forwardAddress, tapName }: PlanOptions) =>
  spec.nics.map((nic, index) => {
    const device = nicDeviceOption(spec, nic, index);
    const { bridge } = nic.network;
    if (bridge === null) return { ...planNatNic(spec, nic, { index, dir, forwardAddress }), device, tap: null };
    const name = tapName(spec.id, index);
    return {
      args: ['-netdev', `tap,id=net${index},ifname=${name},script=no,downscript=no`],
      device,
      tap: { name, bridge },
      plug: null,
    };
  });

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
  const taps = createTapManager(context);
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

  context.handle(networkCalls.bridges, async (_, call) => ({ bridges: await taps.bridges(call.signal) }));
  context.handle(networkCalls.findFreePort, async ({ ports }) => ({ port: await findFreePort(ports, forwarding) }));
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
      const planned = planNics(spec, {
        dir: runDir,
        forwardAddress: forwarding.forward_address,
        tapName: taps.tapName,
      });
      const nics = { plugs: planned.flatMap(({ plug }) => plug ?? []), taps: planned.flatMap(({ tap }) => tap ?? []) };
      // A QEMU that was killed leaves its sockets behind.
      for (const socket of nics.plugs.flatMap(({ sockets }) => Object.values(sockets))) rmSync(socket, { force: true });
      if (planned.length > 0) nicFiles.put(spec.id, nics);
      try {
        if (nics.taps.length > 0) await withLock(() => taps.create(nics.taps, startSignal), startSignal);
      } catch (error) {
        await release(spec);
        throw error;
      }
      // The start does not wait for this, because a guest takes longer to send its first frame, and retransmits lost
      // frames.
      if (nics.plugs.length > 0) setImmediate(() => void syncSwitchWhenListening(spec.id, nics).catch(warn));
      return { args: planned.flatMap(({ args, device }) => [...args, ...device]) };
    },
    release,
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

/**
 * Opens the files that list the NICs of each VM that has a process. The files are not flushed, because neither
 * processes nor TAP devices survive a power failure.
 */
const openNicFiles = async (dir: string) => {
  const filePath = (id: string) => join(dir, `${id}.json`);
  const nicsByVm = new Map<string, VmNics>();
  const read = async (id: string): Promise<void> => {
    nicsByVm.set(id, VmNicsSchema.parse(JSON.parse((await readFileIfExists(filePath(id))) ?? '')));
  };
  const ids = (await readdir(dir)).flatMap((name) => /^(.+)\.json$/.exec(name)?.[1] ?? []);
  await Promise.all(ids.map((id) => read(id).catch(() => rm(filePath(id), { force: true }))));
  return {
    get: (id: string) => nicsByVm.get(id),
    hasPlugs: () => [...nicsByVm.values()].some(({ plugs }) => plugs.length > 0),
    plugs: () => [...nicsByVm.values()].flatMap(({ plugs }) => plugs),
    taps: () => [...nicsByVm.values()].flatMap(({ taps }) => taps),
    put: (id: string, nics: VmNics): void => {
      writeForSwitch(filePath(id), JSON.stringify(nics));
      nicsByVm.set(id, nics);
    },
    forget: (id: string) => nicsByVm.delete(id),
    remove: (id: string) => rm(filePath(id), { force: true }),
  };
};
