/**
 * Manages the replicas of a test or lab cluster, each with its own files and addresses. The replicas form a cluster
 * through the normal join procedure. The cluster owns their processes and directories until `close` is called.
 */
import { cpSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { FIRST_HOST, findFreeBlock, hasWholeLoopback, type ReplicaAddress, replicaAddress } from './addresses';
import { createAdministrator } from './administrator';
import type { Binaries } from './binaries';
import { createNamespaces, type Namespaces } from './namespaces';
import { type NodeNetworks, startNodeNetworks } from './node-networks';
import { createOperator, type Operator } from './operator';
import { testDir } from './paths';
import { createProcessGroup } from './processes';
import { createReplica, formatPeerUrl, type Replica, type ReplicaSpec } from './replica';
import { expectSuccess } from './run-command';
import { cutPower } from './vm-processes';

export type ClusterOptions = {
  /** The cluster's directory. It is emptied first unless `resume` is set. */
  readonly dir: string;
  readonly count: number;
  /** The number of replicas that bootstrap the cluster together, for tests that do not cover joining. Defaults to 1. */
  readonly founders?: number;
  /** The third octet of the addresses 127.0.<block>.x. Each test file uses its own block. */
  readonly block: number;
  /** The last octet of the first replica's address. Defaults to `FIRST_HOST`. */
  readonly first?: number;
  readonly wholeLoopback: boolean;
  /** Runs each replica in its own network namespace so that tests can partition it. Requires root and `ip`. */
  readonly isolated?: boolean;
  /**
   * Runs a network service for each node, so that VMs get overlay networks instead of only port forwards. Check
   * `canRunOverlay` first.
   */
  readonly overlay?: boolean;
  /** Keeps the files that an earlier run left in `dir`. */
  readonly resume?: boolean;
  readonly deathSignal?: 'SIGTERM' | 'SIGKILL';
  readonly config?: ReplicaSpec['config'];
  readonly binaries?: Binaries;
  /** Returns additional environment variables for the daemon of one replica. */
  readonly getDaemonEnv?: (index: number) => Readonly<Record<string, string>>;
};

export type Cluster = Operator & {
  readonly dir: string;
  readonly replicas: readonly Replica[];
  readonly replica: (index: number) => Replica;
  /** Null if the replicas share this host's network. */
  readonly namespaces: Namespaces | null;
  /** Null without the option `overlay`. */
  readonly networks: NodeNetworks | null;
  /** Bootstraps the cluster from the first `founders` replicas and creates the administrator. Returns replica 0. */
  readonly bootstrap: () => Promise<Replica>;
  /** Returns the last lines of every replica's log. */
  readonly logs: (linesEach: number) => string;
  /** Kills all processes, including VMs, and removes the files unless `keepFiles` is set. */
  readonly close: (options?: { readonly keepFiles?: boolean }) => Promise<void>;
};

export type NamedClusterOptions = Omit<ClusterOptions, 'dir' | 'wholeLoopback'> & { readonly name: string };

/** Prepares a test's cluster in `.quorate/test/NAME`. If the address block is in use, a spare block is chosen. */
export const createNamedCluster = async ({ name, ...options }: NamedClusterOptions): Promise<Cluster> => {
  const wholeLoopback = await hasWholeLoopback();
  const block = options.isolated
    ? options.block
    : await findFreeBlock({ ...options, first: options.first ?? FIRST_HOST, wholeLoopback });
  return createCluster({ ...options, block, dir: testDir(path.basename(name)), wholeLoopback });
};

/** Prepares the directories, addresses and network namespaces of a cluster. No replica is started yet. */
export const createCluster = async (options: ClusterOptions): Promise<Cluster> => {
  if (!options.resume) await cutPower(options.dir).then(() => rmSync(options.dir, { recursive: true, force: true }));
  mkdirSync(options.dir, { recursive: true });
  const group = createProcessGroup();
  const namespaces = options.isolated ? await createNamespaces(group, options) : null;
  const { founders = 1 } = options;
  const replicaName = (index: number): string => `quorate-${index}`;
  const initialCluster = Array.from(
    { length: founders },
    (_, index) => `${replicaName(index)}=${formatPeerUrl(getReplicaAddress(options, index))}`,
  ).join(',');
  const networks = options.overlay
    ? await startNodeNetworks(path.join(options.dir, 'networks'), options.binaries)
    : null;
  const hosts = await Promise.all(
    Array.from({ length: options.count }, (_, index) =>
      networks?.addHost({ name: replicaName(index), forwardAddress: getReplicaAddress(options, index).clientHost }),
    ),
  ).catch(async (error: unknown) => {
    await networks?.close();
    throw error;
  });
  const replicas = Array.from({ length: options.count }, (_, index) =>
    createReplica(group, {
      name: replicaName(index),
      dir: path.join(options.dir, `quorate-${index}`),
      address: getReplicaAddress(options, index),
      deathSignal: options.deathSignal ?? 'SIGKILL',
      initialCluster: founders > 1 && index < founders ? initialCluster : undefined,
      ...(namespaces ? { network: namespaces.getNetwork(index) } : {}),
      ...(options.config ? { config: options.config } : {}),
      binaries: options.binaries,
      daemonEnv: { ...hosts[index]?.env, ...options.getDaemonEnv?.(index) },
    }),
  );
  const replica = (index: number): Replica => {
    const match = replicas[index];
    if (!match) throw new Error(`replica ${index} does not exist, because the cluster has ${replicas.length} replicas`);
    return match;
  };
  return {
    ...createOperator(replica(0)),
    dir: options.dir,
    replicas,
    replica,
    namespaces,
    networks,
    bootstrap: async () => {
      const [first, ...others] = replicas.slice(0, founders);
      if (first === undefined) throw new Error('the cluster has no replica to bootstrap from');
      first.ensureConfig();
      // Create the cluster CA, unless the test has already provided one.
      if (others.length > 0 && !existsSync(path.join(first.dataDir, 'ca')))
        expectSuccess('quorated ca init', await first.quorated(['ca', 'init', '--config', first.configFile]));
      for (const other of others) {
        other.ensureConfig();
        cpSync(path.join(first.dataDir, 'ca'), path.join(other.dataDir, 'ca'), { recursive: true });
      }
      for (const member of [first, ...others]) member.start();
      await Promise.all([first, ...others].map((member) => member.waitReady()));
      await createAdministrator(first);
      return first;
    },
    logs: (linesEach) =>
      replicas
        .map((member) => `===== ${member.name} (${member.logFile})\n${member.logTail(linesEach)}`)
        .concat(networks?.logs(linesEach) ?? [])
        .join('\n'),
    close: async ({ keepFiles = false } = {}) => {
      await group.killAll();
      await cutPower(options.dir);
      await networks?.close();
      await namespaces?.close();
      // A daemon's child processes exit with the daemon but may still write briefly, so the removal is retried.
      if (!keepFiles) rmSync(options.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
    },
  };
};

const getReplicaAddress = (options: ClusterOptions, index: number): ReplicaAddress => {
  if (options.isolated)
    return {
      host: `10.99.${options.block}.${index + 1}`,
      clientHost: '127.0.0.1',
      peerPort: 2380,
      clientPort: 2379,
      replicaPort: 8443,
      publicPort: 8080,
    };
  return replicaAddress(
    { block: options.block, first: options.first ?? FIRST_HOST, wholeLoopback: options.wholeLoopback },
    index,
  );
};
