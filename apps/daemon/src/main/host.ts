// Resolves the configuration against the actual host: its addresses, its etcd binary and etcd's timers.
// A replica does this at each start, and the join, restore and recover commands do the same.

import { chooseTimers, type Timers } from '@quorate/core/cluster/timers';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { readEtcdVersion } from '@quorate/etcd/version';
import { measureFsync, nearestDirectory } from '@quorate/host/disk';
import { findEtcd } from '@quorate/host/executable';
import { measureTcpRtt } from '@quorate/host/rtt';
import { memoizeByFile } from '@quorate/kit/file-stamp';
import type { ReplicaPaths } from '../config/paths';
import type { InstallPaths } from '../modules/cluster/join/install';
import type { JoiningHost } from '../modules/cluster/join/joining-host';
import type { JoinRequest } from '../modules/cluster/join/run-join';
import type { CachedMember } from '../modules/cluster/status/member-cache';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { getPkiDir } from '../modules/cluster/supervisor/prepare-member';
import { parseListenAddress, type ReplicaUrls } from '../modules/cluster/supervisor/urls';
import { type AddressTracker, createAddressTracker } from './address-tracker';

/** This host's settings, with every "auto" value resolved. */
export type Host = {
  /** The current URLs. They can change while the replica runs. */
  readonly urls: ReplicaUrls;
  /** Tracks this host's IP address. */
  readonly addressTracker: AddressTracker;
  /** This replica's peer URL in the member list when the replica last ran, or null if it is unknown. */
  readonly listedPeerUrl: string | null;
  readonly binary: string;
  readonly etcdVersion: string;
  /** Reads the version of an etcd binary. The result is cached until the file changes. */
  readonly readVersion: typeof readEtcdVersion;
  readonly timers: Timers;
  /** The reason why the timers are unsafe for the measured latency, or null if they are safe. */
  readonly timersWarning: string | null;
};

/**
 * Resolves this host's addresses, etcd binary and timers. `options.peers` is the cached member list.
 *
 * @throws AppError `ETCD_NOT_FOUND` if there is no etcd binary.
 * @throws AppError `TIMER_PROFILE_UNSAFE` if the configured timers are unsafe.
 */
export const resolveHost = async (
  config: Config,
  options: { paths: ReplicaPaths; searchPath: string; peers: readonly CachedMember[] },
  signal: AbortSignal,
): Promise<Host> => {
  const listedPeerUrl = options.peers.find(({ name }) => name === config.etcd.name)?.peerUrls[0] ?? null;
  const addressTracker = await createAddressTracker(config, listedPeerUrl);
  const binary = await findEtcd(config.etcd.binary, options.searchPath);
  const readVersion = memoizeByFile(readEtcdVersion);
  const [version, { timers, warning }] = await Promise.all([
    readVersion(binary, { signal }),
    decideTimers(config, options, signal),
  ]);
  return {
    get urls() {
      return addressTracker.urls();
    },
    addressTracker,
    listedPeerUrl,
    binary,
    etcdVersion: version.text,
    readVersion,
    timers,
    timersWarning: warning,
  };
};

type ChosenTimers = { readonly timers: Timers; readonly warning: string | null };

/**
 * Chooses etcd's heartbeat interval and election timeout. The default profile needs no measurements. Other settings are
 * validated against the fsync latency of etcd's disk and the round-trip time to the other members.
 */
const decideTimers = async (
  config: Config,
  options: { paths: ReplicaPaths; peers: readonly CachedMember[] },
  signal: AbortSignal,
): Promise<ChosenTimers> => {
  const { timer_profile: profile, heartbeat_interval: heartbeatMs, election_timeout: electionMs } = config.etcd;
  const usesDefaults = profile === 'default' && heartbeatMs === undefined;
  const fsyncP99Ms = usesDefaults
    ? null
    : (await measureFsync(await nearestDirectory(options.paths.etcdDataDir), { signal })).p99Ms;
  const rttMs = usesDefaults ? null : await measureLargestRtt(options.peers, config.etcd.name, signal);
  const choice = chooseTimers({ profile, heartbeatMs, electionMs, rttMs, fsyncP99Ms });
  if (choice.ok) return { timers: choice.timers, warning: null };
  // A member that has already served keeps the timers that its cluster uses. After a power failure, every disk is slow
  // for a minute, and the cluster needs the member right then.
  const asConfigured = chooseTimers({ profile, heartbeatMs, electionMs, rttMs: null, fsyncP99Ms: null });
  if (asConfigured.ok && (await readIdentity(options.paths.dataDir))?.hasServed)
    return { timers: asConfigured.timers, warning: choice.reason };
  throw new AppError('TIMER_PROFILE_UNSAFE', { message: choice.reason });
};

/** Returns the largest round-trip time to a reachable member in milliseconds, or null if no member is reachable. */
const measureLargestRtt = async (
  peers: readonly CachedMember[],
  localName: string,
  signal: AbortSignal,
): Promise<number | null> => {
  const others = peers.filter((peer) => peer.name !== localName && peer.peerUrls[0] !== undefined);
  const measured = await Promise.all(
    others.map(async (peer) => {
      const { hostname, port } = new URL(peer.peerUrls[0] ?? '');
      return measureTcpRtt({ host: hostname.replace(/^\[|\]$/g, ''), port: Number(port), samples: 3, signal }).then(
        ({ p50Ms }) => p50Ms,
        () => null,
      );
    }),
  );
  const rtts = measured.filter((rtt) => rtt !== null);
  return rtts.length === 0 ? null : Math.max(...rtts);
};

/** Returns the paths where a join or a restore installs this host's identity and data. */
export const toInstallPaths = (paths: ReplicaPaths): InstallPaths => ({
  dataDir: paths.dataDir,
  etcdDir: paths.etcdDataDir,
  caCertFile: paths.caCertFile,
  caKeyFile: paths.caKeyFile,
  clusterKeyFile: paths.clusterKeyFile,
  pkiDir: getPkiDir(paths.dataDir),
});

/** Describes this host for a join. */
export const toJoinHost = (config: Config, paths: ReplicaPaths, host: Host): JoiningHost => ({
  paths: toInstallPaths(paths),
  name: config.etcd.name,
  urls: host.urls,
  replicaAddress: parseListenAddress(config.listeners.replica.address),
  clusterToken: config.etcd.cluster_token,
  versions: { quorate: QUORATE_VERSION, etcd: host.etcdVersion },
  timers: host.timers,
});

/**
 * Converts the `cluster_join` section of the configuration to a join request.
 *
 * @throws AppError `CONFIG_INVALID` if the section is missing or has no CA fingerprint.
 */
export const toJoinRequest = (config: Config): JoinRequest => {
  const section = config.cluster_join;
  if (!section?.ca_fingerprint)
    throw new AppError('CONFIG_INVALID', {
      message: 'etcd.mode "join" requires a cluster_join section with cp_url, token_path and ca_fingerprint',
    });
  return {
    urls: section.cp_url.split(',').map((url) => url.trim()),
    caFingerprint: section.ca_fingerprint,
    token: section.token === undefined ? { path: section.token_path ?? '' } : { text: section.token },
    timeoutMs: section.timeout,
  };
};
