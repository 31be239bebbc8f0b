import type { ReplicaAddress } from './addresses';

/** What the harness decides about a replica's configuration; everything else keeps its default. */
export type ReplicaConfig = {
  readonly name: string;
  readonly dataDir: string;
  readonly socketPath: string;
  readonly address: ReplicaAddress;
  /** Replicas in network namespaces answer plain HTTP behind the forwarder that stands for a proxy. */
  readonly behindProxy?: boolean;
  /** Of a proxy that asks all replicas, over TLS as an installed one answers. */
  readonly advertiseUrl?: string;
  /** Takes its address from the host, whatever that is, and listens on every one. */
  readonly isMobile?: boolean;
  readonly clusterToken?: string;
  /** All members of a cluster that begins with several (mode bootstrap). */
  readonly initialCluster?: string | undefined;
  readonly evictAfter?: string;
  readonly promoteInterval?: string;
  /** Default: never. Most drills say themselves how a replica comes back. */
  readonly rejoin?: 'automatic' | 'approval';
  readonly rebuildCorrupt?: 'automatic';
  readonly hashInterval?: string;
  /** Of the issuing CA. */
  readonly rotateEvery?: string;
  readonly timerProfile?: 'default' | 'lan' | 'fast' | 'auto';
  /** etcd's heartbeat interval and election timeout, instead of a profile. */
  readonly timers?: { readonly heartbeat: string; readonly election: string };
  /** The part `workers` of the configuration. */
  readonly workers?: Tree;
  /** The part `node`. */
  readonly node?: Tree;
  /** The part `virtual`; with it the public listener is on every address. */
  readonly virtual_ip?: Tree;
  /** Takes backups by itself, as a new installation does; others do so only when `workers` says it. */
  readonly isAsShipped?: boolean;
};

type Tree = { readonly [key: string]: string | number | boolean | Tree | undefined };

/** The text of a quorate.yaml for a replica without data. */
export const configText = (config: ReplicaConfig): string => {
  const { address } = config;
  const listensOn = config.isMobile ? '[::]' : address.host;
  return toYaml({
    data_dir: config.dataDir,
    etcd: {
      mode: config.initialCluster === undefined ? 'single' : 'bootstrap',
      initial_cluster: config.initialCluster,
      name: config.name,
      peer_url: config.isMobile ? undefined : `https://${address.host}:${address.peerPort}`,
      client_url: `https://${address.clientHost}:${address.clientPort}`,
      cluster_token: config.clusterToken,
      timer_profile: config.timerProfile,
      heartbeat_interval: config.timers?.heartbeat,
      election_timeout: config.timers?.election,
    },
    listeners: {
      public: {
        address: `${config.virtual_ip?.['interface'] === undefined ? listensOn : '[::]'}:${address.publicPort}`,
        tls: config.advertiseUrl === undefined ? 'off' : undefined,
        behind_proxy: config.behindProxy || config.advertiseUrl !== undefined || undefined,
        advertise_url: config.advertiseUrl,
      },
      replica: { address: `${listensOn}:${address.replicaPort}` },
      admin_socket: { path: config.socketPath },
    },
    virtual_ip: config.virtual_ip,
    node: config.node,
    cluster_ca: config.rotateEvery === undefined ? undefined : { rotate_every: config.rotateEvery },
    membership: {
      evict_after: config.evictAfter,
      promote_interval: config.promoteInterval,
      rejoin: config.rejoin ?? 'never',
      rebuild_corrupt: config.rebuildCorrupt,
    },
    maintenance: config.hashInterval === undefined ? undefined : { hash_interval: config.hashInterval },
    workers: config.isAsShipped
      ? config.workers
      : { ...config.workers, backup: { enabled: false, ...(config.workers?.backup as Tree | undefined) } },
  });
};

const toYaml = (tree: Tree, indent = ''): string =>
  Object.entries(tree)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) =>
      typeof value === 'object'
        ? `${indent}${key}:\n${toYaml(value, `${indent}  `)}`
        : `${indent}${key}: ${JSON.stringify(value)}\n`,
    )
    .join('');
