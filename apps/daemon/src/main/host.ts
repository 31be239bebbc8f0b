import { chooseTimers } from '@quorate/core/cluster/timers';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { Timers } from '@quorate/core/join/wire';
import { QUORATE_VERSION } from '@quorate/core/version';
import { etcdVersion } from '@quorate/etcd/version';
import { measureFsync, nearestDirectory } from '@quorate/host/disk';
import { findEtcd } from '@quorate/host/executable';
import { measureTcpRtt } from '@quorate/host/rtt';
import { onceForEach } from '@quorate/kit/file-mark';
import type { ReplicaPaths } from '../config/paths';
import type { CachedMember } from '../modules/cluster/health/member-cache';
import type { InstallPaths } from '../modules/cluster/join/install';
import type { JoinRequest } from '../modules/cluster/join/join-host';
import type { JoinHost } from '../modules/cluster/join/joining-host';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { pkiDirOf } from '../modules/cluster/supervisor/prepare-member';
import { parseListenAddress, type ReplicaUrls } from '../modules/cluster/supervisor/urls';
import { type EtcdChoice, etcdToStart, readEtcdChoice } from '../modules/cluster/upgrade/etcd-choice';
import { type OwnPlace, openOwnPlace } from './own-place';

/** This host as the configuration describes it, with everything "auto" resolved. */
export type Host = {
  /** As of now: an address may change while the replica runs. */
  readonly urls: ReplicaUrls;
  readonly place: OwnPlace;
  /** What the member list said of this replica when it last ran; null: nothing is known. */
  readonly listedPeerUrl: string | null;
  readonly binary: string;
  readonly etcdVersion: string;
  /** A program is started only once to say it. */
  readonly versionOf: typeof etcdVersion;
  readonly timers: Timers;
  /** Why they are not safe here at present; null: they are. */
  readonly timersDoubt: string | null;
  readonly etcdChoice: EtcdChoice;
  /** What an upgrade tried here in vain, as the others are told. */
  readonly failedProgram: { now: EtcdChoice['failed'] };
};

export const resolveHost = async (
  config: Config,
  given: { paths: ReplicaPaths; searchPath: string; peers: readonly CachedMember[] },
  signal: AbortSignal,
): Promise<Host> => {
  const listedPeerUrl = given.peers.find(({ name }) => name === config.etcd.name)?.peerUrls[0] ?? null;
  const place = await openOwnPlace(config, listedPeerUrl);
  const { binary, etcdChoice } = await findOwnEtcd({ config, ...given });
  const versionOf = onceForEach(etcdVersion);
  const [version, { timers, doubt }] = await Promise.all([
    versionOf(binary, { signal }),
    decideTimers(config, given, signal),
  ]);
  return {
    get urls() {
      return place.urls();
    },
    place,
    listedPeerUrl,
    binary,
    etcdVersion: version.text,
    versionOf,
    timers,
    timersDoubt: doubt,
    etcdChoice,
    failedProgram: { now: etcdChoice.failed },
  };
};

type Here = { readonly config: Config; readonly paths: Pick<ReplicaPaths, 'dataDir'>; readonly searchPath: string };

/** The etcd that this replica starts: that of its configuration, unless an upgrade chose another that is still there. Throws ETCD_NOT_FOUND. */
export const findOwnEtcd = async ({
  config,
  paths,
  searchPath,
}: Here): Promise<{ readonly binary: string; readonly etcdChoice: EtcdChoice }> => {
  const { binary: configured } = config.etcd;
  const etcdChoice = await readEtcdChoice(paths.dataDir);
  const binary = await findEtcd(etcdToStart(etcdChoice, configured), searchPath).catch(() =>
    findEtcd(configured, searchPath),
  );
  return { binary, etcdChoice };
};

type ChosenTimers = { readonly timers: Timers; readonly doubt: string | null };

/** The configured timers, refused when what is measured here makes them unsafe. The default profile needs no measuring; the others are judged by the disk that etcd's log lies on. */
const decideTimers = async (
  config: Config,
  given: { paths: ReplicaPaths; peers: readonly CachedMember[] },
  signal: AbortSignal,
): Promise<ChosenTimers> => {
  const { timer_profile: profile, heartbeat_interval: heartbeatMs, election_timeout: electionMs } = config.etcd;
  const isPlain = profile === 'default' && heartbeatMs === undefined;
  const fsyncP99Ms = isPlain
    ? null
    : (await measureFsync(await nearestDirectory(given.paths.etcdDataDir), { signal })).p99Ms;
  const rttMs = isPlain ? null : await largestRtt(given.peers, config.etcd.name, signal);
  const choice = chooseTimers({ profile, heartbeatMs, electionMs, rttMs, fsyncP99Ms });
  if (choice.ok) return { timers: choice.timers, doubt: null };
  // A member that has served keeps the timers that its cluster runs with: after a power cut every disk is slow for a minute, and it is needed now.
  const asConfigured = chooseTimers({ profile, heartbeatMs, electionMs, rttMs: null, fsyncP99Ms: null });
  if (asConfigured.ok && (await readIdentity(given.paths.dataDir))?.hasServed)
    return { timers: asConfigured.timers, doubt: choice.reason };
  throw new AppError('TIMER_PROFILE_UNSAFE', { message: choice.reason });
};

/** Round trip to the farthest member that answers; null when there is none. */
const largestRtt = async (
  peers: readonly CachedMember[],
  ownName: string,
  signal: AbortSignal,
): Promise<number | null> => {
  const others = peers.filter((peer) => peer.name !== ownName && peer.peerUrls[0] !== undefined);
  const measured = await Promise.all(
    others.map(async (peer) => {
      const { hostname, port } = new URL(peer.peerUrls[0] ?? '');
      return measureTcpRtt({ host: hostname.replace(/^\[|\]$/g, ''), port: Number(port), samples: 3, signal }).then(
        ({ p50Ms }) => p50Ms,
        () => null,
      );
    }),
  );
  const known = measured.filter((rtt) => rtt !== null);
  return known.length === 0 ? null : Math.max(...known);
};

/** Where the identity of this host lies. */
export const toInstallPaths = (paths: ReplicaPaths): InstallPaths => ({
  dataDir: paths.dataDir,
  etcdDir: paths.etcdDataDir,
  caCertFile: paths.caCertFile,
  caKeyFile: paths.caKeyFile,
  clusterKeyFile: paths.clusterKeyFile,
  pkiDir: pkiDirOf(paths.dataDir),
});

/** This host as a joiner. */
export const toJoinHost = (config: Config, paths: ReplicaPaths, host: Host): JoinHost => ({
  paths: toInstallPaths(paths),
  name: config.etcd.name,
  urls: host.urls,
  replicaAddress: parseListenAddress(config.listeners.replica.address),
  clusterToken: config.etcd.cluster_token,
  versions: { quorate: QUORATE_VERSION, etcd: host.etcdVersion },
  timers: host.timers,
});

/** The cluster_join block as a request. Throws CONFIG_INVALID when there is none. */
export const toJoinRequest = (config: Config): JoinRequest => {
  const block = config.cluster_join;
  if (!block?.ca_fingerprint)
    throw new AppError('CONFIG_INVALID', {
      message: 'etcd.mode "join" requires a cluster_join section with cp_url, token_path and ca_fingerprint',
    });
  return {
    urls: block.cp_url.split(',').map((url) => url.trim()),
    caFingerprint: block.ca_fingerprint,
    token: block.token === undefined ? { path: block.token_path ?? '' } : { text: block.token },
    patienceMs: block.timeout,
  };
};
