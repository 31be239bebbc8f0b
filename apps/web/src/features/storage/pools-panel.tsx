'use client';

import type { Pool, PoolScanResult, PoolTask } from '@quorate/core/api/pools';
import { formatDiskIo, formatFileSystem } from '@quorate/core/nodes/pool-file-system';
import { POOL_TYPES } from '@quorate/core/storage/pool-types';
import { Plus } from 'lucide-react';
import { useState } from 'react';
import { ClusterLink, ComputeFailure, JobNotice, Meter, VmLinks } from '../../components/compute-components';
import { useLabelsEditor } from '../../components/labels-editor';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, usePools } from '../../lib/compute-queries';
import { formatBytes, formatList, formatPlural } from '../../lib/format';
import { useOpenDialog } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { DeletePoolDialog, PoolDialog } from './pool-dialogs';

type PoolAction = 'scan' | 'toggle-default' | 'edit' | 'delete';
type OpenDialog =
  | { readonly action: 'edit'; readonly pool: Pool | null }
  | { readonly action: 'delete'; readonly pool: Pool };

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
      <Panel title={selected ? 'Settings and state' : 'Storage pools'} actions={!selected && createButton} flush>
        <ListState query={query} subject="The storage pools" isEmpty={pools.length === 0}>
          <DataTable
            label="Storage pools"
            rows={pools}
            getRowId={({ metadata }) => metadata.name}
            columns={COLUMNS}
            actions={(pool) => <PoolMenu pool={pool} onAction={(action) => handleAction(pool, action)} />}
          />
        </ListState>
      </Panel>
      {openDialog?.action === 'edit' && <PoolDialog pool={openDialog.pool} onClose={onClose} />}
      {openDialog?.action === 'delete' && <DeletePoolDialog name={openDialog.pool.metadata.name} onClose={onClose} />}
    </>
  );
};

const ScanResultNotice = ({ pool, volumes, discovered, missing, skippedNodes }: PoolScanResult) => (
  <Notice
    tone={missing > 0 || skippedNodes.length > 0 ? 'warning' : 'ok'}
    role="status"
    title={`Storage pool ${pool} has ${formatPlural(volumes, 'volume')}: ${discovered} new, ${missing} missing`}
  >
    {skippedNodes.length > 0 && <p>These nodes did not respond and were skipped: {formatList(skippedNodes)}.</p>}
  </Notice>
);

const COLUMNS: readonly Column<Pool>[] = [
  {
    header: 'Name',
    cell: ({ metadata: { name }, spec: { path, default: isDefault } }) => (
      <>
        <ClusterLink href={`/storage?name=${name}`}>{name}</ClusterLink>
        <span className={`block min-w-32 text-xs wrap-anywhere text-soft ${path ? 'font-mono' : ''}`}>
          {path ?? "in each node's data directory"}
        </span>
        {isDefault && <StatusLabel tone="info">Default for new VMs</StatusLabel>}
      </>
    ),
    sortValue: ({ metadata }) => metadata.name,
  },
  { header: 'Shared', cell: (pool) => <SharingStatus {...pool} />, sortValue: ({ spec }) => spec.shared },
  { header: 'Capacity', cell: (pool) => <PoolCapacity {...pool} /> },
  { header: 'VMs', cell: ({ status }) => <VmLinks names={status.vms} />, sortValue: ({ status }) => status.vms.length },
  {
    header: 'Last scan',
    cell: ({ status: { lastScan } }) =>
      lastScan === null ? (
        <span className="text-faint">never</span>
      ) : (
        <>
          <RelativeTime at={lastScan.at} />
          <span className={`block text-xs whitespace-nowrap ${lastScan.missing > 0 ? 'text-critical' : 'text-soft'}`}>
            {lastScan.discovered} new, {lastScan.missing} missing
          </span>
        </>
      ),
    sortValue: ({ status }) => status.lastScan?.at,
  },
];

const PoolMenu = ({ pool, onAction }: { readonly pool: Pool; readonly onAction: (action: PoolAction) => void }) => {
  const { disabledReasonFor } = usePageContext();
  const { name, isBuiltIn } = pool.metadata;
  const editDisabledReason =
    disabledReasonFor('admin') ?? (isBuiltIn ? 'The built-in pool exists on every node and cannot be changed.' : null);
  const inUseReason = pool.status.vms.length > 0 ? 'The pool contains VM disks.' : null;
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
            disabledReason: editDisabledReason ?? inUseReason,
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

const SharingStatus = ({ spec: { type, shared }, status: { supportsLocks } }: Pool) => {
  const { capabilities, label } = POOL_TYPES[type];
  if (capabilities.isAlwaysShared) return <StatusLabel tone="ok">{`Yes, ${label}`}</StatusLabel>;
  if (!shared) return <span className="block min-w-32 text-soft">No, local to each node</span>;
  const explanation = supportsLocks
    ? 'File locking prevents a second node from opening a disk that is in use.'
    : supportsLocks === null
      ? 'Testing file locking requires two nodes.'
      : 'In the file locking test, a second node was able to open a disk that was in use.';
  return (
    <>
      <StatusLabel tone={supportsLocks ? 'ok' : supportsLocks === null ? 'neutral' : 'warning'}>
        {supportsLocks
          ? 'Yes, locking works'
          : supportsLocks === null
            ? 'Yes, locking not tested'
            : 'Yes, but locking does not work'}
      </StatusLabel>
      <span className="block max-w-56 text-xs text-soft">{explanation}</span>
    </>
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

/**
 * Shows a pool's free space, once for a shared pool and per node for a local pool, and the nodes on which the pool is
 * not ready.
 */
const PoolCapacity = ({ metadata: { name, isBuiltIn }, spec: { shared }, status: { nodes } }: Pool) => {
  const ready = nodes.filter(({ state }) => state === 'ready');
  return (
    <div className="flex flex-col gap-2">
      {nodes.length === 0 && <span className="text-faint">not available on any node</span>}
      {(shared ? ready.slice(0, 1) : ready).map(({ node, freeBytes, totalBytes }) => (
        <div key={node} className="flex items-start gap-x-3 max-sm:flex-col">
          <Meter
            label={`Space used in pool ${name} on ${node}`}
            used={(totalBytes ?? 0) - (freeBytes ?? 0)}
            total={totalBytes ?? 0}
          >
            {formatBytes(freeBytes ?? 0)} free
          </Meter>
          <span className="text-xs leading-5 text-soft sm:w-28 sm:shrink-0">
            on {shared ? formatList(ready.map((poolNode) => poolNode.node)) : node}
          </span>
        </div>
      ))}
      {[
        ...new Set(ready.flatMap(({ fileSystem }) => (fileSystem?.nfsVersion ? formatFileSystem(fileSystem) : []))),
        ...describeSlowDiskIo(ready),
      ].map((text) => (
        <span key={text} className="max-w-96 text-xs text-soft">
          {text}
        </span>
      ))}
      {nodes
        .filter(({ state }) => state !== 'ready')
        .map(({ node, state, problem }) => (
          <div key={node}>
            <StatusLabel tone={state === 'unusable' ? 'critical' : 'warning'}>
              {state === 'unusable'
                ? `unusable on ${node}`
                : `${node} ${isBuiltIn ? '' : 'or its storage '}is not responding`}
            </StatusLabel>
            {state === 'unusable' && <span className="block text-xs text-soft">{problem}</span>}
          </div>
        ))}
    </div>
  );
};
