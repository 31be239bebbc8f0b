import type { Pool, PoolScanResult, PoolTask } from '@quorate/core/api/pools';
import { formatDiskIo, formatFileSystem } from '@quorate/core/nodes/pool-file-system';
import { FENCING_TEXTS } from '@quorate/core/storage/fencing';
import { POOL_TYPES } from '@quorate/core/storage/pool-types';
import { Plus } from 'lucide-react';
import { useState } from 'react';
import { CellLine, CellWarning, MetadataMark } from '../../components/cell-parts';
import { ClusterLink, ComputeFailure, JobNotice } from '../../components/compute-components';
import { DeleteResourceDialog } from '../../components/delete-resource-dialog';
import { Help } from '../../components/help';
import { useLabelsEditor } from '../../components/labels-editor';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, usePools } from '../../lib/compute-queries';
import { formatBytes, formatList, formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { useOpenDialog } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import { PoolDialog } from './pool-dialogs';

type PoolAction = 'scan' | 'toggle-default' | 'edit' | 'delete';
type OpenDialog =
  { readonly action: 'edit'; readonly pool: Pool | null } | { readonly action: 'delete'; readonly pool: Pool };

/**
 * Lists each storage pool with its free space, its state and its actions. With `name`, it shows only that pool, for the
 * pool's page.
 */
export const PoolsPanel = ({ name: selected }: { readonly name?: string }) => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const query = usePools();
  const [openDialog, setOpenDialog] = useOpenDialog<OpenDialog>({ action: 'edit', pool: null });
  const [scanTask, setScanTask] = useState<PoolTask | null>(null);
  const scan = useComputeMutation({
    run: (name: string, idempotency) => api.pools.scan.mutate({ name }, idempotency),
    onSuccess: (task) => setScanTask(task),
  });
  const setDefault = useComputeMutation({
    run: (input: { name: string; spec: { default: boolean } }, idempotency) =>
      api.pools.update.mutate(input, idempotency),
  });
  const pools = query.data?.items.filter(({ metadata }) => (selected ?? metadata.name) === metadata.name) ?? [];
  const onClose = (): void => setOpenDialog(null);
  const handleAction = (pool: Pool, action: PoolAction): void => {
    if (action === 'scan') scan.mutate(pool.metadata.name);
    else if (action === 'toggle-default')
      setDefault.mutate({ name: pool.metadata.name, spec: { default: !pool.spec.default } });
    else setOpenDialog({ action, pool });
  };
  const createButton = (
    <Button
      size="small"
      variant="primary"
      icon={Plus}
      disabledReason={disabledReason}
      onClick={() => setOpenDialog({ action: 'edit', pool: null })}
    >
      Create pool
    </Button>
  );
  return (
    <>
      {scanTask && (
        <JobNotice
          key={scanTask.jobId}
          jobId={scanTask.jobId}
          title={`Scanning ${scanTask.name}`}
          renderSuccess={({ result }) => <ScanResultNotice {...(result as PoolScanResult)} />}
        />
      )}
      <ComputeFailure failure={scan.failure} errorTitle={`Failed to scan storage pool ${scan.variables}`} />
      <ComputeFailure failure={setDefault.failure} errorTitle="Failed to change the default storage pool" />
      <Panel title={selected ? 'Settings and state' : 'Pools'} actions={!selected && createButton} flush>
        <ListState query={query} subject="The storage pools" isEmpty={pools.length === 0}>
          <DataTable
            label="Storage pools"
            rows={pools}
            getRowId={({ metadata }) => metadata.name}
            columns={selected ? [...COLUMNS, ...DETAIL_COLUMNS] : COLUMNS}
            actions={(pool) => <PoolMenu pool={pool} onAction={(action) => handleAction(pool, action)} />}
          />
        </ListState>
      </Panel>
      {openDialog?.action === 'edit' && <PoolDialog pool={openDialog.pool} onClose={onClose} />}
      {openDialog?.action === 'delete' && (
        <DeleteResourceDialog kind="pools" name={openDialog.pool.metadata.name} onClose={onClose}>
          The storage pool will be deleted from the cluster. The data in its directory or Ceph pool is kept.
        </DeleteResourceDialog>
      )}
    </>
  );
};

const ScanResultNotice = ({ pool, volumes, discovered, missing, skippedNodes }: PoolScanResult) => (
  <Notice
    tone={missing > 0 || skippedNodes.length > 0 ? 'warning' : 'ok'}
    role="status"
    title={`Storage pool ${pool} has ${formatPlural(volumes, 'volume')}: ${discovered} new, ${missing} missing`}
  >
    {skippedNodes.length > 0 && <p>These hosts did not respond and were skipped: {formatList(skippedNodes)}.</p>}
  </Notice>
);

const COLUMNS: readonly Column<Pool>[] = [
  {
    header: 'Name',
    cell: ({ metadata, spec }) => (
      <CellLine>
        <ClusterLink href={pageLink('/storage', { name: metadata.name })}>{metadata.name}</ClusterLink>
        {spec.default && <span className="text-soft">(default)</span>}
        <MetadataMark metadata={metadata} />
      </CellLine>
    ),
    sortValue: ({ metadata }) => metadata.name,
  },
  { header: 'State', cell: (pool) => <PoolState {...pool} /> },
  { header: 'Shared', cell: (pool) => <SharingStatus {...pool} />, sortValue: ({ spec }) => spec.shared },
  { header: 'Capacity', cell: (pool) => <PoolCapacity {...pool} /> },
  {
    header: 'VMs',
    align: 'right',
    cell: ({ status }) => status.vms.length,
    sortValue: ({ status }) => status.vms.length,
  },
];
/** The further columns on the page of one pool. */
const DETAIL_COLUMNS: readonly Column<Pool>[] = [
  { header: 'Path', truncate: 'wide', cell: ({ spec }) => spec.path ?? 'Data directory' },
  {
    header: 'Last scan',
    cell: ({ status: { lastScan } }) => (lastScan === null ? 'never' : <RelativeTime at={lastScan.at} />),
    sortValue: ({ status }) => status.lastScan?.at,
  },
];

