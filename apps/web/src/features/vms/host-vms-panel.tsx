import type { Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Monitor } from 'lucide-react';
import { LINK_CLASSES, VmLink } from '../../components/compute-components';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { formatBytes } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { useProjectOptions } from '../../lib/project-context';
import { LIVE, PAGINATED } from '../../lib/query-options';
import { getFullName } from '../../lib/resources';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { VmStateMark } from './vm-state-mark';

const PAGE_SIZE = 100;
const NUMBER = { align: 'right', isDescendingFirst: true } as const;

const formatCpuUsage = ({ status: { usage } }: Vm): string =>
  usage === null || usage.cpuPercent === null ? '' : `${Math.round(usage.cpuPercent)}%`;

const COLUMNS: readonly Column<Vm>[] = [
  { header: 'Name', truncate: 'wide', cell: (vm) => <VmLink name={getFullName(vm)} />, sortValue: getFullName },
  { header: 'State', cell: (vm) => <VmStateMark vm={vm} />, sortValue: ({ status }) => status.state },
  { header: 'HA', cell: ({ spec }) => (spec.ha ? 'on' : 'off'), sortValue: ({ spec }) => Boolean(spec.ha) },
  { ...NUMBER, header: 'vCPUs', cell: ({ spec }) => spec.cpus, sortValue: ({ spec }) => spec.cpus },
  { ...NUMBER, header: 'CPU usage', cell: formatCpuUsage, sortValue: ({ status }) => status.usage?.cpuPercent },
  {
    ...NUMBER,
    header: 'Memory',
    cell: ({ spec }) => formatBytes(toBytes(spec.memory)),
    sortValue: ({ spec }) => toBytes(spec.memory),
  },
];

/** Lists the VMs of the selected project that are assigned to one node. */
export const HostVmsPanel = ({ node }: { readonly node: string }) => {
  const projectOptions = useProjectOptions();
  const { project } = projectOptions.trpc.context;
  const query = useInfiniteQuery(
    useTRPC().vms.list.infiniteQueryOptions({ node, limit: PAGE_SIZE }, { ...PAGINATED, ...projectOptions, ...LIVE }),
  );
  const vms = query.data?.pages.flatMap(({ items }) => items) ?? [];
  const scope = project === undefined ? '' : ` of project ${project}`;
  return (
    <Panel
      title="VMs"
      note={project && `Project ${project}`}
      actions={
        <PageLink href={pageLink('/vms', { node })} className={`text-xs ${LINK_CLASSES}`}>
          Manage in the VM list
        </PageLink>
      }
      flush
    >
      <ListState
        query={query}
        subject="The VMs"
        isEmpty={vms.length === 0}
        empty={<Empty icon={Monitor} title={`This host has no VMs${scope}`} />}
        loadMoreLabel="Show more VMs"
      >
        <DataTable
          label={`VMs on ${node}`}
          isWide
          rows={vms}
          getRowId={({ metadata }) => metadata.id}
          columns={COLUMNS}
          isPartial={query.hasNextPage}
        />
      </ListState>
    </Panel>
  );
};
