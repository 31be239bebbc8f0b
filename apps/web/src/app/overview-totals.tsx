import type { VmSummary } from '@quorate/core/api/vm-summary';
import { RECENT_BACKUP_DAYS } from '@quorate/core/safety/backup-gap';
import { toHostUsage } from '@quorate/core/safety/describe-safety';
import type { VmState } from '@quorate/core/vms/vm';
import { useQuery } from '@tanstack/react-query';
import { Archive, Cpu, HardDrive, type LucideIcon, MemoryStick, Monitor } from 'lucide-react';
import type { ReactNode } from 'react';
import { usePageContext } from '../components/page-context';
import { PageLink } from '../components/page-link';
import { VM_STATE_DISPLAY } from '../features/vms/describe-vm';
import { useTRPC } from '../lib/api-context';
import { useHostLoad, useSafety } from '../lib/compute-queries';
import { formatBytes, formatCount } from '../lib/format';
import { useLive } from '../lib/live/live-context';
import { pageLink } from '../lib/page-link';
import { useProjectOptions } from '../lib/project-context';
import { LIVE } from '../lib/query-options';
import { ProgressBar } from '../ui/progress-bar';
import { StatusLabel } from '../ui/status-label';

/** All states, starting with `running`. */
const STATES = Object.keys(VM_STATE_DISPLAY) as VmState[];
/** The share of a resource above which its bar has the warning color. */
const WARNING_PERCENT = 90;

/**
 * The overview's summary of VMs by state, of their backups, and of the use of CPU, memory and storage. Each tile links to the
 * page with the details. The usage is that of whole hosts, and the VMs and their allocations are those of the current
 * project. A cluster without nodes and VMs has no summary.
 */
export const Totals = () => {
  const trpc = useTRPC();
  const enabled = useLive().status?.quorum.hasQuorum === true;
  const options = { ...useProjectOptions(), enabled, ...LIVE };
  const { isStale } = usePageContext();
  // After an error, old data is shown only while the status line says that the page is out of date.
  const getData = <Data,>(query: { data: Data | undefined; isError: boolean }): Data | undefined =>
    query.isError && !isStale ? undefined : query.data;
  const summaryQuery = useQuery(trpc.vms.summary.queryOptions(undefined, options));
  const nodesQuery = useQuery(trpc.nodes.list.queryOptions({}, LIVE));
  const summary = getData(summaryQuery);
  const load = useHostLoad();
  const vms = useSafety().report?.vms;
  const nodes = getData(nodesQuery)?.items;
  if (!enabled || (nodes?.length === 0 && !summary?.total)) return null;
  const reports = (nodes ?? []).flatMap(({ metadata, status }) => {
    const metrics = status.isAlive ? load.get(metadata.name) : undefined;
    return metrics === undefined ? [] : [{ ...toHostUsage(metrics), status }];
  });
  const cpuPercent = averageBySize(reports.map(({ cpuPercent, status }) => [cpuPercent, status.cpus]));
  const memoryPercent = averageBySize(reports.map(({ memoryPercent, status }) => [memoryPercent, status.memoryBytes]));
  const storage = summary?.storageBytes;
  const storagePercent = storage?.total && storage.used !== null ? (100 * storage.used) / storage.total : null;
  return (
    <section aria-label="Totals">
      <ul className="grid grid-cols-2 gap-px overflow-hidden rounded-xl border border-line bg-line shadow-panel md:grid-cols-4 xl:grid-cols-6">
        <VmsTile summary={summary} />
        <Tile
          icon={Archive}
          name="Backups"
          href={
            vms?.withoutBackup
              ? pageLink('/backups', { tab: 'policies', without: 'verified-backup' })
              : pageLink('/backups')
          }
          value={vms && `${formatCount(vms.total - vms.withoutBackup)} of ${formatCount(vms.total)} VMs`}
        >
          <span title="VMs that need no backup count as verified.">verified in the last {RECENT_BACKUP_DAYS} days</span>
        </Tile>
        <UsageTile icon={Cpu} name="CPUs" href={pageLink('/hosts')} percent={cpuPercent}>
          {summary && describeAllocation(summary.cpus, formatCount)}
        </UsageTile>
        <UsageTile icon={MemoryStick} name="Memory" href={pageLink('/hosts')} percent={memoryPercent}>
          {summary && describeAllocation(summary.memoryBytes, formatBytes)}
        </UsageTile>
        <UsageTile icon={HardDrive} name="Storage" href={pageLink('/storage')} percent={storagePercent}>
          {storage && describeStorage(storage)}
        </UsageTile>
      </ul>
    </section>
  );
};

