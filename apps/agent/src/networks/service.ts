import { join } from 'node:path';
import type { Config } from '@quorate/core/config/schema';
import { toOpenPorts } from '@quorate/core/networks/host-list';
import { networkCalls } from '@quorate/core/networks/network-calls';
import { getNicModel } from '@quorate/core/networks/nic-options';
import type { Capability } from '@quorate/core/placement/capabilities';
import { hasOverlayNic, type NetworkBackend, type TrackedConnections } from '@quorate/core/vms/network-backend';
import type { VmSpec, VmStatus } from '@quorate/core/vms/vm';
import { vmStreams } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import type { Counters } from '@quorate/network/protocol';
import { buildNicDevice } from '@quorate/qemu/hardware/devices';
import { deviceOption } from '@quorate/qemu/hardware/options';
import type { Launcher } from '@quorate/qemu/launcher';
import type { AgentContext } from '../context';
import { createGuestDialer } from './dial';
import { type Forwarding, findFreePort } from './forward-ports';
import { createNicHotPlug, type RunningVm } from './hot-plug';
import { createNicAttachments, type NicAttachments } from './nic-attachments';
import { type NicFiles, openNicFiles } from './nic-files';
import { countQueues, hasUserStack, listSlottedNics, toNetdevOption } from './nic-plan';
import type { ServiceLocation } from './service-location';
import { SERVICE_HINT, type ServiceSync, type SyncContext, startServiceSync } from './service-sync';
import { createNetworkToolRunner, createTapManager, findVhostProblem } from './taps';

type NetworkContext = SyncContext & Pick<AgentContext, 'dir' | 'getHost' | 'searchPath' | 'serve'>;
type NetworkOptions = {
  readonly config: Forwarding & Pick<Config['node'], 'network'>;
  readonly location: ServiceLocation;
  readonly launcher: Pick<Launcher, 'users'>;
  /** Called only for a replica's request, and therefore after the VM service has started. */
  readonly listRunningVms: () => readonly RunningVm[];
};
type Parts = {
  readonly nicFiles: NicFiles;
  readonly sync: ServiceSync;
  readonly attachments: NicAttachments;
};
export type NetworkService = Awaited<ReturnType<typeof startNetworkService>>;

/** All VMs are sampled at about the same time, so one reading of the counters is reused for this long. */
const COUNTERS_CACHE_MS = 1_000;
/** The limit for calls that a paused guest or a metric sample waits for. */
const CALL_TIMEOUT_MS = 5_000;
/** The entries of all NICs must fit into one message to a replica. */
const MAX_CONNECTION_BYTES_PER_VM = 4 * 2 ** 20;

