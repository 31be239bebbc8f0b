'use client';

import type { Pool, PoolScanResult, PoolTask, PoolVolume } from '@quorate/core/api/pools';
import { formatFileSystem } from '@quorate/core/compute/pool-file-system';
import { POOL_TYPES } from '@quorate/core/compute/pool-types';
import { useQuery } from '@tanstack/react-query';
import { HardDrive, Plus } from 'lucide-react';
import { useState } from 'react';
import {
  ColumnHeads,
  ComputeFailure,
  JobNotice,
  LINK_CLASSES,
  Meter,
  VmLink,
  VmLinks,
} from '../../components/compute-components';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useYamlView } from '../../components/yaml-view';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation, usePools } from '../../lib/compute-queries';
import { formatBytes, formatCount, formatList, formatPlural } from '../../lib/format';
import { useOpenDialog, useQueryParams } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Drawer } from '../../ui/drawer';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { DeletePoolDialog, PoolDialog } from './pool-dialogs';

type PoolAction = 'show' | 'scan' | 'edit' | 'delete';
type OpenDialog =
  | { readonly action: 'edit'; readonly pool: Pool | null }
  | { readonly action: 'delete'; readonly pool: Pool };
const VOLUMES_PER_PAGE = 200;

/**
 * The content of the Storage page. Lists each storage pool with its free space and whether nodes share it. The `pool`
 * URL parameter opens a drawer with the pool's volumes.
 */
