/**
 * Computes the cluster endpoints that guests in overlay networks must not reach by default. `filter-updates.ts` sends them
 * to the nodes.
 */
import { type Endpoints, listPorts, type Protection } from '@quorate/core/compute/network-rules';
import type { Peer } from '@quorate/core/compute/network-state';
import type { NodeInfo } from '@quorate/core/compute/node';
import type { S3Config } from '@quorate/core/config/off-site-schema';
import type { Config } from '@quorate/core/config/schema';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { CEPH_PORTS } from '@quorate/core/hosts/ceph';
import type { KnownMember } from '@quorate/core/join/known-member';
import { parseAddress } from '@quorate/core/text/address';
import type { PoolRecord } from '../definitions/pool';
import { POOL_CONTROLLERS } from '../pools/controllers';

export type ObjectStoreAddress = Pick<S3Config, 'bucket' | 'endpoint' | 'path_style'>;
type ProtectionInput = {
  readonly config: Pick<Config, 'etcd' | 'listeners' | 'virtual_ip'>;
  readonly selfName: string;
  readonly members: readonly Pick<KnownMember, 'name' | 'peerUrls' | 'publicUrl' | 'replicaUrl'>[];
  readonly ownAddresses: readonly string[];
  readonly nodeAddresses: readonly string[];
  readonly objectStore: ObjectStoreAddress | undefined;
};

/**
 * Lists the management ports on all addresses of replicas and nodes, every URL that a member advertises, and the object
 * store.
 *
 * The URLs cover members that cannot report for themselves because they are down or joining. They also cover load
 * balancers. IPv6 addresses are left out, because IPv6 traffic does not leave an overlay network.
 */
export const planProtection = ({
  config,
  selfName,
  members,
  ownAddresses,
  nodeAddresses,
  objectStore,
}: ProtectionInput): Protection => {
  const apiPorts = [parseAddress(config.listeners.public.address)?.port ?? []].flat();
  const etcdUrls = [config.etcd.client_url, ...(members.find(({ name }) => name === selfName)?.peerUrls ?? [])];
  const replicaPort = parseAddress(config.listeners.replica.address)?.port ?? [];
  const ports = [...apiPorts, replicaPort, ...parseEndpoints('cluster', etcdUrls).map((etcd) => etcd.ports)].flat();
  const internal = parseEndpoints(
    'cluster',
    members.flatMap(({ peerUrls, replicaUrl }) => [...peerUrls, replicaUrl]),
  );
  const thisReplica = [...ownAddresses, ...getVirtualIpAddresses(config.virtual_ip)];
  const endpoints: Endpoints[] = [
    { service: 'cluster', hosts: [...thisReplica, ...nodeAddresses, ...internal.flatMap(({ hosts }) => hosts)], ports },
    ...internal,
    { service: 'api', hosts: thisReplica, ports: apiPorts },
    ...parseEndpoints(
      'api',
      members.map(({ publicUrl }) => publicUrl),
    ),
    ...parseEndpoints('object-store', objectStore === undefined ? [] : [objectStore.endpoint]).map((store) =>
      objectStore?.path_style === false
        ? { ...store, hosts: store.hosts.flatMap((host) => [host, `${objectStore.bucket}.${host}`]) }
        : store,
    ),
  ];
  return {
    ports,
    endpoints: endpoints.map((entry) => ({
      ...entry,
      hosts: [...new Set(entry.hosts)].filter((host) => !host.includes(':')),
    })),
  };
};

/**
 * Lists the ports on which nodes listen for each other: the transfer ports and the WireGuard ports. Nodes with the same
 * ports share an entry. A node's ports are blocked only on its own addresses.
 */
export const planNodeEndpoints = (
  nodes: readonly Pick<NodeInfo, 'name' | 'addresses' | 'transferPorts'>[],
  tunnels: ReadonlyMap<string, Peer['endpoint'] | undefined>,
): Endpoints[] => {
  const byPorts = new Map<string, Endpoints>();
  for (const { name, addresses = [], transferPorts = '' } of nodes) {
    const tunnel = tunnels.get(name);
    const key = `${transferPorts}/${tunnel?.port}`;
    const entry = byPorts.get(key) ?? {
      service: 'cluster',
      hosts: [],
      ports: [listPorts(transferPorts), tunnel?.port ?? []].flat(),
    };
    entry.hosts.push(...[addresses, tunnel?.host ?? []].flat().filter((host) => !host.includes(':')));
    if (entry.ports.length > 0) byPorts.set(key, entry);
  }
  return [...byPorts.values()];
};

/** Lists the servers of the storage pools, as far as their drivers know them. */
export const planPoolEndpoints = (pools: readonly PoolRecord[]): Endpoints[] =>
  pools.flatMap((pool) => POOL_CONTROLLERS[pool.place.type].listEndpoints?.(pool) ?? []);

/** Lists the NFS servers that nodes have mounted, where a guest with its node's address could read every VM's disk. */
export const planNfsEndpoints = (nodes: readonly Pick<NodeInfo, 'nfsServers'>[]): Endpoints[] =>
  [...new Set(nodes.flatMap(({ nfsServers }) => nfsServers ?? []))].sort().map((server) => {
    const [host = '', port = ''] = server.split(':');
    return { service: 'nfs', hosts: [host], ports: listPorts(port) };
  });

/** Lists Ceph's ports on the nodes that run replicated storage, which has no pool during its set-up or after a restore. */
export const planStorageEndpoints = (
  nodes: readonly Pick<NodeInfo, 'addresses' | 'storageMemoryBytes'>[],
): Endpoints[] => {
  const hosts = nodes.flatMap(({ addresses = [], storageMemoryBytes }) => (storageMemoryBytes ? addresses : []));
  const { monitor, first, last } = CEPH_PORTS;
  return hosts.length === 0 ? [] : [{ service: 'ceph', hosts, ports: [monitor, ...listPorts(`${first}-${last}`)] }];
};

const parseEndpoints = (service: string, urls: readonly (string | null)[]): Endpoints[] =>
  urls.flatMap((text) => {
    if (text === null || !URL.canParse(text)) return [];
    const { hostname, port, protocol } = new URL(text);
    const defaultPort = protocol === 'http:' ? 80 : 443;
    return [{ service, hosts: [hostname], ports: [port === '' ? defaultPort : Number(port)] }];
  });
