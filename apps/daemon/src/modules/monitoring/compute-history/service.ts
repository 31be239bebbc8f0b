/**
 * Collects the metrics of nodes, VMs and storage pools for this replica's history. Every replica does this on its own
 * and writes nothing to etcd. See `modules/monitoring/history/DESIGN.md`.
 */

import type { NodeLinks } from '@quorate/agent/client/links';
import { historyCalls } from '@quorate/core/history/wire';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { MINUTE_MS } from '@quorate/core/units';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { createVmsStore, getAllocatedNodes } from '../../resources/definitions/vm';
import type { KnownPool } from '../../storage/pools/deps';
import type { PoolUsage } from '../health/pool-monitor';
import { COLLECT_EVERY_MS, createCollector } from '../history/collector';
import type { HistoryService } from '../history/service';
import { renderLoadMetrics } from './metrics';
import { createHistoryQueries } from './queries';
import { createNodeRowBuilder, toPoolRows } from './rows';

type HistoryContext = Pick<ServiceContext, 'clock' | 'logger' | 'observer' | 'resources' | 'signal'>;
type HistoryDeps = {
  readonly history: HistoryService;
  readonly links: Pick<NodeLinks, 'call' | 'connectedNodes'>;
  readonly listNodes: (signal: AbortSignal) => Promise<readonly NodeInfo[]>;
  readonly listCachedNodes: () => readonly NodeInfo[];
  readonly listPools: (signal: AbortSignal) => Promise<readonly KnownPool[]>;
  readonly listPoolUsage: () => readonly PoolUsage[];
};

const TIMEOUT_MS = 4_000;

/** Starts collecting, and returns the queries of the API and the Prometheus metrics of hosts and pools. */
export const startComputeHistory = (context: HistoryContext, deps: HistoryDeps) => {
  const { clock, logger, observer, signal } = context;
  const { history, links, listNodes, listCachedNodes, listPools, listPoolUsage } = deps;
  const vms = createVmsStore(context.resources);
  const collect = createCollector({
    clock,
    listHosts: links.connectedNodes,
    fetch: (node, minutes) => {
      const input = { minutes: history.offReason === null ? minutes : 0 };
      return links.call({ node, call: historyCalls.recent }, input, { signal: withTimeout(signal, TIMEOUT_MS) });
    },
  });
  const toNodeRows = createNodeRowBuilder((id) => {
    const [vm] = vms.cache.find('id', id);
    return vm && { name: vm.name, nodes: getAllocatedNodes(vm.value) };
  });
  let isCacheLoaded = false;
  let lastPoolMinute = 0;
  const run = async (): Promise<void> => {
    if (links.connectedNodes().length === 0) return;
    // A watch keeps the cache current. Without it, VMs are omitted and later copied from the other replicas.
    if (!isCacheLoaded) isCacheLoaded = (await vms.read(withTimeout(signal, TIMEOUT_MS)).catch(() => null)) !== null;
    const reports = await collect();
    const rows = reports.flatMap(toNodeRows);
    const finishedMinute = Math.floor(clock.now() / MINUTE_MS) - 1;
    const poolRows = finishedMinute === lastPoolMinute ? [] : toPoolRows(listPoolUsage(), finishedMinute);
    if (poolRows.length > 0) lastPoolMinute = finishedMinute;
    await history.add(reports, [...rows, ...poolRows]);
  };
  runLoop({ name: 'node-history', everyMs: COLLECT_EVERY_MS, logger, signal, run });

  const findHost = async (name: string, callSignal: AbortSignal) => {
    const isNamed = (host: { readonly name: string }): boolean => host.name === name;
    // The graphs of a replica do not require a quorum.
    if (observer.feed.get().members.some(isNamed)) return listCachedNodes().find(isNamed) ?? { joinedAt: null };
    return (await listNodes(callSignal)).find(isNamed);
  };
  return {
    api: createHistoryQueries({ history, vms, listPools, findHost }),
    metricsText: () => renderLoadMetrics(history.listLoads(), listPoolUsage()),
  };
};
