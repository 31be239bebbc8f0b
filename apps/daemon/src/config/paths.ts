/** Derives the locations of a replica's files and directories from its configuration. */
import { dirname, join, resolve } from 'node:path';
import type { RuleProblem } from '@quorate/core/config/rule-problem';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';

/** The absolute paths of a replica's files and directories. */
export type ReplicaPaths = {
  readonly dataDir: string;
  readonly etcdDataDir: string;
  readonly caCertFile: string;
  readonly caKeyFile: string;
  /** In the same directory as the CA key, because the two keys are distributed and stored together. */
  readonly clusterKeyFile: string;
  readonly adminSocket: string;
  /** The default directory for etcd snapshots. */
  readonly backups: string;
};

/** The maximum length of a Unix socket path on Linux: 108 bytes, minus the terminating NUL. */
const SOCKET_PATH_MAX = 107;

/**
 * Resolves all paths, using defaults for those that the configuration does not set.
 *
 * The admin socket is in /run/quorate only for root with the default data directory, because two replicas on one host
 * must not share the socket.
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
    backups: join(dataDir, 'backups'),
  };
};

/** Returns the file in which the installer leaves the invitation for a new host. */
export const getInvitationFile = (configFile: string): string => join(dirname(configFile), 'invitation');

/** Checks the rules that need resolved paths. Currently, that is only the length of the admin socket's path. */
export const checkPaths = (config: Config): RuleProblem[] => {
  const { adminSocket, dataDir } = resolvePaths(config);
  const length = Buffer.byteLength(adminSocket);
  if (length <= SOCKET_PATH_MAX) return [];
  const key = 'listeners.admin_socket.path';
  const rule = `the socket path ${adminSocket} is ${length} bytes long, but the limit is ${SOCKET_PATH_MAX}. Set a shorter path (data_dir is ${dataDir})`;
  return [{ key, value: config.listeners.admin_socket.path, rule, related: ['data_dir'] }];
};
