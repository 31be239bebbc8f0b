/** Converts the reports of nodes and the usage of storage pools to rows of the history. */
import { POOL_METRICS } from '@quorate/core/api/history-metrics';
import type { HistoryRow } from '@quorate/core/history/wire';
import { addSample, createSummary } from '@quorate/kit/metric-summary';
import type { PoolUsage } from '../health/pool-monitor';
import type { HostReport } from '../history/collector';
import { getPoolSubject } from './queries';

type FindVm = (id: string) => { readonly name: string; readonly nodes: readonly string[] } | undefined;

/**
 * Creates the function that converts a node's report. A node may report only itself and the VMs that the cluster has
 * placed on it. A VM that has left since the previous report is still accepted, because it ran there for a part of the
 * minute.
 */
export const createNodeRowBuilder = (findVm: FindVm) => {
  const previousIds = new Map<string, ReadonlySet<string>>();
  return ({ host, minutes }: HostReport): HistoryRow[] => {
    const placedIds = new Set<string>();
    const rows = minutes.flatMap(({ minute: start, summaries }) =>
      summaries.flatMap(([subject, summary]): HistoryRow[] => {
        if (subject === 'host') return [{ kind: 'host', subject: host, host, name: host, start, minutes: 1, summary }];
        const vm = findVm(subject);
        if (vm === undefined) return [];
        if (vm.nodes.includes(host)) placedIds.add(subject);
        else if (!previousIds.get(host)?.has(subject)) return [];
        return [{ kind: 'vm', subject, host, name: vm.name, start, minutes: 1, summary }];
      }),
    );
    if (placedIds.size > 0) previousIds.set(host, placedIds);
    else previousIds.delete(host);
    return rows;
  };
};

/** Returns a row for each pool as a whole, and one for each node of a pool that is not shared. */
export const toPoolRows = (usages: readonly PoolUsage[], start: number): HistoryRow[] => {
  const toRow = (usage: PoolUsage): HistoryRow => {
    const { pool, node } = usage;
    const summary = createSummary(POOL_METRICS.length);
    addSample(
      summary,
      POOL_METRICS.map(({ id }) => usage[id]),
    );
    const series = { kind: 'pool', subject: getPoolSubject(pool), host: node ?? '', name: pool.name } as const;
    return { ...series, start, minutes: 1, summary: summary.toString('base64') };
  };
  const totals = new Map<string, PoolUsage>();
  for (const { pool, usedBytes, totalBytes } of usages) {
    const sum = totals.get(pool.name) ?? { usedBytes: 0, totalBytes: 0 };
    totals.set(pool.name, {
      pool,
      node: null,
      usedBytes: sum.usedBytes + usedBytes,
      totalBytes: sum.totalBytes + totalBytes,
    });
  }
  return [...usages.filter(({ node }) => node !== null), ...totals.values()].map(toRow);
};
