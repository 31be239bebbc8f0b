/**
 * Maintains the `Ready` condition of storage pools and bridge networks, which only the nodes can determine. Only the
 * replica of the etcd leader asks the nodes, because replicas with different connections would overwrite each other.
 */
import type { NodeLinks } from '@quorate/agent/client/links';
import { toAppError } from '@quorate/core/errors/app-error';
import { networkCalls } from '@quorate/core/networks/network-calls';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { type Condition, withCondition } from '@quorate/core/resources/metadata';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { startReconciler } from '../../../platform/resources/reconciler';
import type { ResourceRecord, ResourceStore } from '../../../platform/resources/resource-store';
import { createNetworksStore, type NetworkRecord, type NetworkReport } from '../../resources/definitions/network';
import { createPoolsStore, type PoolRecord, type PoolReport } from '../../resources/definitions/pool';
import { formatNames } from '../../storage/pools/deps';

type ReadinessContext = Pick<
  ServiceContext,
  'clock' | 'gate' | 'logger' | 'observer' | 'resources' | 'signal' | 'untilServing'
>;
type ReadinessDeps = {
  readonly links: Pick<NodeLinks, 'call' | 'statusTimeoutMs'>;
  /** Returns the nodes from the watch cache. */
  readonly nodes: () => readonly Pick<NodeInfo, 'name'>[];
};
type Observation<Report> = { readonly report: Report; readonly ready: Omit<Condition, 'type' | 'since'> };

const CHECK_INTERVAL_MS = 60_000;
const NO_RESPONSE = { status: 'unknown', reason: 'NodesUnreachable', message: 'No host has responded.' } as const;

/** A pool is ready if it is usable on every node that responds. */
const observePool = async (
  { links, nodes }: ReadinessDeps,
  pool: PoolRecord,
  signal: AbortSignal,
): Promise<Observation<PoolReport>> => {
  const members = nodes().filter(({ name }) => pool.nodes.includes(name));
  const results = await Promise.all(
    members.map(async ({ name: node }) => {
      const options = { signal: withTimeout(signal, links.statusTimeoutMs(node)) };
      const error = await links
        .call({ node, call: poolCalls.space }, { pool: pool.place }, options)
        .then(() => null, toAppError);
      return { node, error };
    }),
  );
  const failures = results.filter(({ error }) => error !== null);
  const unusableNodes = failures.filter(({ error }) => error?.code === 'POOL_UNUSABLE').map(({ node }) => node);
  const unreachableNodes = failures.filter(({ error }) => error?.code !== 'POOL_UNUSABLE').map(({ node }) => node);
  const report = { unusableNodes, unreachableNodes };
  if (unreachableNodes.length === members.length) return { report, ready: NO_RESPONSE };
  if (unusableNodes.length === 0) return { report, ready: { status: 'true', reason: 'Usable', message: '' } };
  const message = `The pool cannot be used on ${formatNames(unusableNodes)}.`;
  return { report, ready: { status: 'false', reason: 'Unusable', message } };
};

/** A bridge network is ready if at least one node has the bridge. Returns null for an overlay network. */
const observeNetwork = async (
  { links, nodes }: ReadinessDeps,
  { bridge }: NetworkRecord,
  signal: AbortSignal,
): Promise<Observation<NetworkReport> | null> => {
  if (bridge === null) return null;
  const responses = await Promise.all(
    nodes().map(({ name: node }) =>
      links
        .call({ node, call: networkCalls.bridges }, {}, { signal: withTimeout(signal, links.statusTimeoutMs(node)) })
        .then(
          ({ bridges }) => [{ node, hasBridge: bridges.includes(bridge) }],
          () => [],
        ),
    ),
  );
  const results = responses.flat();
  const report = { nodesWithoutBridge: results.filter(({ hasBridge }) => !hasBridge).map(({ node }) => node) };
  if (results.length === 0) return { report, ready: NO_RESPONSE };
  if (results.some(({ hasBridge }) => hasBridge))
    return { report, ready: { status: 'true', reason: 'BridgeFound', message: '' } };
  return { report, ready: { status: 'false', reason: 'BridgeMissing', message: `No host has the bridge ${bridge}.` } };
};

type Check<R extends ResourceRecord, Report> = {
  readonly name: string;
  readonly store: ResourceStore<R, Report, never>;
  readonly observe: (record: R, signal: AbortSignal) => Promise<Observation<Report> | null>;
};

/** Checks each resource of a kind when its spec changes, and once a minute. */
const startCheck = <R extends ResourceRecord, Report>(
  context: ReadinessContext & Pick<ReadinessDeps, 'nodes'>,
  { name, store, observe }: Check<R, Report>,
): void => {
  const { clock, gate, logger, observer, signal } = context;
  const isResponsible = (): boolean =>
    gate.isOpen() && observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader);
  const reconcile = async (key: string): Promise<undefined> => {
    const checked = store.cache.get(key);
    if (checked === undefined || !isResponsible()) return;
    const observation = await observe(checked.value, signal);
    if (observation === null) return;
    const update: Parameters<typeof store.updateStatuses>[0] = new Map([
      [
        key,
        (status, { createRevision }) => {
          if (createRevision !== checked.createRevision) return status;
          const conditions = withCondition(status.conditions, { type: 'Ready', ...observation.ready }, clock.now());
          return { ...status, report: observation.report, observedGeneration: checked.metadata.generation, conditions };
        },
      ],
    ]);
    await store.updateStatuses(update, signal);
  };
  const request = startReconciler(context, { name, reconcile });
  store.subscribe(({ name: key, before, after }) => {
    if (before?.metadata.generation !== after?.metadata.generation) request(key);
  });
  const requestAll = async (runSignal: AbortSignal): Promise<void> => {
    await context.untilServing(runSignal);
    // A cluster without nodes does not need the cache, whose watch receives every write.
    if (!isResponsible() || context.nodes().length === 0) return;
    for (const resource of (await store.read(runSignal)).all()) request(resource.name);
  };
  runLoop({ name, everyMs: CHECK_INTERVAL_MS, signal, logger, run: requestAll });
};

/** Starts the readiness checks, which run until this replica stops. */
export const startReadinessChecks = (context: ReadinessContext, deps: ReadinessDeps): void => {
  const checkContext = { ...context, nodes: deps.nodes };
  startCheck(checkContext, {
    name: 'pool-readiness',
    store: createPoolsStore(context.resources).pools,
    observe: (pool, signal) => observePool(deps, pool, signal),
  });
  startCheck(checkContext, {
    name: 'network-readiness',
    store: createNetworksStore(context.resources),
    observe: (network, signal) => observeNetwork(deps, network, signal),
  });
};
