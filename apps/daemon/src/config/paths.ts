/** Where this replica keeps its things, from the configuration alone. */
import { dirname, join, resolve } from 'node:path';
import type { RuleProblem } from '@quorate/core/config/rule-problem';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';

/** Absolute paths. */
export type ReplicaPaths = {
  readonly dataDir: string;
  readonly etcdDataDir: string;
  readonly caCertFile: string;
  readonly caKeyFile: string;
  /** Beside the key of the CA, with which it is shared and kept. */
  readonly clusterKeyFile: string;
  readonly adminSocket: string;
  /** Inventories of storage pools. */
  readonly scans: string;
  /** Snapshots, where nothing else is said. */
  readonly backups: string;
};

/** Room for the path of a Unix socket on Linux: 108 bytes with the final zero. */
const SOCKET_PATH_MAX = 107;

/**
 * Fills in every path that the configuration leaves open.
 *
 * The admin socket lies in /run/quorate only for root with the default data directory: two replicas on one host must not share it.
 */
export const resolvePaths = (
  config: Config,
  { isRoot = process.getuid?.() === 0 }: { readonly isRoot?: boolean } = {},
): ReplicaPaths => {
  const dataDir = resolve(config.data_dir);
  const isInstalled = isRoot && dataDir === ConfigSchema.parse({}).data_dir;
  const caKeyFile = resolve(config.cluster_ca.key_file ?? join(dataDir, 'ca', 'cluster-ca.key'));
  return {
    dataDir,
    etcdDataDir: resolve(config.etcd.data_dir ?? join(dataDir, 'etcd')),
    caCertFile: resolve(config.cluster_ca.cert_file ?? join(dataDir, 'ca', 'cluster-ca.crt')),
    caKeyFile,
    clusterKeyFile: join(dirname(caKeyFile), 'cluster.key'),
    adminSocket: resolve(
      config.listeners.admin_socket.path ?? (isInstalled ? '/run/quorate/admin.sock' : join(dataDir, 'admin.sock')),
    ),
    scans: join(dataDir, 'scans'),
    backups: join(dataDir, 'backups'),
  };
};

/** Rules that need resolved paths. */
export const checkPaths = (config: Config): RuleProblem[] => {
  const { adminSocket, dataDir } = resolvePaths(config);
  const length = Buffer.byteLength(adminSocket);
  if (length <= SOCKET_PATH_MAX) return [];
  const key = 'listeners.admin_socket.path';
  const rule = `the socket path ${adminSocket} is ${length} bytes long, but the limit is ${SOCKET_PATH_MAX}. Set a shorter path (data_dir is ${dataDir})`;
  return [{ key, value: config.listeners.admin_socket.path, rule, related: ['data_dir'] }];
};
