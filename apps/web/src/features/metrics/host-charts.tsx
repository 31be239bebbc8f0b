import type { BusiestVmsOutput } from '@quorate/core/api/history';
import type { HistoryUnit, VmMetricId } from '@quorate/core/api/history-metrics';
import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { Help } from '../../components/help';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { formatSpan } from '../../lib/format';
import { useQueryParams } from '../../lib/use-query-params';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { UNITS } from './chart-series';
import { HistoryPanel } from './history-panel';
import { buildHistoryCharts, HOST_CHARTS } from './history-series';
import { type Period, toPeriodInput, withPeriod } from './period';
import { useMarks } from './use-marks';
import { PERIOD_QUERY, usePeriod } from './use-period';

type BusyVm = BusiestVmsOutput['vms'][number];

/** The charts mark the migrations and backups of this many VMs. */
const MAX_VMS = 100;
const VISIBLE_VMS = 10;
const RANKINGS: readonly { readonly id: VmMetricId; readonly header: string; readonly unit: HistoryUnit }[] = [
  { id: 'cpuCores', header: 'CPUs used', unit: 'count' },
  { id: 'cpuWaitPercent', header: 'CPU wait', unit: 'percent' },
  { id: 'memoryUsedBytes', header: 'Memory', unit: 'bytes' },
  { id: 'diskReadBytesPerSecond', header: 'Disk read', unit: 'bytesPerSecond' },
  { id: 'diskWriteBytesPerSecond', header: 'Disk write', unit: 'bytesPerSecond' },
  { id: 'networkReceiveBytesPerSecond', header: 'Network in', unit: 'bytesPerSecond' },
  { id: 'networkSendBytesPerSecond', header: 'Network out', unit: 'bytesPerSecond' },
];

/** Charts the history of a host, and lists its busiest VMs for the same period. The URL parameter `by` ranks them. */
export const HostCharts = ({ name }: { readonly name: string }) => {
  const trpc = useTRPC();
  const { period, setPeriod } = usePeriod();
  const [searchParams, updateSearchParams] = useQueryParams();
  const by = RANKINGS.find(({ id }) => id === searchParams.get('by'))?.id ?? 'cpuCores';
  const input = { name, ...toPeriodInput(period) };
  const query = useQuery(trpc.history.host.queryOptions(input, PERIOD_QUERY));
  const busiest = useQuery(trpc.history.busiestVms.queryOptions({ ...input, by, limit: MAX_VMS }, PERIOD_QUERY));
  const vms = busiest.data?.vms ?? [];
  const charts = useMemo(() => buildHistoryCharts(HOST_CHARTS, query.data), [query.data]);
  const marks = useMarks({ kind: 'host', name, vmIds: vms.map(({ id }) => id).sort() }, period);
  return (
    <>
      <HistoryPanel
        title="Metrics"
        emptyText="Metrics are recorded while Quorate is running on the host."
        {...{ query, charts, marks, period, setPeriod }}
      />
      {!busiest.data?.offReason && (
        <Panel
          title="Busiest VMs"
          note={<Help topic="the busiest VMs" text="Averages in the time range of the graphs, ranked by total use." />}
          flush
        >
          <ListState
            query={busiest}
            subject="The busiest VMs"
            isEmpty={vms.length === 0}
            empty={<p className="text-soft">No VM was measured on this host in this time range.</p>}
          >
            <DataTable
              label="Busiest VMs"
              rows={vms.slice(0, VISIBLE_VMS)}
              getRowId={({ id }) => id}
              columns={buildColumns(period)}
              serverSort={{
                value: { id: by, desc: true },
                onChange: (sort) => sort !== null && updateSearchParams({ by: sort.id }),
              }}
            />
          </ListState>
        </Panel>
      )}
    </>
  );
};

const buildColumns = (period: Period): Column<BusyVm>[] => [
  {
    header: 'VM',
    truncate: 'normal',
    cell: ({ name, isDeleted, seconds }) => (
      <span title={`Ran here for ${formatSpan(seconds * 1000)}`}>
        {isDeleted ? (
          `${name} (deleted)`
        ) : (
          <PageLink href={withPeriod(vmPagePath(name), period)} className={LINK_CLASSES}>
            {name}
          </PageLink>
        )}
      </span>
    ),
  },
  ...RANKINGS.map(
    ({ id, header, unit }): Column<BusyVm> => ({
      ...{ id, header, align: 'right', isDescendingFirst: true },
      sortValue: ({ metrics }) => metrics[id]?.average,
      cell: ({ metrics: { [id]: values } }) =>
        values === undefined ? (
          <span className="text-faint">no data</span>
        ) : (
          <span title={`Maximum: ${UNITS[unit].format(values.maximum)}`}>{UNITS[unit].format(values.average)}</span>
        ),
    }),
  ),
];