export const PoolsPanel = () => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const query = usePools();
  const [searchParams, updateSearchParams] = useQueryParams();
  const [openDialog, setOpenDialog] = useOpenDialog<OpenDialog>({ action: 'edit', pool: null });
  const [scanTask, setScanTask] = useState<PoolTask | null>(null);
  const scan = useComputeMutation({
    run: (name: string, idempotency) => api.pools.scan.mutate({ name }, idempotency),
    onSuccess: (task) => setScanTask(task),
  });
  const pools = query.data?.items ?? [];
  const selectedPool = searchParams.get('pool');
  const onClose = (): void => setOpenDialog(null);
  const handleAction = (pool: Pool, action: PoolAction): void => {
    if (action === 'show') updateSearchParams({ pool: pool.metadata.name });
    else if (action === 'scan') scan.mutate(pool.metadata.name);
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
      <Panel title="Storage pools" actions={createButton} flush>
        <ListState query={query} subject="The storage pools" isEmpty={pools.length === 0}>
          <Table
            label="Storage pools"
            head={<ColumnHeads names={['Name', 'Shared', 'Capacity', 'VMs', 'Last scan']} actions />}
          >
            {pools.map((pool) => (
              <PoolRow key={pool.metadata.name} pool={pool} onAction={(action) => handleAction(pool, action)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {selectedPool && <VolumesDrawer name={selectedPool} onClose={() => updateSearchParams({ pool: null })} />}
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

const PoolRow = ({ pool, onAction }: { readonly pool: Pool; readonly onAction: (action: PoolAction) => void }) => {
  const { disabledReasonFor } = usePageContext();
  const { name, isBuiltIn } = pool.metadata;
  const { path } = pool.spec;
  const { vms, lastScan } = pool.status;
  const editDisabledReason =
    disabledReasonFor('admin') ?? (isBuiltIn ? 'The built-in pool exists on every node and cannot be changed.' : null);
  const inUseReason = vms.length > 0 ? 'The pool contains VM disks.' : null;
  const yaml = useYamlView('StoragePool');
  return (
    <tr>
      <RowHead>
        <button type="button" onClick={() => onAction('show')} className={`whitespace-nowrap ${LINK_CLASSES}`}>
          {name}
        </button>
        <span className={`block min-w-32 text-xs wrap-anywhere text-soft ${path ? 'font-mono' : ''}`}>
          {path ?? "in each node's data directory"}
        </span>
      </RowHead>
      <Cell>
        <SharingStatus {...pool} />
      </Cell>
      <Cell>
        <PoolCapacity {...pool} />
      </Cell>
      <Cell>
        <VmLinks names={vms} />
      </Cell>
      <Cell>
        {lastScan ? <RelativeTime at={lastScan.at} /> : <span className="text-faint">never</span>}
        {lastScan && (
          <span className={`block text-xs ${lastScan.missing > 0 ? 'text-critical' : 'text-soft'}`}>
            {lastScan.discovered} new, {lastScan.missing} missing
          </span>
        )}
      </Cell>
      <ActionsCell>
        <ActionMenu
          name={name}
          actions={[
            { label: 'Show volumes', onSelect: () => onAction('show') },
            { label: 'Scan', disabledReason: disabledReasonFor('operator'), onSelect: () => onAction('scan') },
            { label: 'Edit…', disabledReason: editDisabledReason, onSelect: () => onAction('edit') },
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
      </ActionsCell>
    </tr>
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
          <span className="min-w-20 text-xs leading-5 text-soft">
            on {shared ? formatList(ready.map((poolNode) => poolNode.node)) : node}
          </span>
        </div>
      ))}
      {[
        ...new Set(ready.flatMap(({ fileSystem }) => (fileSystem?.nfsVersion ? formatFileSystem(fileSystem) : []))),
      ].map((text) => (
        <span key={text} className="text-xs text-soft">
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

const VOLUME_SORT_ORDER = { missing: 0, new: 1, present: 2 } as const satisfies Record<PoolVolume['state'], number>;

const VolumesDrawer = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const trpc = useTRPC();
  const query = useQuery(trpc.pools.volumes.queryOptions({ name }));
  const [visibleCount, setVisibleCount] = useState(VOLUMES_PER_PAGE);
  const volumes = query.data?.volumes.toSorted((a, b) => VOLUME_SORT_ORDER[a.state] - VOLUME_SORT_ORDER[b.state]) ?? [];
  const pages = {
    ...query,
    hasNextPage: volumes.length > visibleCount,
    fetchNextPage: () => setVisibleCount(visibleCount + VOLUMES_PER_PAGE),
  };
  return (
    <Drawer
      open
      wide
      title={`Volumes in ${name}`}
      description={query.data && `${formatCount(volumes.length)} total. Missing and new volumes are listed first.`}
      onClose={onClose}
    >
      {query.data?.isComplete === false && (
        <Notice
          tone="warning"
          title="This list may be incomplete, because a node did not respond or has too many volumes to list."
        />
      )}
      <div>
        <ListState
          query={pages}
          subject="The volumes"
          isEmpty={volumes.length === 0}
          loadMoreLabel="Show more volumes"
          empty={<Empty icon={HardDrive} title="The pool has no volumes" />}
        >
          <Table label="Volumes" head={<ColumnHeads names={['Name', 'State', 'Owner', 'Node', 'Space used']} />}>
            {volumes.slice(0, visibleCount).map((volume) => (
              <VolumeRow key={`${volume.node} ${volume.name}`} {...volume} />
            ))}
          </Table>
        </ListState>
      </div>
    </Drawer>
  );
};

const VolumeRow = ({ name, node, state, owner, sizeBytes, virtualBytes, base }: PoolVolume) => (
  <tr>
    <RowHead>
      <span className="block min-w-48 font-mono text-xs leading-5 wrap-anywhere">{name}</span>
      {base && <span className="block text-xs wrap-anywhere text-soft">backing file: {base}</span>}
    </RowHead>
    <Cell>
      <StatusLabel tone={state === 'missing' ? 'critical' : state === 'new' ? 'info' : 'ok'}>{state}</StatusLabel>
    </Cell>
    <Cell>
      {owner === null ? (
        <span className="text-faint">unknown</span>
      ) : owner.kind === 'vm' ? (
        <VmLink name={owner.name} />
      ) : (
        `${owner.kind} ${owner.name}`
      )}
    </Cell>
    <Cell>
      <span className="whitespace-nowrap">{node ?? 'shared'}</span>
    </Cell>
    <Cell>
      <span className="whitespace-nowrap">
        {sizeBytes !== null && formatBytes(sizeBytes)}{' '}
        {virtualBytes !== null && <span className="text-xs text-soft">of {formatBytes(virtualBytes)}</span>}
      </span>
    </Cell>
  </tr>
);
