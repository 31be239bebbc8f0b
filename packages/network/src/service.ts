/** The network service of a node. It serves the agent on a Unix socket, and repairs drift. See DESIGN.md. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { PEERS_ID } from '@quorate/core/networks/network-state';
import { acquireLock } from '@quorate/kit/file-lock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { createMutex, shareNextRun } from '@quorate/kit/mutex';
import { detectCapabilities } from './capabilities';
import { exportConnections, hasOutsideConnection, importConnections } from './connections';
import { createDialer } from './dialer';
import { detectTracking, type Tracking } from './firewall/tracking';
import { type Host, openHost } from './host';
import { findOutboundBlocker, listHostRoutes } from './host-checks';
import { readDevices } from './links';
import { createProber } from './probes';
import { type CallOutput, type NodeSettings, type ServiceStatus, SOCKET_NAME } from './protocol';
import { type Reconciler, startReconciler } from './reconciler';
import { type Handlers, serveNetworkCalls } from './socket';
import { openStateCopies } from './state/copies';
import { openStore, removeStoredState } from './store';
import { createSupervisor } from './supervisor';

type ServiceOptions = {
  /** Holds the private key and the last desired state. */
  readonly stateDir: string;
  /** Holds the socket and the records of the running programs. It must outlive the service, but not a reboot. */
  readonly runDir: string;
  readonly searchPath: string;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /**
   * How often the shared parts and one network are compared with the kernel, and nodes are probed. Default: 20 seconds.
   */
  readonly checkIntervalMs?: number | undefined;
  readonly onListening?: () => void;
  /** Only for the benchmark. No configuration key or flag sets it. See `Tunnel`. */
  readonly isUnencrypted?: boolean;
};

const SUPERVISE_INTERVAL_MS = 2_000;
const STOPPED_INTERVAL_MS = 4_000;
const CHECK_INTERVAL_MS = 20_000;
const EMPTY_SETTINGS: NodeSettings = {
  nodeIndex: null,
  ports: [],
  protectedEndpoints: [],
  forwardAddress: '0.0.0.0',
  listenPort: 0,
};

/**
 * Runs the service until the signal aborts. The networks keep working after that.
 *
 * @throws AppError `DATA_DIR_LOCKED` if another service uses the run directory.
 */
export const runNetworkService = (options: ServiceOptions): Promise<void> =>
  withHost(options, async (host) => {
    const { logger, signal } = options;
    const { handlers, check, supervise, drain } = await createService(host, options);
    const stopListening = await serveNetworkCalls(join(host.runDir, SOCKET_NAME), handlers, signal);
    logger.info('the network service is running');
    options.onListening?.();
    await Promise.all([
      runLoop({
        name: 'network-check',
        everyMs: options.checkIntervalMs ?? CHECK_INTERVAL_MS,
        jitter: 0.1,
        signal,
        logger,
        run: () => check('next'),
      }).done,
      // The other loops can wait for a stopped program.
      runLoop({ name: 'stopped-programs', everyMs: STOPPED_INTERVAL_MS, signal, logger, run: host.continueStopped })
        .done,
      runLoop({ name: 'network-programs', everyMs: SUPERVISE_INTERVAL_MS, signal, logger, run: supervise }).done,
    ]);
    stopListening();
    await drain();
  });

/**
 * Removes the stored state, namespaces, programs and host rules of a stopped service. Running VMs lose their networks.
 *
 * @throws AppError `DATA_DIR_LOCKED` if the service is running.
 */
export const removeNetworks = (options: Omit<ServiceOptions, 'signal'>): Promise<void> =>
  withHost(options, async (host) => {
    await removeStoredState(options.stateDir);
    const copies = await openStateCopies(join(host.runDir, 'no-networks'), host.logger);
    const { shared } = startReconciler(host, {
      ...{ copies, settings: EMPTY_SETTINGS, privateKey: '', signal: AbortSignal.abort() },
      requireDriver: async () => 'kernel',
      getTracking: () => null,
    });
    await shared.run();
  });

const withHost = async (options: Parameters<typeof openHost>[0], run: (host: Host) => Promise<void>): Promise<void> => {
  await mkdir(options.runDir, { recursive: true });
  const lock = await acquireLock(join(options.runDir, 'lock'));
  try {
    await run(await openHost(options));
  } finally {
    await lock.release();
  }
};

