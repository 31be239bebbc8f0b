/** The network service of a node. It serves the agent on a Unix socket, and repairs drift. See DESIGN.md. */
import { setMaxListeners } from 'node:events';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { acquireLock } from '@quorate/kit/file-lock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import { openWire, parseMessage, type WireRequest } from '@quorate/kit/wire';
import { listenSocket } from '@quorate/qemu/sockets';
import { detectCapabilities } from './capabilities';
import { exportConnections, importConnections } from './connections';
import { createDialer } from './dialer';
import { readHostNameServers } from './dnsmasq';
import { type Host, openHost } from './host';
import { findOutboundBlocker, listHostRoutes } from './host-checks';
import { readDevices } from './links';
import { createProber } from './probes';
import {
  CALLS,
  type CallInput,
  type CallName,
  type CallOutput,
  type DesiredState,
  type Failure,
  type ServiceStatus,
  SOCKET_NAME,
} from './protocol';
import { createReconciler } from './reconciler';
import { openStore, STATE_FILE } from './store';

type ServiceOptions = {
  /** Holds the private key and the last desired state. */
  readonly stateDir: string;
  /** Holds the socket and the records of the running programs. It must outlive the service, but not a reboot. */
  readonly runDir: string;
  readonly searchPath: string;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** How often drift is repaired and other nodes are probed. Default: 20 seconds. */
  readonly checkIntervalMs?: number | undefined;
  readonly onListening?: () => void;
  /** Only for the benchmark. No configuration key or flag sets it. See `Tunnel`. */
  readonly isUnencrypted?: boolean;
};
type Handlers = { readonly [Name in CallName]: (input: CallInput<Name>) => Promise<CallOutput<Name>> };

const SUPERVISE_INTERVAL_MS = 2_000;
const CHECK_INTERVAL_MS = 20_000;
const EMPTY_STATE: DesiredState = {
  cluster: null,
  ports: [],
  protectedEndpoints: [],
  outboundRules: [],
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
    const { handlers, supervise, drain } = await createService(host, options);
    const stopListening = await listen(join(host.runDir, SOCKET_NAME), handlers, signal);
    logger.info('the network service is running');
    options.onListening?.();
    await Promise.all([
      runLoop({
        name: 'network-check',
        everyMs: options.checkIntervalMs ?? CHECK_INTERVAL_MS,
        jitter: 0.1,
        signal,
        logger,
        run: () => handlers.check(null),
      }).done,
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
    await rm(join(options.stateDir, STATE_FILE), { force: true });
    const failures = await createReconciler(host).apply(EMPTY_STATE, {
      driver: 'kernel',
      privateKey: '',
      isRepair: true,
    });
    for (const { message } of failures)
      host.logger.warn({ reason: message }, 'failed to remove a part of the networks');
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

const createService = async (host: Host, { stateDir, logger, signal, isUnencrypted }: ServiceOptions) => {
  const store = await openStore(stateDir, logger);
  const { privateKey, publicKey } = store.identity;
  const reconciler = createReconciler(host);
  const prober = createProber(host);
  const exclusive = createMutex();
  const readHostState = async () => ({
    canFilter: await reconciler.canFilter(),
    hostRoutes: await listHostRoutes(host).catch(() => []),
  });
  let capabilities = await detectCapabilities(host);
  let hostState = await readHostState();
  let nameServers = String(await readHostNameServers());
  /** While the state is unknown, adopted networks are left unchanged. */
  let state = store.initialState;
  let failures: Failure[] = [];
  let outboundBlocker: string | null = null;

  const reconcile = async (isRepair: boolean): Promise<Failure[]> => {
    if (capabilities.mode === 'user') capabilities = await detectCapabilities(host);
    if (state === null) return [];
    const { mode, missing } = capabilities;
    const known = new Set(failures.map(({ message }) => message));
    failures =
      mode === 'user'
        ? state.ports.map(({ tap }) => ({ message: `the node lacks ${missing.join(', ')}`, taps: [tap] }))
        : await reconciler.apply(state, { driver: isUnencrypted ? 'unencrypted' : mode, privateKey, isRepair });
    for (const { message } of failures)
      if (!known.has(message)) logger.warn({ reason: message }, 'failed to apply a part of the network state');
    return failures;
  };
  const status = async (): Promise<ServiceStatus> => ({
    ...capabilities,
    ...hostState,
    publicKey,
    failures,
    outboundBlocker,
    probes: prober.list(),
  });
  const handlers: Handlers = {
    apply: (desired) =>
      exclusive(async () => {
        await store.save(desired);
        state = desired;
        const result = await reconcile(false);
        // Drift, or a TAP device that disappeared during the pass, must not fail the start of a VM.
        return { failures: result.some(({ taps }) => taps.length > 0) ? await reconcile(true) : result };
      }, signal),
    check: async () => {
      const cluster = await exclusive(async () => {
        await reconcile(true);
        return host.listNamespaces().includes('transit') ? (state?.cluster ?? null) : null;
      }, signal);
      hostState = await readHostState();
      const [blocker] = await Promise.all([cluster && findOutboundBlocker(host), prober.runRound(cluster)]);
      outboundBlocker = host.listNamespaces().includes('transit') ? blocker : null;
      return status();
    },
    status,
    balancers: reconciler.reportBalancers,
    counters: () => readCounters(host, state?.ports ?? []),
    exportConnections: (nic) => exportConnections(host, state, nic),
    importConnections: (input) => importConnections(host, state, input),
    dial: createDialer(host, signal),
  };
  /** Reacts quickly to the changes that can be detected without running a command. */
  const supervise = () =>
    exclusive(async () => {
      const previous = nameServers;
      nameServers = String(await readHostNameServers());
      if ((await host.checkPrograms()) || nameServers !== previous) await reconcile(true);
    }, signal);
  return { handlers, supervise, drain: () => exclusive(async () => undefined, new AbortController().signal) };
};

const readCounters = async (host: Host, ports: DesiredState['ports']): Promise<CallOutput<'counters'>> => {
  const taps = new Set(ports.map(({ tap }) => tap));
  const networks = host.listNamespaces().filter((namespace) => namespace.startsWith('network-'));
  const devices = await Promise.all(networks.map((namespace) => readDevices(host, namespace).catch(() => [])));
  return Object.fromEntries(devices.flatMap((entries) => [...entries]).filter(([name]) => taps.has(name)));
};

/** Only the service's user and group can connect. Returns a function that stops listening. */
const listen = (path: string, handlers: Handlers, signal: AbortSignal): Promise<() => void> => {
  const dispatch = <Name extends CallName>(name: Name, input: unknown) =>
    handlers[name](parseMessage(CALLS[name].input, input, `the request "${name}"`) as CallInput<Name>);
  const serve = async ({ name, input }: WireRequest): Promise<unknown> => {
    if (Object.hasOwn(CALLS, name)) return dispatch(name as CallName, input);
    throw new AppError('UNSUPPORTED', { message: `the network service does not support the request "${name}"` });
  };
  const toConnectionError = (cause: unknown) => new AppError('STOPPING', { message: 'the agent disconnected', cause });
  setMaxListeners(0, signal);
  return listenSocket(
    path,
    (socket) => openWire(addAbortSignal(signal, socket), { isInitiator: true, serve, toConnectionError }),
    0o660,
  );
};
