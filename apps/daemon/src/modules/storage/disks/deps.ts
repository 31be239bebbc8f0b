/** What the files of the disks feature share. */
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { HostRecord } from '../../nodes/host-service/reports';
import type { PoolsService } from '../pools/service';
import type { StorageGuards } from '../replicated/guards';

export type DisksDeps = {
  readonly calls: HostCalls;
  readonly listHosts: ListClusterHosts;
  readonly pools: Pick<PoolsService, 'pools' | 'known' | 'requireNoNewExposure'>;
  readonly readRecords: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
  readonly refresh: (host: string, signal: AbortSignal) => Promise<unknown>;
};
export type WipeDeps = DisksDeps & { readonly storageGuards: Pick<StorageGuards, 'requireUnneededDisks'> };

export const findPool = async ({ pools }: DisksDeps, name: string, signal: AbortSignal) =>
  (await pools.known(signal)).find(({ place }) => place.name === name);

/** Returns the context for the change of a pool that is one step of a request, which describes its own audit entry. */
export const toStep = (mutation: AuditedMutationContext): AuditedMutationContext => ({
  ...mutation,
  audit: { ...mutation.audit, change: () => undefined },
});

/** Changes the nodes of a pool. Throws `CONFLICT` if another request changes the pool concurrently. */
export const editNodes = async (
  { pools: { pools } }: DisksDeps,
  { pool: name, edit }: { readonly pool: string; readonly edit: (nodes: readonly string[]) => readonly string[] },
  mutation: AuditedMutationContext,
): Promise<void> => {
  const { metadata, spec } = await pools.get(name, mutation.signal);
  const update = { name, metadata: { resourceVersion: metadata.resourceVersion } };
  await pools.update({ ...update, spec: { nodes: [...new Set(edit(spec.nodes ?? []))] } }, toStep(mutation));
};

/** Stores the new reports of hosts that were changed. After a failure, the leader stores them within a minute. */
export const refreshHosts = ({ refresh }: DisksDeps, hosts: readonly string[], signal: AbortSignal): Promise<unknown> =>
  Promise.allSettled(hosts.map((host) => refresh(host, signal)));
