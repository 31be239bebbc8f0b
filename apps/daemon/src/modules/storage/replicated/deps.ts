/** What the files of the replicated storage share. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import type { ReplicatedStorageFacts } from '@quorate/core/health/replicated-storage-messages';
import type { CephMembership } from '@quorate/core/storage/ceph';
import type { ServiceContext } from '../../../platform/context';
import type { JobsModule } from '../../jobs/module';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ClusterHost, ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostLockStore } from '../../nodes/host-service/lock';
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
  | 'resources'
  | 'self'
  | 'signal'
  | 'untilServing'
>;

export type StorageServices = {
  readonly calls: HostCalls;
  readonly links: Pick<NodeLinks, 'call' | 'onConnected'>;
  readonly listHosts: ListClusterHosts;
  readonly lock: HostLockStore;
  readonly pools: Pick<PoolsService, 'pools' | 'known'>;
  readonly publishProblems: (problems: ReplicatedStorageFacts) => void;
  readonly queue: Pick<JobsModule['queue'], 'jobFactory'>;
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

export const isJobRunning = async ({ queue }: StorageDeps, { job }: StorageRecord, signal: AbortSignal) =>
  job !== null && !(await queue.jobFactory.isFinished(job.id, signal));

/** Throws `HOST_BUSY` while the record's job runs. */
export const requireNoJob = async (deps: StorageDeps, record: StorageRecord | undefined, signal: AbortSignal) => {
  if (record === undefined || !(await isJobRunning(deps, record, signal))) return;
  throw new AppError('HOST_BUSY', {
    message: `job ${record.job?.id} is still changing the replicated storage`,
    hint: 'Wait until the job has ended. "quorate storage status" shows the state.',
  });
};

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