/** Starts the agent's side of VM networking. */
export const startNetworkService = async (context: NetworkContext, options: NetworkOptions) => {
  const { config, location, launcher, listRunningVms } = options;
  const { socketPath, commandPrefix } = location;
  const backend = (socketPath === null ? 'user' : 'overlay') as NetworkBackend;
  const dir = join(context.dir, 'networks');
  const nicFiles = await openNicFiles(join(dir, 'nics'));
  const runTool = createNetworkToolRunner(context.searchPath, commandPrefix);
  const taps = createTapManager(context.dir, runTool, commandPrefix.length > 0 ? 0 : undefined);
  const sync = await startServiceSync(context, {
    dir,
    config,
    socketPath,
    listPorts: nicFiles.ports,
    tapPrefix: taps.prefix,
  });
  const attachments = createNicAttachments({ clock: context.clock, forwarding: config, nicFiles, taps, sync });
  const parts = { nicFiles, sync, attachments };
  const tapNamespace = { searchPath: context.searchPath, commandPrefix };
  const dial = createGuestDialer({ clock: context.clock, runTool, listRunningVms, nicFiles, sync });

  context.handle(networkCalls.findFreePort, async ({ ports }) => ({ port: await findFreePort(ports, config) }));
  context.handle(networkCalls.balancers, async (_, call) => ({
    balancers: await sync.call('balancers', null, call.signal),
  }));
  context.handle(networkCalls.outsideConnection, async ({ id }, { signal }) => {
    const checks = listOverlayNics(parts, id).map((nic) => sync.call('hasOutsideConnection', nic, signal));
    return { exists: (await Promise.all(checks)).includes(true) };
  });
  context.handle(networkCalls.bridges, (_, call) => taps.bridges(call.signal));
  context.handle(networkCalls.report, () => buildReport(context, sync, { ...options, backend }));
  context.serve(vmStreams.tunnel, ({ id, port }, signal) => dial({ vmId: id, port }, signal));

  return {
    /** The backend of the processes that this agent starts. */
    backend,
    getCapabilities: (): Capability[] => {
      const status = sync.getLastStatus();
      // User networking lets no guest open a connection.
      if (backend === 'user') return ['isolation'];
      if (status === null || status.mode === 'user') return [];
      const optional = [status.canFilter ? 'firewall' : [], status.canIsolate ? 'isolation' : []] as const;
      return ['overlay', ...optional.flat()];
    },
    /** Throws `NODE_UNSCHEDULABLE` if the node cannot start a VM in an overlay network now. */
    requireOverlays: async (signal: AbortSignal): Promise<void> => {
      if (backend === 'overlay') await sync.requireService(signal);
    },
    /** Prepares a VM's NICs, and returns their QEMU arguments. Throws `NODE_UNSCHEDULABLE`. Always call `release` later. */
    connect: async (spec: VmSpec, { accel }: { readonly accel: 'kvm' | 'tcg' }, signal: AbortSignal) => {
      const vm = { spec, networkBackend: backend, signal };
      const nics = listSlottedNics(spec);
      await attachments.prepare(vm, nics);
      const vhostProblem = await findVhostProblem(accel);
      attachments.recordVhost(vm, nics, vhostProblem);
      const args = nics.flatMap((nic) => [
        ...toNetdevOption(attachments.plan(vm, nic, vhostProblem === null).netdev),
        ...deviceOption(buildNicDevice(spec, nic, countQueues(spec, nic, backend))),
      ]);
      return { args };
    },
    /** Connects a started QEMU to its overlay networks. The guest must not run unless this succeeds. */
    activate: (run: Pick<RunningVm, 'spec' | 'networkBackend'>, signal: AbortSignal): Promise<void> =>
      attachments.activate({ ...run, signal }, listSlottedNics(run.spec)),
    hotPlug: createNicHotPlug({ forwarding: config, launcher, attachments, tapNamespace, logger: context.logger }),
    describeNics: (run: Pick<RunningVm, 'spec' | 'networkBackend'>) => describeNics(nicFiles, run),
    ...createMaintenance(context, parts),
    ...createConnectionTransfer(context, parts),
  };
};

/** Returns how the virtio NICs of a process work. */
const describeNics = (
  nicFiles: NicFiles,
  { spec, networkBackend }: Pick<RunningVm, 'spec' | 'networkBackend'>,
): NonNullable<VmStatus['nics']> =>
  listSlottedNics(spec).flatMap((nic) => {
    const problem = hasUserStack(nic, networkBackend)
      ? 'user-networking'
      : nicFiles.get(spec.id).vhostProblems?.[nic.slot];
    if (nic.isDetaching || problem === undefined || getNicModel(spec, nic) !== 'virtio') return [];
    return [
      { mac: nic.mac, queues: countQueues(spec, nic, networkBackend), ...(problem && { vhostProblem: problem }) },
    ];
  });

const buildReport = async (
  context: NetworkContext,
  sync: ServiceSync,
  { backend, ...options }: NetworkOptions & { readonly backend: NetworkBackend },
) => {
  const { address, port, allow_fallback: isFallbackAllowed } = options.config.network;
  const vmsNeedingRestart = options
    .listRunningVms()
    .filter(({ spec, networkBackend }) => hasOverlayNic(spec) && networkBackend !== backend)
    .map(({ spec }) => spec.name);
  const forwards = options.listRunningVms().flatMap(({ spec }) => spec.nics.flatMap((nic) => nic.forwards));
  const forwardedPorts = toOpenPorts(options.config.forward_address, forwards);
  const common = { identity: null, isFallbackAllowed, vmsNeedingRestart, forwardedPorts };
  if (backend === 'user')
    return { ...common, mode: backend, missing: ['the network service'], networks: sync.describeNetworks(null) };
  const status = await sync.readStatus();
  if (status === null)
    return { ...common, mode: 'kernel' as const, serviceError: `The service is not running. ${SERVICE_HINT}` };
  const { publicKey, failures, mode, missing } = status;
  // Such a node does not fall back to user networking, so this is an error even if a fallback is allowed.
  if (mode === 'user')
    return { ...common, mode, missing, serviceError: `The service lacks ${missing.join(', ')}. ${SERVICE_HINT}` };
  const host = address || context.getHost();
  const identity = host ? { publicKey, endpoint: { host, port } } : null;
  const networks = sync.describeNetworks(status);
  return { ...common, ...status, identity, networks, failures: failures.map(({ message }) => message) };
};

