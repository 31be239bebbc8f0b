/**
 * Sends the protected endpoints and the networks' rules to every node that is connected to this replica. The nodes use
 * them to filter the traffic of guests in overlay networks.
 */

import type { NodeLinks } from '@quorate/agent/client/links';
import { type FilterUpdate, networkCalls } from '@quorate/core/compute/network-calls';
import { compileFilter, type Endpoints } from '@quorate/core/compute/network-rules';
import type { NodeInfo } from '@quorate/core/compute/node';
import { createAddressHistory, isHostName } from '@quorate/host/address-history';
import { localIpv4Networks } from '@quorate/host/local-addresses';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { readNetworkRules } from '../definitions/network';
import { poolResource } from '../definitions/pool';
import {
  type ObjectStoreAddress,
  planNfsEndpoints,
  planNodeEndpoints,
  planPoolEndpoints,
  planProtection,
} from './protected-endpoints';
import type { ReportingNode } from './topology';

export type FilterUpdatesContext = Pick<
  ServiceContext,
  | 'clock'
  | 'clusterId'
  | 'config'
  | 'etcd'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'resources'
  | 'self'
  | 'signal'
  | 'untilServing'
>;
export type FilterSources = {
  readonly links: Omit<NodeLinks, 'open'>;
  readonly nodes: (signal: AbortSignal) => Promise<readonly NodeInfo[]>;
  /** Resolves once the cluster's backup policy is known. */
  readonly objectStore: (signal: AbortSignal) => Promise<ObjectStoreAddress | undefined>;
};
type FilterDeps = FilterSources & { readonly listNodes: () => readonly ReportingNode[] };

const CHECK_EVERY_MS = 2_000;
const SEND_TIMEOUT_MS = 15_000;
/** An unchanged update is sent again after this time, in case a node has lost it. */
const RESEND_EVERY_MS = 600_000;

/** Starts the update loop. `updateFilters` makes the loop check for changes immediately. */
export const startFilterUpdates = (
  context: FilterUpdatesContext,
  { links, nodes, objectStore, listNodes }: FilterDeps,
) => {
  const { clock, config, logger, observer, signal } = context;
  const resolveAddresses = createAddressHistory(clock);
  /** For each node, the content that it has received or is receiving. */
  const sent = new Map<string, string>();
  const sending = new Set<string>();
  let latest = '';
  /** The update whose content is `latest`, or null if the loop does not keep it current. */
  let latestUpdate: FilterUpdate | null = null;

  /** Nodes resolve the names too, but a name may be known only to the replicas. */
  const withAddresses = async (endpoints: Endpoints, runSignal: AbortSignal): Promise<Endpoints> => {
    const resolved = await Promise.all(
      endpoints.hosts.filter(isHostName).map((name) => resolveAddresses(name, runSignal)),
    );
    return { ...endpoints, hosts: [...endpoints.hosts, ...resolved.flatMap((addresses) => addresses ?? [])] };
  };

  const buildUpdate = async (runSignal: AbortSignal): Promise<FilterUpdate> => {
    const [bucket, allNodes, ownAddresses] = await Promise.all([
      objectStore(runSignal),
      nodes(runSignal),
      localIpv4Networks(),
    ]);
    const { networks, revision } = await readNetworkRules(context.etcd, runSignal);
    const members = observer.members();
    const selfName = context.self().name;
    const nodeAddresses = allNodes.flatMap(({ addresses }) => addresses ?? []);
    const { ports, endpoints } = planProtection({
      config,
      selfName,
      members,
      ownAddresses,
      nodeAddresses,
      objectStore: bucket,
    });
    const tunnels = new Map(listNodes().map(({ name, overlay }) => [name, overlay?.identity?.endpoint]));
    const pools = (await context.resources.of(poolResource).read(runSignal)).all().map(({ value }) => value);
    endpoints.push(...planNodeEndpoints(allNodes, tunnels), ...planPoolEndpoints(pools), ...planNfsEndpoints(allNodes));
    return {
      replica: selfName,
      members: members.map(({ name }) => name),
      protection: { ports, endpoints: await Promise.all(endpoints.map((entry) => withAddresses(entry, runSignal))) },
      rules: { clusterId: context.clusterId, generation: context.generation, revision: String(revision), networks },
    };
  };

  const send = async (node: string, update: FilterUpdate, content: string): Promise<void> => {
    sending.add(node);
    sent.set(node, content);
    try {
      await links.call({ node, call: networkCalls.filter }, update, { signal: withTimeout(signal, SEND_TIMEOUT_MS) });
    } catch (err) {
      if (signal.aborted) return;
      logger.debug({ node, err }, 'failed to apply the network filter on a node');
      sent.delete(node);
      await clock.sleep(CHECK_EVERY_MS, signal).catch(() => undefined);
    } finally {
      sending.delete(node);
      if (sent.get(node) !== latest) loop.wake();
    }
  };

  const run = async (runSignal: AbortSignal): Promise<void> => {
    if (links.connectedNodes().length === 0) {
      latestUpdate = null;
      return;
    }
    await context.untilServing(runSignal);
    const update = await buildUpdate(runSignal);
    latestUpdate = update;
    latest = JSON.stringify([
      update.members,
      update.protection,
      update.rules.networks,
      Math.floor(clock.monotonic() / RESEND_EVERY_MS),
    ]);
    // The loop does not wait, so that a slow node does not delay the others.
    for (const node of links.connectedNodes())
      if (!sending.has(node) && sent.get(node) !== latest) void send(node, update, latest);
  };

  const loop = runLoop({
    name: 'network-filter',
    everyMs: CHECK_EVERY_MS,
    idleMarker: observer.idleMarker,
    signal,
    logger,
    run,
  });
  links.onConnected((node) => {
    sent.delete(node);
    // Waking the loop for each of many new nodes would send the growing list of addresses to all nodes each time.
    if (latestUpdate === null || sending.has(node)) loop.wake();
    else void send(node, latestUpdate, latest);
  });
  /** Returns the filter that nodes build from this replica's update. */
  const readFilter = async (readSignal: AbortSignal) => {
    const { protection, rules } = await buildUpdate(readSignal);
    return compileFilter(protection.endpoints, rules.networks);
  };
  return { updateFilters: loop.wake, readFilter };
};
