/** Starts an agent: first its services, and then its links to the replicas and its heartbeat. */

import { freemem } from 'node:os';
import { dirname } from 'node:path';
import type { LogQuery, ReadLogOutput } from '@quorate/core/api/diagnostics';
import { nodeLogCall } from '@quorate/core/api/diagnostics';
import { hostRelayCall } from '@quorate/core/api/host-service';
import type { Config } from '@quorate/core/config/schema';
import { toAppError } from '@quorate/core/errors/app-error';
import { nodeAddressCall } from '@quorate/core/hosts/network/report';
import { MAX_NODE_ADDRESSES } from '@quorate/core/nodes/node';
import { nodeCalls, nodeRequests } from '@quorate/core/nodes/node-wire';
import { freeBytes } from '@quorate/host/disk';
import { localIpv4Networks } from '@quorate/host/local-addresses';
import { COLLECT_RESTARTS_EVERY_MS, collectRestarts } from '@quorate/host/restart-notes';
import { callHostService } from '@quorate/host/service/socket';
import { runLoop } from '@quorate/kit/loop';
import { DIRECT, type ProxySettings } from '@quorate/kit/proxy-settings';
import type { AgentStatus } from './agent-status';
import { createChannelService } from './channels/service';
import type { AgentContext } from './context';
import { createDialer, type Membership } from './dialer';
import { createDispatcher } from './dispatcher';
import { registerEvacuation } from './evacuation';
import { getHostFacts } from './host-facts';
import { startLinkProbes } from './link-probes/service';
import { serveLocalSocket } from './local-socket';
import { getForwardingFacts } from './networks/forward-ports';
import { startServices } from './services';
import { watchStorageMemory } from './storage-memory';

type BaseContext = Omit<AgentContext, 'callReplica' | 'channels' | 'getHost' | 'handle' | 'isRemoved' | 'serve'>;

export type AgentOptions = {
  readonly config: Config['node'];
  readonly membership: Membership;
  /** The run directory of the host service. Default: the agent does not manage its host. */
  readonly hostServiceDir?: string | null;
  /** The proxies for image downloads. Default: none. */
  readonly proxySettings?: ProxySettings;
  /** Reads the log of this process for `nodeLogCall`. Default: the log is empty. */
  readonly readLog?: (query: LogQuery) => ReadLogOutput;
  /** True if the agent reports the restarts of frozen processes, which a replica does itself. */
  readonly reportsRestarts?: boolean;
  /** Called after every heartbeat, whether it succeeded or not. */
  readonly onHeartbeat?: (status: AgentStatus) => Promise<void>;
};

/**
 * Starts the agent, which runs until the context's signal aborts. Resolves after the agent has reattached to the
 * existing VMs.
 *
 * @returns A function that connects the agent to the replicas at the given URLs.
 */
export const startAgent = async (
  context: BaseContext,
  { config, membership, hostServiceDir = null, proxySettings = DIRECT, readLog, ...options }: AgentOptions,
): Promise<(urls: readonly string[]) => void> => {
  const { clock, dir, logger, signal } = context;
  const { onHeartbeat, reportsRestarts } = options;
  const { handle, serve, dispatch } = createDispatcher(context);
  const { callReplica, dial, changes, getLocalAddress, isRemoved } = createDialer(context, { membership, dispatch });
  const getHost = () => config.transfer_address || getLocalAddress();
  const channels = createChannelService({ handle, serve, dispatch }, { getHost, ports: config.transfer_ports });
  handle(nodeCalls.free, async () => ({ diskBytes: await freeBytes(dir), memoryBytes: freemem() }));
  handle(nodeLogCall, async (query) => readLog?.(query) ?? { lines: [], cursor: '', hasGap: false });
  handle(nodeAddressCall, async () => ({ address: getHost() ?? null }));
  handle(hostRelayCall, async (request, call) => ({
    output: await callHostService(hostServiceDir, request, call.signal),
  }));
  const hostFacts = getHostFacts();
  const linkFacts = startLinkProbes({ ...context, callReplica });
  const listLinkFaults = () => linkFacts.get().linkFaults;
  const services = await startServices(
    { ...context, handle, serve, callReplica, channels, getHost, isRemoved, listLinkFaults },
    config,
    { proxySettings, hostServiceDir },
  );
  await serveLocalSocket(context, dispatch);
  const getStorageFacts = await watchStorageMemory(context, hostServiceDir);
  let everyMs = config.heartbeat;
  let isShuttingDown = false;
  const sendHeartbeat = async (loopSignal: AbortSignal): Promise<void> => {
    const addresses = localIpv4Networks().slice(0, MAX_NODE_ADDRESSES);
    const facts = {
      ...hostFacts,
      ...services.getFacts(),
      ...getStorageFacts(),
      ...linkFacts.get(),
      addresses,
      isShuttingDown,
      ...(await getForwardingFacts(config)),
    };
    try {
      ({ everyMs } = await callReplica(nodeRequests.heartbeat, { facts }, loopSignal));
    } catch (error) {
      await onHeartbeat?.({ qemuVersion: facts.qemuVersion, heartbeatError: toAppError(error).message });
      throw error;
    }
    await onHeartbeat?.({ qemuVersion: facts.qemuVersion, heartbeatError: null });
  };
  const heartbeats = runLoop({
    name: 'heartbeat',
    everyMs: () => everyMs,
    jitter: 0,
    backoff: { baseMs: 500, maxMs: everyMs },
    wake: [changes(), linkFacts.watch(signal)],
    clock,
    logger,
    signal,
    run: sendHeartbeat,
  });
  context.closer.push('heartbeats', () => heartbeats.done);
  const reportRestarts = () =>
    collectRestarts(dirname(dir), (service) => callReplica(nodeRequests.reportRestart, { service }, signal));
  if (reportsRestarts)
    runLoop({ name: 'restart-notes', everyMs: COLLECT_RESTARTS_EVERY_MS, clock, logger, signal, run: reportRestarts });
  const announce = (announceSignal: AbortSignal): Promise<void> => {
    isShuttingDown = true;
    return sendHeartbeat(announceSignal);
  };
  registerEvacuation({ ...context, ...services, announce, callReplica, handle });
  return dial;
};