const createMaintenance = ({ clock, logger, signal }: NetworkContext, parts: Parts) => {
  const { nicFiles, sync, attachments } = parts;
  const warn = (err: unknown): [] => {
    if (!signal.aborted) logger.warn({ err }, 'failed to reconcile the VM networks');
    return [];
  };
  /** Reads the counters by TAP device. This also reattaches devices to their bridges. */
  const readCounters = async (): Promise<(readonly [string, Counters])[]> => {
    const [onBridges, onOverlays] = await Promise.all([
      nicFiles.taps().some(({ bridge }) => bridge !== null) ? attachments.reconcileTaps(signal).catch(warn) : [],
      sync.call('counters', null, withTimeout(signal, CALL_TIMEOUT_MS)).catch(() => lastOnOverlays),
    ]);
    // Totals must not drop to zero while the service restarts.
    lastOnOverlays = onOverlays;
    return [...onBridges.map((tap) => [tap.name, tap] as const), ...Object.entries(onOverlays)];
  };
  let lastOnOverlays: Record<string, Counters> = {};
  let reading: { readonly atMs: number; readonly result: ReturnType<typeof readCounters> } | undefined;

  return {
    /** Removes a VM's NICs after its process has exited or has failed to start. */
    release: async ({ id }: VmSpec): Promise<void> => {
      const { ports, taps } = nicFiles.get(id);
      // Remove the TAP devices before the file. If the agent dies in between, the file still records that they exist.
      nicFiles.forget(id);
      if (taps.length > 0) await attachments.reconcileTaps(signal).catch(warn);
      await nicFiles.remove(id);
      if (ports.length > 0) await sync.tryApply(ports.flatMap(({ network }) => network ?? []));
    },
    /** Returns the traffic totals of all NICs of a VM. User networking has no counters. */
    counters: async ({ id }: Pick<VmSpec, 'id'>): Promise<Counters> => {
      if (reading === undefined || clock.monotonic() - reading.atMs > COUNTERS_CACHE_MS)
        reading = { atMs: clock.monotonic(), result: readCounters() };
      const keys = nicFiles.get(id).taps.map(({ name }) => name);
      const nics = (await reading.result).filter(([key]) => keys.includes(key));
      const total = (field: keyof Counters) => nics.reduce((sum, [, counters]) => sum + counters[field], 0);
      return { receivedBytes: total('receivedBytes'), sentBytes: total('sentBytes') };
    },
  };
};

const listOverlayNics = ({ nicFiles, sync }: Parts, id: string) =>
  nicFiles.get(id).ports.flatMap(({ network, mac }) => {
    const vni = sync.state.getOverlay(network ?? '')?.vni;
    return vni === undefined ? [] : [{ vni, mac }];
  });

/** Copies a guest's tracked connections between nodes. A failure is only logged, because the guest must resume. */
const createConnectionTransfer = ({ logger }: NetworkContext, parts: Parts) => {
  const { sync } = parts;
  const warn = (vm: string, err: unknown): [] => {
    logger.warn({ vm, err }, 'failed to copy the tracked connections of a migrating VM');
    return [];
  };
  return {
    exportConnections: ({ id, name }: VmSpec, signal: AbortSignal): Promise<TrackedConnections> => {
      const exports = listOverlayNics(parts, id).map(async (nic, _, { length }) => {
        const text = await sync.call('exportConnections', nic, withTimeout(signal, CALL_TIMEOUT_MS));
        const maxBytes = MAX_CONNECTION_BYTES_PER_VM / length;
        if (text.length <= maxBytes) return { mac: nic.mac, entries: text };
        logger.warn({ vm: name }, 'a migrating VM has too many connections to copy all of them');
        return { mac: nic.mac, entries: text.slice(0, text.lastIndexOf('\n', maxBytes) + 1) };
      });
      return Promise.all(exports).catch((err: unknown) => warn(name, err));
    },
    importConnections: async (
      { id, name }: VmSpec,
      tracked: TrackedConnections,
      signal: AbortSignal,
    ): Promise<void> => {
      const imports = listOverlayNics(parts, id).map((nic) => {
        const connections = tracked.find(({ mac }) => mac === nic.mac)?.entries ?? '';
        return sync.call('importConnections', { ...nic, connections }, withTimeout(signal, CALL_TIMEOUT_MS));
      });
      await Promise.all(imports).catch((err: unknown) => warn(name, err));
    },
  };
};