/** Tracks what the host supports. An administrator can install a program or load a module at any time. */
const observeHost = async (host: Host, { isUnencrypted }: ServiceOptions) => {
  let capabilities = await detectCapabilities(host);
  let tracking: Tracking = null;
  let hostRoutes: string[] = [];
  const detectAgain = shareNextRun(async () => {
    if (capabilities.mode === 'user') capabilities = await detectCapabilities(host);
  });
  const update = async (): Promise<void> => {
    await detectAgain();
    tracking ??= await detectTracking((command, input) => host.run('host', command, input));
    hostRoutes = await listHostRoutes(host).catch(() => []);
  };
  await update();
  return {
    update,
    describe: () => ({ ...capabilities, canFilter: tracking !== null, canIsolate: true, hostRoutes }),
    getTracking: () => tracking,
    requireDriver: async () => {
      await detectAgain();
      const { mode, missing } = capabilities;
      if (mode === 'user') throw new AppError('UNSUPPORTED', { message: `the host lacks ${missing.join(', ')}` });
      return isUnencrypted ? ('unencrypted' as const) : mode;
    },
  };
};

const createService = async (host: Host, options: ServiceOptions) => {
  const { signal } = options;
  const { copies, identity, initialSettings, saveSettings } = await openStore(options.stateDir, options.logger);
  const observed = await observeHost(host, options);
  const prober = createProber(host);
  const withSettingsLock = createMutex();
  const start = (settings: NodeSettings) =>
    startReconciler(host, { ...observed, copies, settings, signal, privateKey: identity.privateKey });
  /** While the settings are unknown, adopted networks are left unchanged. */
  let reconciler = initialSettings && start(initialSettings);
  const supervisor = createSupervisor(host, () => reconciler);
  let outboundBlocker: string | null = null;

  const requireReconciler = (): Reconciler => {
    if (reconciler !== null) return reconciler;
    throw new AppError('CONFLICT', { message: "the network service has not received the host's settings" });
  };
  const listLanes = () => [...(reconciler?.lanes.values() ?? [])];
  const findModel = (vni: number) => listLanes().find(({ model }) => model.getOverlay()?.vni === vni)?.model;
  const status = async (): Promise<ServiceStatus> => {
    const shared = reconciler?.shared.getStatus();
    const networks = [...(shared ? [{ ...shared, failures: [] }] : []), ...listLanes().map((lane) => lane.getStatus())];
    const node = { ...observed.describe(), publicKey: identity.publicKey, outboundBlocker, probes: prober.list() };
    return { ...node, failures: shared?.failures ?? [], networks };
  };
  const check = async (networks: 'all' | 'next'): Promise<ServiceStatus> => {
    await observed.update();
    await supervisor.repair(networks);
    const mesh = host.listNamespaces().includes('transit') ? (reconciler?.getMesh() ?? null) : null;
    const [blocker] = await Promise.all([mesh && findOutboundBlocker(host), prober.runRound(mesh)]);
    outboundBlocker = host.listNamespaces().includes('transit') ? blocker : null;
    return status();
  };
  const handlers: Handlers = {
    configure: (settings) =>
      withSettingsLock(async () => {
        if (isDeepStrictEqual(settings, reconciler?.getSettings())) return null;
        // A restarted service deletes the TAP devices that its settings lack, so they are stored before any is moved.
        await saveSettings(settings);
        if (settings.nodeIndex === null) await copies.clear();
        if (reconciler === null) reconciler = start(settings);
        else reconciler.configure(settings);
        return null;
      }, signal),
    update: async (update) => {
      const { apply } = requireReconciler();
      const copy = copies.open(update.network);
      const isBaseKnown = copy.receive(update);
      if (!isBaseKnown || !update.isLast) return { isBaseKnown, status: null };
      const [applied] = await Promise.all([apply(update.network), copy.save()]);
      return { isBaseKnown, status: applied };
    },
    apply: async ({ network }) => requireReconciler().apply(network),
    check: () => check('all'),
    status,
    balancers: async () =>
      (await Promise.all(listLanes().map((lane) => lane.getOverlayNetwork()?.reportBalancers() ?? []))).flat(),
    counters: () => readCounters(host, reconciler?.getSettings().ports ?? []),
    exportConnections: (nic) => exportConnections(host, findModel(nic.vni), nic),
    importConnections: (input) => importConnections(host, findModel(input.vni), input),
    hasOutsideConnection: (nic) => hasOutsideConnection(host, findModel(nic.vni), nic),
    dial: createDialer(host, signal),
  };
  const drain = async (): Promise<void> => {
    await Promise.all(listLanes().map((lane) => lane.isIdle() || lane.run()));
    await reconciler?.apply(PEERS_ID);
  };
  return { handlers, check, supervise: supervisor.supervise, drain };
};

const readCounters = async (host: Host, ports: NodeSettings['ports']): Promise<CallOutput<'counters'>> => {
  const taps = new Set(ports.map(({ tap }) => tap));
  const networks = host.listNamespaces().filter((namespace) => namespace.startsWith('network-'));
  const devices = await Promise.all(networks.map((namespace) => readDevices(host, namespace).catch(() => [])));
  return Object.fromEntries(devices.flatMap((entries) => [...entries]).filter(([name]) => taps.has(name)));
};
