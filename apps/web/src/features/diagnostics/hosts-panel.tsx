'use client';

import type { HostStats, HostsOutput } from '@quorate/core/api/diagnostics';
import { bundleFileName } from '@quorate/core/health/bundle-name';
import { useMutation, useQuery } from '@tanstack/react-query';
import { Download } from 'lucide-react';
import { ReadFailure } from '../../components/failure-notice';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural, formatRoundTrip, formatSpan } from '../../lib/format';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';
import { saveFile } from '../../lib/save-file';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { Cell, Head, RowHead, Table } from '../../ui/table';

const POLL_MS = 3_000;
const COLUMNS = ['CPU', 'Free memory', 'Free disk space', 'quorated', 'etcd', 'Clock offset', 'Latency'];

/** Shows the host stats of every replica, with a button that downloads a debug bundle. */
export const ReplicaHostsPanel = () => {
  const { diagnostics } = useApi();
  const trpc = useTRPC();
  const query = useQuery(
    trpc.diagnostics.hosts.queryOptions(undefined, {
      ...ABORT_ON_UNMOUNT,
      refetchInterval: POLL_MS,
      refetchIntervalInBackground: false,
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
        <Table label="Replica hosts" head={['Replica', ...COLUMNS].map((title) => <Head key={title}>{title}</Head>)}>
          {hosts.map((host) => (
            <HostRow key={host.replica} host={host} />
          ))}
        </Table>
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

const HostRow = ({ host: { replica, vitals: stats, problem } }: { readonly host: HostsOutput['hosts'][number] }) => (
  <tr>
    <RowHead>
      <span className="font-semibold" title={stats?.system}>
        <TwoLines
          first={replica}
          second={stats === null ? '' : `${stats.hostName}, up ${formatSpan(stats.uptimeSeconds * 1_000)}`}
        />
      </span>
    </RowHead>
    {stats === null ? (
      <td colSpan={COLUMNS.length} className="px-3 py-2 text-warning 2xl:px-4">
        {problem}
      </td>
    ) : (
      <HostStatCells vitals={stats} />
    )}
  </tr>
);

const ProcessCell = ({ used: usage }: { readonly used: HostStats['etcd'] }) => (
  <Cell>
    {usage === null ? (
      <span className="text-faint">No data</span>
    ) : (
      <TwoLines first={`${usage.cpuPercent}% CPU`} second={formatBytes(usage.residentBytes)} />
    )}
  </Cell>
);

const HostStatCells = ({
  vitals: { cpu, memory, disks, daemon, etcd, clockOffsetMs, roundTrips },
}: {
  readonly vitals: HostStats;
}) => (
  <>
    <Cell>
      <TwoLines
        first={`${cpu.busyPercent}% of ${formatPlural(cpu.count, 'CPU')}`}
        second={`load ${cpu.load.toFixed(2)}`}
      />
    </Cell>
    <Cell>
      <TwoLines first={formatBytes(memory.availableBytes)} second={`of ${formatBytes(memory.totalBytes)}`} />
    </Cell>
    <Cell>
      {disks.map(({ path, use, freeBytes, totalBytes }) => (
        <TwoLines key={path} first={formatBytes(freeBytes)} second={`of ${formatBytes(totalBytes)} (${use})`} />
      ))}
    </Cell>
    <ProcessCell used={daemon} />
    <ProcessCell used={etcd} />
    <Cell>
      <TwoLines
        first={clockOffsetMs === 0 ? 'In sync' : formatRoundTrip(Math.abs(clockOffsetMs))}
        second={clockOffsetMs === 0 ? '' : clockOffsetMs > 0 ? 'ahead' : 'behind'}
      />
    </Cell>
    <Cell>
      {roundTrips.map(({ to, ms }) => (
        <span key={to} className={`block text-xs leading-5 whitespace-nowrap ${ms === null ? 'text-warning' : ''}`}>
          {to}: {ms === null ? 'no response' : formatRoundTrip(ms)}
        </span>
      ))}
    </Cell>
  </>
);
