/** Finds the Ceph clusters that Quorate does not manage, that may run on its hosts, and that have not recovered. */
import { toAppError } from '@quorate/core/errors/app-error';
import { listHostAddresses } from '@quorate/core/hosts/safety';
import { preferTrusted } from '@quorate/core/nodes/node-trust';
import { type CephRecovery, cephRecoveryCall } from '@quorate/core/storage/rbd';
import { withTimeout } from '@quorate/kit/abort';
import { planPoolEndpoints } from '../../networks/protected-endpoints';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import { type PoolRecord, poolResource } from '../../resources/definitions/pool';
import type { OperationsDeps } from './deps';

type PendingRecovery = {
  /** The names of the hosts that may run daemons of this Ceph cluster. */
  readonly servers: readonly string[];
  readonly message: string;
  readonly isCopying: boolean;
};

const READ_TIMEOUT_MS = 15_000;
/** Several nodes are asked, because one of them may be unable to reach Ceph. */
const MAX_READERS = 3;

/** Lists the pools that one of `hosts` may serve, unless Ceph confirms that all monitors and all copies are in place. */
export const listPendingRecoveries = async (
  deps: OperationsDeps,
  hosts: readonly ClusterHost[],
  signal: AbortSignal,
): Promise<PendingRecovery[]> => {
  const pools = (await deps.resources.of(poolResource).read(signal)).all().map(({ value }) => value);
  const served = pools
    .filter(({ ceph }) => ceph !== undefined)
    .map((pool) => ({ pool, servers: listServers(pool, hosts) }))
    .filter(({ servers }) => servers.length > 0);
  const managedFsid = served.length > 0 ? (await deps.storage.read(signal))?.record.fsid : undefined;
  const pending: PendingRecovery[] = [];
  for (const { pool, servers } of served) {
    if (managedFsid !== undefined && pool.ceph?.fsid === managedFsid) continue;
    const { reason, isCopying } = await inspectRecovery(deps, pool, signal);
    const message = `The Ceph cluster of storage pool ${pool.place.name} must recover first: ${reason}. Check "ceph status".`;
    if (reason !== null) pending.push({ servers, message, isCopying });
  }
  return pending;
};

/** Only IPv4 addresses of daemons are recorded. Without any, every host may be a server. */
const listServers = (pool: PoolRecord, hosts: readonly ClusterHost[]): string[] => {
  const addresses = new Set(planPoolEndpoints([pool], []).flatMap((endpoints) => endpoints.hosts));
  const isServer = ({ node, member }: ClusterHost): boolean =>
    !pool.cephDaemons?.hosts.length || listHostAddresses(node, member).some((address) => addresses.has(address));
  return hosts.filter(isServer).map(({ name }) => name);
};

const inspectRecovery = async ({ links, listNodes }: OperationsDeps, pool: PoolRecord, signal: AbortSignal) => {
  const connected = links.connectedNodes();
  const readers = preferTrusted((await listNodes(signal)).filter(({ name }) => pool.nodes.includes(name)))
    .filter(({ name }) => connected.includes(name))
    .slice(0, MAX_READERS);
  if (readers.length === 0) return { reason: 'no host that can report its state is connected', isCopying: false };
  const options = { signal: withTimeout(signal, READ_TIMEOUT_MS) };
  const reads = readers.map(({ name: node }) =>
    links.call({ node, call: cephRecoveryCall }, { pool: pool.place }, options),
  );
  return Promise.any(reads).then(
    (recovery) => ({ reason: describeRecovery(recovery), isCopying: recovery.isCopying }),
    ({ errors }: AggregateError) => {
      signal.throwIfAborted();
      return { reason: `its state cannot be read (${toAppError(errors[0]).message})`, isCopying: false };
    },
  );
};

const describeRecovery = ({ absentMonitors, cleanPercent }: CephRecovery): string | null => {
  if (absentMonitors > 0) return `${absentMonitors} of its monitors ${absentMonitors === 1 ? 'is' : 'are'} down`;
  if (cleanPercent === null) return 'no manager reports the state of its data';
  return cleanPercent < 100 ? `${cleanPercent}% of its data has all copies in place` : null;
};
