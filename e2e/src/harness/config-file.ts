// Generates the quorate.yaml of a replica in a test or lab cluster.

import type { ReplicaAddress } from './addresses';

/** The settings that the harness controls. All other settings keep their defaults. */
export type ReplicaConfig = {
  readonly name: string;
  readonly dataDir: string;
  readonly socketPath: string;
  readonly address: ReplicaAddress;
  /** Replicas in network namespaces serve plain HTTP behind a forwarder that acts as a reverse proxy. */
  readonly behindProxy?: boolean;
  /**
   * The URL of a proxy in front of all replicas. If it is set, the replica serves TLS, as an installed replica does.
   */
  readonly advertiseUrl?: string;
  /** Makes the replica serve TLS at its own address, as an installed replica does. */
  readonly hasTls?: boolean;
  /** The port for HTTP-01 challenges. */
  readonly acmePort?: number;
  /** Makes the replica detect its address from the host and listen on all addresses. */
  readonly hasDynamicAddress?: boolean;
  readonly clusterToken?: string;
  /** All members of a cluster that is bootstrapped from several replicas (etcd mode `bootstrap`). */
  readonly initialCluster?: string | undefined;
  readonly promoteInterval?: string;
  /** The rejoin policy. Defaults to `never`, because most drills control how a replica rejoins. */
  readonly rejoin?: 'automatic' | 'approval';
  readonly rebuildCorrupt?: 'automatic';
  readonly hashInterval?: string;
  readonly history?: { readonly enabled: boolean };
  /** The quota of the etcd database. */
  readonly quotaBytes?: number;
  /** The rotation interval of the issuing CA. */
  readonly rotateEvery?: string;
  readonly timerProfile?: 'default' | 'lan' | 'fast' | 'auto';
  /** etcd's heartbeat interval and election timeout, as an alternative to `timerProfile`. */
  readonly timers?: { readonly heartbeat: string; readonly election: string };
  /** The `workers` section of the configuration. */
  readonly workers?: ConfigTree;
  /** The `node` section of the configuration. */
  readonly node?: ConfigTree;
  /** The `virtual_ip` section. If it names an interface, the public listener binds to all addresses. */
  readonly virtual_ip?: ConfigTree;
  /**
   * Keeps automatic backups enabled, as in a new installation. Otherwise they are disabled unless `workers` enables
   * them.
   */
  readonly hasAutomaticBackups?: boolean;
};

type ConfigTree = { readonly [key: string]: string | number | boolean | ConfigTree | undefined };

/** Returns the contents of quorate.yaml for a replica that has no data yet. */
export const renderConfig = (config: ReplicaConfig): string => {
  const { address } = config;
  const listenHost = config.hasDynamicAddress ? '[::]' : address.host;
  return toYaml({
    data_dir: config.dataDir,
    etcd: {
      mode: config.initialCluster === undefined ? 'single' : 'bootstrap',
      initial_cluster: config.initialCluster,
      name: config.name,
      peer_url: config.hasDynamicAddress ? undefined : `https://${address.host}:${address.peerPort}`,
      client_url: `https://${address.clientHost}:${address.clientPort}`,
      cluster_token: config.clusterToken,
      quota_backend_bytes: config.quotaBytes,
      timer_profile: config.timerProfile,
      heartbeat_interval: config.timers?.heartbeat,
      election_timeout: config.timers?.election,
    },
    listeners: {
      public: {
        address: `${config.virtual_ip?.['interface'] === undefined ? listenHost : '[::]'}:${address.publicPort}`,
        tls: config.hasTls || config.advertiseUrl !== undefined ? undefined : 'off',
        behind_proxy: config.behindProxy || config.advertiseUrl !== undefined || undefined,
        advertise_url: config.advertiseUrl,
        acme_port: config.acmePort,
      },
      replica: { address: `${listenHost}:${address.replicaPort}` },
      admin_socket: { path: config.socketPath },
    },
    virtual_ip: config.virtual_ip,
    node: config.node,
    cluster_ca: config.rotateEvery === undefined ? undefined : { rotate_every: config.rotateEvery },
    membership: {
      promote_interval: config.promoteInterval,
      rejoin: config.rejoin ?? 'never',
      rebuild_corrupt: config.rebuildCorrupt,
    },
    history: config.history,
    maintenance: config.hashInterval === undefined ? undefined : { hash_interval: config.hashInterval },
    workers: config.hasAutomaticBackups
      ? config.workers
      : { ...config.workers, backup: { enabled: false, ...(config.workers?.backup as ConfigTree | undefined) } },
  });
};

const toYaml = (tree: ConfigTree, indent = ''): string =>
  Object.entries(tree)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) =>
      typeof value === 'object'
        ? `${indent}${key}:\n${toYaml(value, `${indent}  `)}`
        : `${indent}${key}: ${JSON.stringify(value)}\n`,
    )
    .join('');
