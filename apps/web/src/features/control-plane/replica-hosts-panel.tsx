import type { HostStats, HostsOutput } from '@quorate/core/api/diagnostics';
import { bundleFileName } from '@quorate/core/health/bundle-name';
import { useMutation, useQuery } from '@tanstack/react-query';
import { Download } from 'lucide-react';
import type { ReactNode } from 'react';
import { ReadFailure } from '../../components/failure-notice';
import { HostLink } from '../../components/host-link';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural, formatRoundTrip, formatSpan } from '../../lib/format';
import { ABORT_ON_UNMOUNT, LIVE } from '../../lib/query-options';
import { saveFile } from '../../lib/save-file';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';

/** Shows the host stats of all replicas, with a button that downloads a debug bundle. */
export const ReplicaHostsPanel = () => {
  const { diagnostics } = useApi();
  const trpc = useTRPC();
  const query = useQuery(
    trpc.diagnostics.hosts.queryOptions(undefined, {
      ...ABORT_ON_UNMOUNT,
      ...LIVE,
    }),
  );
  const bundle = useMutation({
    mutationFn: () => diagnostics.bundle.query(),
    onSuccess: (contents) =>
      saveFile(bundleFileName(contents), new Blob([JSON.stringify(contents, null, 1)], { type: 'application/json' })),
    gcTime: 0,
  });
  // The download changes nothing, so it stays available while the cluster is read-only.
  const disabledReason = usePageContext().currentUser.role === 'admin' ? null : 'This action requires the admin role.';
  const hosts = query.data?.hosts ?? [];
  return (
    <Panel
      title="Replica hosts"
      actions={
        <Button
          size="small"
          icon={Download}
          disabledReason={disabledReason}
          busy={bundle.isPending}
          onClick={() => bundle.mutate()}
        >
          Download debug bundle
        </Button>
      }
      flush
    >
      {bundle.error !== null && (
        <div className="p-4">
          <ReadFailure error={bundle.error} subject="The debug bundle" />
        </div>
      )}
      <ListState query={query} subject="The host metrics" isEmpty={hosts.length === 0}>
        <DataTable label="Replica hosts" isWide rows={hosts} getRowId={(host) => host.replica} columns={COLUMNS} />
      </ListState>
    </Panel>
  );
};

const TwoLines = ({ first, second }: { readonly first: string; readonly second: string }) => (
  <span className="flex flex-col whitespace-nowrap tabular-nums">
    {first}
    <span className="text-xs font-normal text-faint">{second}</span>
  </span>
);

type Host = HostsOutput['hosts'][number];

const ProcessUsage = ({ usage }: { readonly usage: HostStats['etcd'] }) =>
  usage === null ? (
    <span className="text-faint">No data</span>
  ) : (
    <TwoLines first={`${usage.cpuPercent}% CPU`} second={formatBytes(usage.residentBytes)} />
  );

/** Creates a column that is empty for a replica that does not respond. */
const statsColumn = (header: string, cell: (stats: HostStats) => ReactNode): Column<Host> => ({
  header,
  cell: ({ vitals }) => vitals && cell(vitals),
});

const COLUMNS: readonly Column<Host>[] = [
  {
    header: 'Replica',
    cell: ({ replica, vitals, problem }) => (
      <span className="flex flex-col items-start" title={vitals?.system}>
        <HostLink name={replica} />
        {vitals === null ? (
          <span className="max-w-72 min-w-48 text-xs text-warning">{problem}</span>
        ) : (
          <span className="text-xs whitespace-nowrap text-faint">
            {vitals.hostName}, up {formatSpan(vitals.uptimeSeconds * 1_000)}
          </span>
        )}
      </span>
    ),
  },
  statsColumn('CPU', ({ cpu }) => (
    <TwoLines
      first={`${cpu.busyPercent}% of ${formatPlural(cpu.count, 'CPU')}`}
      second={`load ${cpu.load.toFixed(2)}`}
    />
  )),
  statsColumn('Free memory', ({ memory }) => (
    <TwoLines first={formatBytes(memory.availableBytes)} second={`of ${formatBytes(memory.totalBytes)}`} />
  )),
  statsColumn('Free disk space', ({ disks }) =>
    disks.map(({ path, use, freeBytes, totalBytes }) => (
      <TwoLines key={path} first={formatBytes(freeBytes)} second={`of ${formatBytes(totalBytes)} (${use})`} />
    )),
  ),
  statsColumn('quorated', ({ daemon }) => <ProcessUsage usage={daemon} />),
  statsColumn('etcd', ({ etcd }) => <ProcessUsage usage={etcd} />),
  statsColumn('Clock offset', ({ clockOffsetMs }) => (
    <TwoLines
      first={clockOffsetMs === 0 ? 'In sync' : formatRoundTrip(Math.abs(clockOffsetMs))}
      second={clockOffsetMs === 0 ? '' : clockOffsetMs > 0 ? 'ahead' : 'behind'}
    />
  )),
  statsColumn('Latency', ({ roundTrips }) =>
    roundTrips.map(({ to, ms }) => (
      <span key={to} className={`block text-xs leading-5 whitespace-nowrap ${ms === null ? 'text-warning' : ''}`}>
        {to}: {ms === null ? 'no response' : formatRoundTrip(ms)}
      </span>
    )),
  ),
];
