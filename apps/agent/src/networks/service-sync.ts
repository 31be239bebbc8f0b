/** Keeps the node's network service supplied with the desired state, and tracks whether that service works. */
import { networkCalls } from '@quorate/core/compute/network-calls';
import type { LocalPort, Overlay } from '@quorate/core/compute/network-state';
import type { Config } from '@quorate/core/config/schema';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import { createNetworkClient, type NetworkClient } from '@quorate/network/client';
import type { Failure, ServiceStatus } from '@quorate/network/protocol';
import type { AgentContext } from '../context';
import { openClusterState } from './cluster-state';
import { openFilter } from './filter';

export type SyncContext = Pick<AgentContext, 'callReplica' | 'clock' | 'handle' | 'isRemoved' | 'logger' | 'signal'>;
type SyncOptions = {
  readonly dir: string;
  readonly config: Pick<Config['node'], 'forward_address' | 'forward_ports' | 'network'>;
  /** Null if the node has no network service. */
  readonly socketPath: string | null;
  readonly listPorts: (overlays: readonly Overlay[]) => LocalPort[];
};
export type ServiceSync = Awaited<ReturnType<typeof startServiceSync>>;

/** Each synchronization also picks up changes of the host's addresses and of DNS answers. */
const SYNC_EVERY_MS = 10_000;
const APPLY_TIMEOUT_MS = 60_000;
const SHORT_TIMEOUT_MS = 5_000;
/** A VM waits this long for a service that is starting or restarting. */
const SERVICE_WAIT_MS = 15_000;
const SERVICE_POLL_MS = 250;
/** After a refresh has timed out, VMs start with the stored state for this long, instead of each waiting in turn. */
const SKIP_REFRESH_MS = 10_000;

/** What an operator must do about a service that does not respond. */
export const SERVICE_HINT =
  'Run "sudo quorated node enable" on the node to install and start the service, and check "systemctl status quorate-network".';

/** Loads the stored state, accepts updates from the replicas, and sends every change to the service. */
export const startServiceSync = async (context: SyncContext, { dir, config, socketPath, listPorts }: SyncOptions) => {
  const { clock, logger, signal } = context;
  const service = monitorService(context, socketPath);
  const filter = await openFilter(context, dir);
  const state = await openClusterState(context, { dir, onChange: () => loop.wake() });
  const withLock = createMutex();
  let unsent: Promise<readonly Failure[]> | null = null;
  let skipRefreshUntilMs = 0;

  const send = async (): Promise<readonly Failure[]> => {
    unsent = null;
    if (socketPath === null) return [];
    const rules = await filter.read(signal);
    // A removed node closes its published ports and deletes its networks when its last VM has stopped.
    const stored = state.get();
    if (context.isRemoved() && stored !== null && listPorts(stored.overlays).length === 0) await state.clear();
    const cluster = state.get();
    const ports = listPorts(cluster?.overlays ?? []);
    // The service keeps its last state, so a corrupt file neither disconnects guests nor removes their rules.
    if (rules === null || (cluster === null && ports.length > 0))
      throw new Error('the node has not received its network configuration from a replica');
    const desired = {
      ...rules,
      cluster,
      ports,
      forwardAddress: config.forward_address,
      publishablePorts: config.forward_ports,
      listenPort: config.network.port,
    };
    return (await service.call('apply', desired, withTimeout(signal, APPLY_TIMEOUT_MS))).failures;
  };
  /** Sends the current state. Callers that arrive during a request share the next request. */
  const apply = (): Promise<readonly Failure[]> => {
    unsent ??= Promise.resolve().then(() => withLock(send, signal));
    return unsent;
  };
  const tryApply = (): Promise<unknown> => raceAbort(apply(), withTimeout(signal, SHORT_TIMEOUT_MS)).catch(loop.wake);

  const loop = runLoop({
    ...{ name: 'network-sync', everyMs: SYNC_EVERY_MS, clock, logger, signal },
    backoff: { baseMs: SERVICE_POLL_MS, maxMs: SHORT_TIMEOUT_MS },
    run: () => apply().finally(service.readStatus),
  });
  context.handle(networkCalls.filter, async (update, call) => {
    try {
      await filter.update(update, call.signal);
    } finally {
      await tryApply();
    }
    return {};
  });
  // The first heartbeat must have the node's capabilities.
  await service.readStatus();

  return {
    ...service,
    getState: state.get,
    /** Requests the current state from a replica. The stored state applies if no replica responds. */
    refreshState: async (callSignal: AbortSignal): Promise<void> => {
      const startedAtMs = clock.monotonic();
      if (startedAtMs < skipRefreshUntilMs || (await state.refresh(callSignal))) return;
      if (clock.monotonic() - startedAtMs > SHORT_TIMEOUT_MS) skipRefreshUntilMs = clock.monotonic() + SKIP_REFRESH_MS;
    },
    /** Sends the state, and waits briefly for the service. A failure is retried in the background. */
    tryApply,
    /** Sends the state. Throws `NODE_UNSCHEDULABLE` unless the service has connected and filtered these ports. */
    enforce: async (ports: readonly LocalPort[], callSignal: AbortSignal): Promise<void> => {
      const failures = await raceAbort(apply(), callSignal).catch((cause: unknown) => {
        callSignal.throwIfAborted();
        loop.wake();
        throw toConnectError(errorChain(cause)[0]);
      });
      const failure = failures.find(({ taps, hostPort }) =>
        ports.some(({ tap, forwards }) => taps.includes(tap) || forwards.some((rule) => rule.hostPort === hostPort)),
      );
      if (failure !== undefined) throw toConnectError(failure.message);
    },
  };
};

const toConnectError = (reason: string | undefined): AppError =>
  new AppError('NODE_UNSCHEDULABLE', {
    message: `failed to connect the VM to its network: ${reason}`,
    hint: 'Run "journalctl -u quorate-network" on the node for details.',
  });

const monitorService = ({ clock, signal }: SyncContext, socketPath: string | null) => {
  let lastStatus: ServiceStatus | null = null;
  const requireClient = (): NetworkClient => {
    if (socketPath !== null) return createNetworkClient(socketPath);
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: 'this node has no network service, which overlay networks, security groups and anti-spoofing require',
      hint: 'Choose another node, or run "quorated network-service" on this node and set node.network.service_dir.',
    });
  };
  const call: NetworkClient['call'] = async (name, input, callSignal) => requireClient().call(name, input, callSignal);
  const readStatus = async (): Promise<ServiceStatus | null> => {
    const status = await call('status', null, withTimeout(signal, SHORT_TIMEOUT_MS)).catch(() => null);
    lastStatus = status ?? lastStatus;
    return status;
  };
  return {
    call,
    /** Returns the service's status, or null if there is no service that responds. */
    readStatus,
    /** Returns the last response, so that a restart of the service does not change the node's capabilities. */
    getLastStatus: () => lastStatus,
    /** Waits briefly for the service. Throws `NODE_UNSCHEDULABLE` if it does not respond or lacks a requirement. */
    requireService: async (callSignal: AbortSignal): Promise<void> => {
      requireClient();
      const untilMs = clock.monotonic() + SERVICE_WAIT_MS;
      let current = await readStatus();
      for (; current === null && clock.monotonic() < untilMs; current = await readStatus())
        await clock.sleep(SERVICE_POLL_MS, callSignal);
      if (current !== null && current.mode !== 'user') return;
      const problem = current === null ? 'is not running' : `cannot work without ${current.missing.join(', ')}`;
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `the node's network service ${problem}`,
        hint: SERVICE_HINT,
      });
    },
  };
};
