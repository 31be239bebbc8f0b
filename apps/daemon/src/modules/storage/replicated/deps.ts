/** What the files of the replicated storage share. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import type { ReplicatedStorageFacts } from '@quorate/core/health/checks/replicated-storage';
import type { IncidentFacts } from '@quorate/core/incidents/problems';
import type { CephMembership } from '@quorate/core/storage/ceph';
import type { ServiceContext } from '../../../platform/context';
import { createOperationStore, type OperationRecord } from '../../../platform/operations/store';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ClusterHost, ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostRecord } from '../../nodes/host-service/reports';
import type { PoolsService } from '../pools/service';
import { createStorageStore, type StorageRecord } from './store';

export type StorageContext = Pick<
  ServiceContext,
  | 'clock'
  | 'clusterKey'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'operations'
  | 'resources'
  | 'restoreHold'
  | 'self'
  | 'signal'
  | 'untilServing'
> & { readonly setIncidentFacts: (facts: Partial<IncidentFacts>) => void };

export type StorageServices = {
  readonly calls: HostCalls;
  readonly links: Pick<NodeLinks, 'call' | 'onConnected'>;
  readonly listHosts: ListClusterHosts;
  readonly pools: Pick<PoolsService, 'pools' | 'known'>;
  readonly publishProblems: (problems: ReplicatedStorageFacts) => void;
  readonly readRecords: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
  /** Stores the current report of a host. */
  readonly refresh: (host: string, signal: AbortSignal) => Promise<unknown>;
};
export type StorageDeps = StorageContext & StorageServices;

export const listNodes = async ({ listHosts }: StorageDeps, signal: AbortSignal): Promise<ClusterHost[]> =>
  (await listHosts(signal)).filter(({ node }) => node !== null);

/** Returns true for a replica, and for a node that an administrator trusts. */
export const isTrusted = ({ member, node }: ClusterHost): boolean => member !== null || node?.isTrusted === true;

export const isLeader = ({ observer }: StorageDeps): boolean =>
  observer.feed.get().members.some((member) => member.isSelf && member.isLeader);

export const readRecord = ({ etcd }: StorageDeps, signal: AbortSignal) => createStorageStore(etcd).get('', { signal });

/** Changes the record of a Ceph cluster, and retries after a conflict. Throws `CONFLICT` if the record is gone. */
export const updateRecord = async (
  deps: StorageDeps,
  { fsid, edit }: { readonly fsid: string; readonly edit: (record: StorageRecord) => Partial<StorageRecord> },
  signal: AbortSignal,
): Promise<StorageRecord> => {
  const plan = (stored: StorageRecord | null) => {
    if (stored?.fsid !== fsid)
      throw new AppError('CONFLICT', { message: 'the replicated storage was changed by another request' });
    return { value: { ...stored, ...edit(stored) } };
  };
  // `plan` always writes a record.
  return (await createStorageStore(deps.etcd).modify('', plan, { signal })).after as StorageRecord;
};

export const ADD_DISKS_KIND = 'storage.add-disks';

/** Returns the open operation that sets up the storage or adds disks, or null. */
export const findOpenChange = async (deps: StorageDeps, signal: AbortSignal): Promise<OperationRecord | null> =>
  (await createOperationStore(deps).listOpen({ signal })).find(({ kind }) => kind === ADD_DISKS_KIND) ?? null;

/** Asks hosts for their memberships, of any Ceph cluster. The result omits the hosts that do not respond. */
export const readMemberships = async ({ calls }: StorageDeps, hosts: readonly string[], signal: AbortSignal) => {
  const read = async (host: string) =>
    [host, (await calls(host).call('readCephMembership', {}, signal)).membership] as const;
  const outcomes = await Promise.allSettled([...new Set(hosts)].map(read));
  signal.throwIfAborted();
  return new Map<string, CephMembership | null>(
    outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : [])),
  );
};

export const notEnabledError = (): AppError =>
  new AppError('STORAGE_NOT_ENABLED', { message: 'replicated storage is not enabled' });
