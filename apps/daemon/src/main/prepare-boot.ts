/**
 * Decides how a replica starts (resume, create a cluster or join one) and prepares its etcd member. `runReplica` calls
 * this before it spawns etcd.
 */
import { systemClock } from '@quorate/kit/clock';
import { removeFence } from '../modules/cluster/corruption/fence';
import { type JoinedIdentity, readPendingJoin, runJoin } from '../modules/cluster/join/run-join';
import { type CachedMember, writeMemberCache } from '../modules/cluster/status/member-cache';
import { observeBoot } from '../modules/cluster/supervisor/boot-facts';
import { planBoot } from '../modules/cluster/supervisor/boot-plan';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import { type PreparedMember, prepareMember } from '../modules/cluster/supervisor/prepare-member';
import { waitForAddress } from './address-tracker';
import { type Host, toInstallPaths, toJoinHost, toJoinRequest } from './host';
import type { RunContext, RunOptions } from './run-options';

type PreparedBoot = {
  readonly prepared: PreparedMember;
  readonly joinedMemberId: string | null;
  readonly modeIgnored: boolean;
  /** True if the cluster admitted this host in an earlier run. Only the cluster knows the join's current state. */
  readonly resumesJoin: boolean;
  /**
   * True for a new single-member cluster or a new learner. No other member's start depends on this replica's listeners.
   */
  readonly isFirstStart: boolean;
};

/** Plans the boot, joins a cluster if the plan requires it, and prepares everything that etcd needs. */
export const prepareBoot = async (options: RunOptions, run: RunContext, host: Host): Promise<PreparedBoot> => {
  const { config, paths } = options;
  const pendingJoin = await readPendingJoin(toInstallPaths(paths));
  const plan = planBoot(
    await observeBoot({
      mode: config.etcd.mode,
      configuredName: config.etcd.name,
      dataDir: paths.dataDir,
      etcdDir: paths.etcdDataDir,
      caCertFile: paths.caCertFile,
      caKeyFile: paths.caKeyFile,
      clusterKeyFile: paths.clusterKeyFile,
      // A join that has only passed its checks is not binding. Without join mode, this host ignores it.
      pendingJoin: config.etcd.mode === 'join' || pendingJoin?.phase !== 'requested' ? pendingJoin : null,
    }),
  );
  run.runLog.step(`starting: ${plan.kind}`);
  const joined = plan.kind === 'join' ? await joinCluster(options, run, host) : null;
  const prepared = await prepareMember(
    {
      dataDir: paths.dataDir,
      etcdDir: paths.etcdDataDir,
      caFiles: { certFile: paths.caCertFile, keyFile: paths.caKeyFile },
      clusterKeyFile: paths.clusterKeyFile,
      name: config.etcd.name,
      clusterToken: config.etcd.cluster_token,
      initialCluster: config.etcd.initial_cluster ?? null,
      binary: host.binary,
      etcdVersion: host.etcdVersion,
      timers: host.timers,
      quotaBackendBytes: config.etcd.quota_backend_bytes,
      urls: host.urls,
      httpSocket: `${paths.adminSocket.replace(/\.sock$/, '')}-etcd.sock`,
      listedPeerUrl: host.listedPeerUrl,
    },
    plan,
    joined?.initialCluster ?? null,
  );
  const state = joined?.state ?? pendingJoin;
  const resumesJoin = pendingJoin !== null && pendingJoin.phase !== 'requested';
  // The join has set the fenced data aside by now.
  if (joined !== null || resumesJoin) await removeFence(paths.dataDir);
  return {
    prepared,
    joinedMemberId: state?.response?.memberId ?? null,
    modeIgnored: plan.kind === 'resume' && plan.modeIgnored,
    resumesJoin,
    isFirstStart: plan.kind === 'new-single' || plan.kind === 'join',
  };
};

/** Runs the join saga until the new member's identity and certificates are installed. */
const joinCluster = async (options: RunOptions, run: RunContext, host: Host) => {
  const { config, paths } = options;
  run.runLog.setStage('joining');
  await waitForAddress(host.addressTracker, { report: run.runLog.step, signal: run.signal });
  const deps = {
    clock: systemClock,
    failpoint: options.failpoint,
    report: run.runLog.step,
    rememberMembers: (members: readonly CachedMember[]) => writeMemberCache(paths.dataDir, members),
    writeIdentity: async (identity: JoinedIdentity) =>
      writeIdentity(paths.dataDir, { v: 1, ...identity, peerUrl: host.urls.peer, hasServed: false }),
  };
  return runJoin(deps, { host: toJoinHost(config, paths, host), request: toJoinRequest(config) }, run.signal);
};