const PoolMenu = ({ pool, onAction }: { readonly pool: Pool; readonly onAction: (action: PoolAction) => void }) => {
  const { disabledReasonFor } = usePageContext();
  const { name, isBuiltIn } = pool.metadata;
  const editDisabledReason =
    disabledReasonFor('admin') ?? (isBuiltIn ? 'The built-in pool exists on every host and cannot be changed.' : null);
  const yaml = useYamlView('StoragePool');
  const labels = useLabelsEditor('pools', () => editDisabledReason);
  return (
    <>
      <ActionMenu
        name={name}
        actions={[
          { label: 'Scan', disabledReason: disabledReasonFor('operator'), onSelect: () => onAction('scan') },
          { label: 'Edit…', disabledReason: editDisabledReason, onSelect: () => onAction('edit') },
          {
            label: pool.spec.default ? 'Stop using as default' : 'Use as default for new VMs',
            disabledReason: editDisabledReason,
            onSelect: () => onAction('toggle-default'),
          },
          labels.getAction(pool.metadata),
          yaml.getAction(name),
          {
            label: 'Delete…',
            disabledReason: editDisabledReason,
            isDanger: true,
            onSelect: () => onAction('delete'),
          },
        ]}
      />
      {yaml.dialog}
      {labels.dialog}
    </>
  );
};

const SharingStatus = ({ spec: { type, shared }, status: { fencing } }: Pool) => {
  const { capabilities, label } = POOL_TYPES[type];
  if (capabilities.isAlwaysShared) return <StatusLabel tone="ok">{`Yes, ${label}`}</StatusLabel>;
  if (!shared) return <span className="text-soft">No</span>;
  if (fencing !== 'confirmation') return <StatusLabel tone={fencing ? 'ok' : 'neutral'}>Yes</StatusLabel>;
  return (
    <CellLine>
      <StatusLabel tone="warning">Yes, failover needs confirmation</StatusLabel>
      <Help topic="failover" text={`A failover ${FENCING_TEXTS.confirmation}.`} to="guides/vm-high-availability" />
    </CellLine>
  );
};

/** Returns a sentence for each reason why VMs on some of the nodes do not use direct I/O with io_uring. */
const describeSlowDiskIo = (nodes: Pool['status']['nodes']): string[] => {
  const slow = nodes.flatMap(({ node, diskIo }) => (diskIo?.reason ? { node, text: formatDiskIo(diskIo) } : []));
  return [...new Set(slow.map(({ text }) => text))].map((text) => {
    const names = slow.flatMap((entry) => (entry.text === text ? entry.node : []));
    return `On ${formatList(names)}: ${text}`;
  });
};

/** Names the hosts on which the pool is not ready. The help has the NFS version and the causes of slow disk I/O. */
const PoolState = ({ metadata: { name }, status: { nodes, lastScan } }: Pool) => {
  const ready = nodes.filter(({ state }) => state === 'ready');
  const problems = nodes
    .filter(({ state }) => state !== 'ready')
    .map(({ node, state, problem }) =>
      state === 'unusable' ? `Unusable on ${node}: ${problem}` : `No response on ${node}`,
    );
  const notes = [
    ...new Set(ready.flatMap(({ fileSystem }) => (fileSystem?.nfsVersion ? formatFileSystem(fileSystem) : []))),
    ...describeSlowDiskIo(ready),
  ];
  return (
    <CellLine>
      {problems.length === 0 ? formatPlural(ready.length, 'host') : `${ready.length} of ${nodes.length} hosts`}
      {lastScan !== null && lastScan.missing > 0 && (
        <StatusLabel tone="critical">{formatPlural(lastScan.missing, 'volume')} missing</StatusLabel>
      )}
      <CellWarning text={problems.join('. ')} />
      {notes.length > 0 && <Help topic={`pool ${name}`} text={notes.join('. ')} />}
    </CellLine>
  );
};

/** The hosts of a local pool fill up separately, so the meter shows the host with the least free space. */
const PoolCapacity = ({ metadata: { name }, spec: { shared }, status: { nodes } }: Pool) => {
  const ready = nodes.filter(({ state }) => state === 'ready');
  const [fullest] = ready.toSorted((a, b) => (a.freeBytes ?? 0) - (b.freeBytes ?? 0));
  if (fullest === undefined) return null;
  const freeBytes = fullest.freeBytes ?? 0;
  const percent = fullest.totalBytes ? 100 * (1 - freeBytes / fullest.totalBytes) : 0;
  return (
    <CellLine>
      <span className="w-16 shrink-0">
        <ProgressBar
          label={`Space used in pool ${name}`}
          percent={percent}
          tone={percent > 90 ? 'warning' : 'accent'}
        />
      </span>
      {formatBytes(freeBytes)} free{!shared && ` on ${fullest.node}`}
    </CellLine>
  );
};