/** Averages percentages, weighted by the size of each host. Returns null if no host has reported a value. */
const averageBySize = (hosts: readonly (readonly [percent: number | null, size: number])[]): number | null => {
  const measured = hosts.filter(([percent]) => percent !== null);
  const totalSize = measured.reduce((sum, [, size]) => sum + size, 0);
  return totalSize === 0 ? null : measured.reduce((sum, [percent, size]) => sum + (percent ?? 0) * size, 0) / totalSize;
};

const VmsTile = ({ summary }: { readonly summary: VmSummary | undefined }) => (
  <li className="col-span-2 flex min-w-0 flex-col gap-0.5 bg-surface px-4 py-2 md:max-xl:col-span-4">
    <PageLink href={pageLink('/vms')} className="flex flex-col gap-0.5 self-start rounded-sm hover:underline">
      <TileHeading icon={Monitor} name="VMs" value={summary && `${formatCount(summary.total)} total`} />
    </PageLink>
    <span className="flex min-h-6 flex-wrap items-center gap-x-3 text-xs">
      {STATES.map((state) => {
        const count = summary?.byState[state] ?? 0;
        const { label, tone } = VM_STATE_DISPLAY[state];
        return (
          count > 0 && (
            <PageLink
              key={state}
              href={pageLink('/vms', { state })}
              className="flex min-h-6 rounded-sm hover:underline"
            >
              <StatusLabel tone={tone}>
                {formatCount(count)} {label}
              </StatusLabel>
            </PageLink>
          )
        );
      })}
      {summary !== undefined && summary.stale > 0 && (
        <StatusLabel tone="warning">{formatCount(summary.stale)} on unresponsive hosts</StatusLabel>
      )}
    </span>
  </li>
);

type HeadingProps = {
  readonly icon: LucideIcon;
  readonly name: string;
  /** Undefined while the data is loading or unavailable. */
  readonly value: string | undefined;
};

const TileHeading = ({ icon: Icon, name, value }: HeadingProps) => (
  <>
    <span className="flex items-center gap-1.5 text-xs text-faint">
      <Icon aria-hidden className="size-3.5 shrink-0" />
      {name}
    </span>
    <span className="text-lg leading-snug font-semibold tabular-nums">{value ?? '–'}</span>
  </>
);

type TileProps = HeadingProps & { readonly href: string; readonly children: ReactNode };

const Tile = ({ href, children, ...heading }: TileProps) => (
  <li className="min-w-0 bg-surface">
    <PageLink
      href={href}
      className="flex size-full flex-col gap-0.5 px-4 py-2 hover:bg-raised focus-visible:-outline-offset-2"
    >
      <TileHeading {...heading} />
      <div className="flex flex-col gap-1 text-xs text-soft">{children}</div>
    </PageLink>
  </li>
);

const describeAllocation = ({ allocated, total }: VmSummary['cpus'], format: (amount: number) => string): string =>
  `${format(allocated)}${total ? ` of ${format(total)}` : ''} allocated`;

/** The used space includes everything on the file systems of the pools, so it can far exceed the VMs' disks. */
const describeStorage = ({ allocated, used, total }: VmSummary['storageBytes']) => (
  <span>
    {total && used !== null ? `${formatBytes(used)} of ${formatBytes(total)} by all files` : null}
    <span className="block">{formatBytes(allocated)} allocated to VMs</span>
  </span>
);

type UsageTileProps = Omit<TileProps, 'value'> & { readonly percent: number | null };

const UsageTile = ({ percent, children, ...tile }: UsageTileProps) => (
  <Tile {...tile} value={percent === null ? undefined : `${Math.round(percent)}% used`}>
    {percent !== null && (
      <ProgressBar
        label={`${tile.name} used`}
        percent={percent}
        tone={percent > WARNING_PERCENT ? 'warning' : 'accent'}
      />
    )}
    {children}
  </Tile>
);
