import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useTRPC } from '../../lib/api-context';
import { HistoryPanel } from './history-panel';
import { buildHistoryCharts, POOL_CHARTS } from './history-series';
import { toPeriodInput } from './period';
import { useMarks } from './use-marks';
import { PERIOD_QUERY, usePeriod } from './use-period';

/** Charts the used space of a storage pool, or of its directory on `node`. */
export const PoolCharts = ({ name, node }: { readonly name: string; readonly node?: string | undefined }) => {
  const { period, setPeriod } = usePeriod('week');
  const query = useQuery(useTRPC().history.pool.queryOptions({ name, node, ...toPeriodInput(period) }, PERIOD_QUERY));
  const charts = useMemo(() => buildHistoryCharts(POOL_CHARTS, query.data), [query.data]);
  const marks = useMarks({ kind: 'pool', name }, period);
  return (
    <HistoryPanel
      title={node === undefined ? 'Metrics' : `Metrics on ${node}`}
      emptyText="The used space is recorded while a host can access the pool."
      {...{ query, charts, marks, period, setPeriod }}
    />
  );
};
