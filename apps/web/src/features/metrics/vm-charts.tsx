'use client';

import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { Activity } from 'lucide-react';
import { useMemo } from 'react';
import { ListState } from '../../components/list-state';
import { useApi, useTRPC } from '../../lib/api-context';
import { derivedQueryKey } from '../../lib/query-options';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ChartFigure } from './chart-figure';
import { buildVmCharts } from './vm-series';

const POLL_MS = 5_000;
/** The minimum length of the time axis. */
const MIN_RANGE_SECONDS = 300;

/** The Metrics tab of a VM. Charts the CPU, memory, disk and network usage that the VM's node measures. */
export const VmCharts = ({ vm }: { readonly vm: Vm }) => {
  const { id, fullName: name } = vm.metadata;
  const { cpus } = vm.spec;
  const { node, pid } = vm.status;
  const api = useApi();
  const trpc = useTRPC();
  const query = useQuery({
    // The ID is part of the key, because a new VM can reuse the name of a deleted VM.
    queryKey: derivedQueryKey(trpc.vms.metrics.pathKey(), { id }),
    queryFn: ({ signal }) => api.vms.metrics.query({ name }, { signal }),
    refetchInterval: POLL_MS,
  });
  const charts = useMemo(() => buildVmCharts(query.data?.samples ?? [], cpus), [query.data, cpus]);
  const times = charts[0]?.times ?? [];
  const end = times.at(-1) ?? 0;
  const range = [Math.min(times[0] ?? end, end - MIN_RANGE_SECONDS), end] as const;
  const empty = (
    <Empty icon={Activity} title="No data yet">
      <p>
        {pid === null
          ? 'Metrics are collected only while the VM is running.'
          : 'The first metrics appear within 30 seconds.'}
      </p>
    </Empty>
  );
  return (
    <Panel title="Metrics" note={`measured on node ${node}`} flush>
      <ListState query={query} subject="The metrics" isEmpty={times.length === 0} empty={empty}>
        <div className="grid grid-cols-1 gap-px overflow-hidden rounded-b-xl bg-line lg:grid-cols-2">
          {charts.map((chart) => (
            <ChartFigure key={chart.id} chart={pid === null ? { ...chart, isPast: true } : chart} range={range} />
          ))}
        </div>
      </ListState>
    </Panel>
  );
};
