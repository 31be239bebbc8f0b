'use client';

import type { Pool, PoolScanResult, PoolTask, PoolVolume } from '@quorate/core/api/pools';
import { useQuery } from '@tanstack/react-query';
import { HardDrive, Plus } from 'lucide-react';
import { useState } from 'react';
import {
  ComputeFailure,
  Heads,
  JobNotice,
  LINK,
  MachineLink,
  MachineLinks,
  Meter,
} from '../../components/compute-parts';
import { useFrame } from '../../components/frame';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeChange, usePools } from '../../lib/compute-queries';
import { formatBytes, formatCount, formatList, formatPlural } from '../../lib/format';
import { useAddressQuery, useDoing } from '../../lib/use-address-query';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Drawer } from '../../ui/drawer';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';
import { DeletePoolDialog, PoolDialog } from './pool-dialogs';

type Deed = 'show' | 'scan' | 'edit' | 'delete';
type Doing = { readonly deed: 'edit'; readonly pool: Pool | null } | { readonly deed: 'delete'; readonly pool: Pool };
const VOLUMES_SHOWN = 200;

/** Where disks lie: how full each pool is, and whether hosts can share it. */
export const PoolsPanel = () => {
  const api = useApi();
  const refusal = useFrame().refusalFor('admin');
  const query = usePools();
  const [address, changeAddress] = useAddressQuery();
  const [doing, setDoing] = useDoing<Doing>({ deed: 'edit', pool: null });
  const [scanned, setScanned] = useState<PoolTask | null>(null);
  const scan = useComputeChange({
    run: (name: string, once) => api.pools.scan.mutate({ name }, once),
    onSuccess: (task) => setScanned(task),
  });
  const pools = query.data?.pools ?? [];
  const shown = address.get('pool');
  const onClose = (): void => setDoing(null);
  const act = (pool: Pool, deed: Deed): void => {
    if (deed === 'show') changeAddress({ pool: pool.name });
    else if (deed === 'scan') scan.mutate(pool.name);
    else setDoing({ deed, pool });
  };
  const add = (
    <Button
      size="small"
      look="primary"
      icon={Plus}
      disabledReason={refusal}
      onClick={() => setDoing({ deed: 'edit', pool: null })}
    >
      Create pool
    </Button>
  );
  return (
    <>
      {scanned && (
        <JobNotice
          key={scanned.jobId}
          jobId={scanned.jobId}
          doing={`Scanning ${scanned.name}`}
          done={({ result }) => <Scanned {...(result as PoolScanResult)} />}
        />
      )}
      <ComputeFailure failure={scan.failure} what={`Failed to scan storage pool ${scan.variables}`} />
      <Panel title="Storage pools" actions={add} flush>
        <ListState query={query} what="The storage pools" isEmpty={pools.length === 0}>
          <Table
            label="Storage pools"
            head={<Heads names={['Name', 'Shared', 'Capacity', 'VMs', 'Last scan']} actions />}
          >
            {pools.map((pool) => (
              <PoolRow key={pool.name} pool={pool} onDeed={(deed) => act(pool, deed)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {shown && <VolumesDrawer name={shown} onClose={() => changeAddress({ pool: null })} />}
      {doing?.deed === 'edit' && <PoolDialog pool={doing.pool} onClose={onClose} />}
      {doing?.deed === 'delete' && <DeletePoolDialog name={doing.pool.name} onClose={onClose} />}
    </>
  );
};

const Scanned = ({ pool, volumes, appeared, missing, unanswered }: PoolScanResult) => (
  <Notice
    tone={missing > 0 || unanswered.length > 0 ? 'warning' : 'ok'}
    role="status"
    title={`Storage pool ${pool} has ${formatPlural(volumes, 'volume')}: ${appeared} new, ${missing} missing`}
  >
    {unanswered.length > 0 && <p>These nodes did not respond and were skipped: {formatList(unanswered)}.</p>}
  </Notice>
);

const PoolRow = ({ pool, onDeed }: { readonly pool: Pool; readonly onDeed: (deed: Deed) => void }) => {
  const { refusalFor } = useFrame();
  const { name, path, vms, lastScan } = pool;
  const fixed =
    refusalFor('admin') ?? (path === null ? 'The built-in pool exists on every node and cannot be changed.' : null);
  const inUse = vms.length > 0 ? 'The pool contains VM disks.' : null;
  return (
    <tr>
      <RowHead>
        <button type="button" onClick={() => onDeed('show')} className={`whitespace-nowrap ${LINK}`}>
          {name}
        </button>
        <span className={`block min-w-32 text-xs wrap-anywhere text-soft ${path ? 'font-mono' : ''}`}>
          {path ?? "in each node's data directory"}
        </span>
      </RowHead>
      <Cell>
        <Sharing {...pool} />
      </Cell>
      <Cell>
        <Room {...pool} />
      </Cell>
      <Cell>
        <MachineLinks names={vms} />
      </Cell>
      <Cell>
        {lastScan ? <RelativeTime at={lastScan.at} /> : <span className="text-faint">never</span>}
        {lastScan && (
          <span className={`block text-xs ${lastScan.missing > 0 ? 'text-critical' : 'text-soft'}`}>
            {lastScan.appeared} new, {lastScan.missing} missing
          </span>
        )}
      </Cell>
      <ActionsCell>
        <ActionMenu
          name={name}
          actions={[
            { label: 'Show volumes', onSelect: () => onDeed('show') },
            { label: 'Scan', disabledReason: refusalFor('operator'), onSelect: () => onDeed('scan') },
            { label: 'Edit…', disabledReason: fixed, onSelect: () => onDeed('edit') },
            { label: 'Delete…', disabledReason: fixed ?? inUse, isDanger: true, onSelect: () => onDeed('delete') },
          ]}
        />
      </ActionsCell>
    </tr>
  );
};

const Sharing = ({ isShared, supportsLocks }: Pool) => {
  if (!isShared) return <span className="block min-w-32 text-soft">No, local to each node</span>;
  const why = supportsLocks
    ? 'File locking prevents a second node from opening a disk that is in use.'
    : supportsLocks === null
      ? 'Testing file locking requires two nodes.'
      : 'In the file locking test, a second node was able to open a disk that was in use.';
  return (
    <>
      <ToneMark tone={supportsLocks ? 'ok' : supportsLocks === null ? 'neutral' : 'warning'}>
        {supportsLocks
          ? 'Yes, locking works'
          : supportsLocks === null
            ? 'Yes, locking not tested'
            : 'Yes, but locking does not work'}
      </ToneMark>
      <span className="block max-w-56 text-xs text-soft">{why}</span>
    </>
  );
};

/** Of a shared one once, of any other for each host. */
const Room = ({ name, isShared, nodes }: Pool) => {
  const ready = nodes.filter(({ state }) => state === 'ready');
  return (
    <div className="flex flex-col gap-2">
      {nodes.length === 0 && <span className="text-faint">not available on any node</span>}
      {(isShared ? ready.slice(0, 1) : ready).map(({ node, freeBytes, totalBytes }) => (
        <div key={node} className="flex items-start gap-x-3 max-sm:flex-col">
          <Meter
            label={`Space used in pool ${name} on ${node}`}
            used={(totalBytes ?? 0) - (freeBytes ?? 0)}
            all={totalBytes ?? 0}
          >
            {formatBytes(freeBytes ?? 0)} free
          </Meter>
          <span className="min-w-20 text-xs leading-5 text-soft">
            on {isShared ? formatList(ready.map((one) => one.node)) : node}
          </span>
        </div>
      ))}
      {nodes
        .filter(({ state }) => state !== 'ready')
        .map(({ node, state, problem }) => (
          <div key={node}>
            <ToneMark tone={state === 'unusable' ? 'critical' : 'warning'}>
              {state === 'unusable' ? `unusable on ${node}` : `${node} is not responding`}
            </ToneMark>
            {state === 'unusable' && <span className="block text-xs text-soft">{problem}</span>}
          </div>
        ))}
    </div>
  );
};

const ORDER = { missing: 0, appeared: 1, present: 2 } as const satisfies Record<PoolVolume['state'], number>;

const VolumesDrawer = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const trpc = useTRPC();
  const query = useQuery(trpc.pools.get.queryOptions({ name }));
  const [most, setMost] = useState(VOLUMES_SHOWN);
  const volumes = query.data?.volumes.toSorted((one, other) => ORDER[one.state] - ORDER[other.state]) ?? [];
  const pages = { ...query, hasNextPage: volumes.length > most, fetchNextPage: () => setMost(most + VOLUMES_SHOWN) };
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
          what="The volumes"
          isEmpty={volumes.length === 0}
          more="Show more volumes"
          empty={<Empty icon={HardDrive} title="The pool has no volumes" />}
        >
          <Table label="Volumes" head={<Heads names={['Name', 'State', 'Owner', 'Node', 'Space used']} />}>
            {volumes.slice(0, most).map((volume) => (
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
      <ToneMark tone={state === 'missing' ? 'critical' : state === 'appeared' ? 'info' : 'ok'}>
        {state === 'appeared' ? 'new' : state}
      </ToneMark>
    </Cell>
    <Cell>
      {owner === null ? (
        <span className="text-faint">unknown</span>
      ) : owner.kind === 'vm' ? (
        <MachineLink name={owner.name} />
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
