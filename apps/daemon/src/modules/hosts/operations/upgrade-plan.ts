/** The pure decisions of an upgrade: whether it can start, and which replica restarts next. */
import type { HostOperationPlan, PlannedHost } from '@quorate/core/api/host-operations';
import { findUnsafeEtcdStep, toMinorVersion } from '@quorate/core/cluster/etcd-change';
import type { Member } from '@quorate/core/cluster/member';
import { needsRestart, type Programs } from '@quorate/core/cluster/programs';
import type { HostUpdates } from '@quorate/core/hosts/updates';
import { compareNatural } from '@quorate/core/text/natural-order';
import { getRunningVersion } from '../../nodes/host-service/cluster-hosts';

export type UpgradeReplica = Pick<Member, 'isLeader' | 'lagEntries' | 'name' | 'phase' | 'role'> & {
  readonly programs: Programs;
};
/** `blockers` say why no replica may restart now. A replica without a report has a blocker, and is not in `replicas`. */
export type UpgradeView = { readonly replicas: readonly UpgradeReplica[]; readonly blockers: readonly string[] };

/** `updates` is null if the host's service cannot be used. */
export type UpgradeCandidate = {
  readonly name: string;
  readonly member: { readonly quorateVersion: string | null } | null;
  readonly node: { readonly quorateVersion: string } | null;
  readonly isOnline: boolean;
  readonly updates: HostUpdates | null;
};

type RestartDecision =
  | { readonly kind: 'done' }
  | { readonly kind: 'wait'; readonly detail: string }
  | { readonly kind: 'restart'; readonly replica: UpgradeReplica };

const RUNTIME_ETCD = '/usr/lib/quorate-runtime/bin/etcd';
/** Under load a follower always lags, and the indexes of two replicas are sampled up to a second apart. */
const MAX_LAG_ENTRIES = 10_000;

/** Returns true if apt offers this version of Quorate to the host, and has not installed it yet. */
export const needsApt = ({ updates }: Pick<PlannedHost, 'updates'>, version: string | undefined): boolean =>
  updates?.release?.isInstalled === false && updates.release.version === version;

/**
 * Plans the upgrade to the latest release that a replica runs, has installed or is offered. Every replica must have
 * that release, or get it from apt. A node that cannot is skipped, if the release supports the node's version.
 *
 * @param candidates - The hosts in the order of installation. The blockers of the whole cluster go to the replicas
 *   without a report, or else to the last host.
 */
export const planHostUpgrade = (candidates: readonly UpgradeCandidate[], view: UpgradeView): HostOperationPlan => {
  const offers = candidates.flatMap(({ member, updates }) => (member && updates?.release) ?? []);
  const known = view.replicas.flatMap(({ programs: { quorate } }) => [quorate.running, quorate.installed]);
  const version = [...known, ...offers.map((offer) => offer.version)].sort(compareNatural).at(-1) ?? '';
  const oldest = offers.find((offer) => offer.version === version)?.upgradesFrom ?? '';
  const replicas = view.replicas.map((replica) => {
    const host = candidates.find(({ name }) => name === replica.name);
    return host && needsApt(host, version) ? predictInstallation(replica, host, version) : replica;
  });
  const hosts = candidates.map((host): PlannedHost => {
    const { name, updates } = host;
    const replica = replicas.find((other) => other.name === name);
    const blockers = replica ? findVersionBlockers(replica, replicas, version) : [];
    // The reason why a replica has no report is among the blockers of the cluster.
    if (host.member !== null && replica === undefined) blockers.push(...view.blockers);
    const running = getRunningVersion(host);
    if (running !== null && compareNatural(running, oldest) < 0)
      blockers.push(
        `${name} runs Quorate ${running}, but ${version} requires ${oldest} or newer. Upgrade to an earlier release first.`,
      );
    const etcd = replica?.programs.etcd;
    const warnings =
      etcd && etcd.installed !== etcd.running ? [`etcd ${etcd.installed} replaces ${etcd.running}.`] : [];
    const skipReason = blockers.length === 0 ? findSkipReason(host, version) : null;
    return { name, skipReason, blockers, warnings, losesQuorum: false, vms: [], updates };
  });
  const last = hosts.at(-1);
  last?.blockers.push(...view.blockers.filter((text) => !hosts.some(({ blockers }) => blockers.includes(text))));
  if (hosts.every(({ blockers }) => blockers.length === 0)) {
    if (!hosts.some((host) => needsApt(host, version)) && !replicas.some(({ programs }) => needsRestart(programs)))
      last?.blockers.push(`No release newer than Quorate ${version} is known. Check for updates, or install one.`);
    else if (replicas.filter(({ role }) => role === 'voter').length < 3)
      last?.warnings.push('With fewer than three voters, writes stop for a few seconds during each restart.');
  }
  return { kind: 'upgrade', ...(version && { version }), hosts };
};

/**
 * Chooses the replica that may restart now: the followers by name, and then the leader. The replica `selected` stays
 * the choice until it runs the installed versions, so that a new leader cannot restart a second one.
 */
export const decideRestart = (
  { replicas, blockers }: UpgradeView,
  { version, selected }: { readonly version: string; readonly selected: string | undefined },
): RestartDecision => {
  const [detail] = [
    ...blockers,
    ...replicas.flatMap((replica) => findVersionBlockers(replica, replicas, version)),
    ...replicas
      .filter(({ phase, lagEntries }) => phase !== 'ready' || (lagEntries ?? 0) > MAX_LAG_ENTRIES)
      .map(({ name }) => `${name} is slow, or behind the leader.`),
  ];
  if (detail !== undefined) return { kind: 'wait', detail };
  const pending = replicas
    .filter(({ programs }) => needsRestart(programs))
    .sort((a, b) => Number(a.isLeader) - Number(b.isLeader) || compareNatural(a.name, b.name));
  const replica = pending.find(({ name }) => name === selected) ?? pending[0];
  return replica === undefined ? { kind: 'done' } : { kind: 'restart', replica };
};

/** Returns the report that a replica will have after apt has run. */
const predictInstallation = (replica: UpgradeReplica, { updates }: UpgradeCandidate, version: string) => {
  const { quorate, etcd } = replica.programs;
  const installed = (etcd.file === RUNTIME_ETCD && updates?.release?.etcdVersion) || etcd.installed;
  return { ...replica, programs: { quorate: { ...quorate, installed: version }, etcd: { ...etcd, installed } } };
};

const findSkipReason = (host: UpgradeCandidate, version: string): string | null => {
  if (host.member !== null) return null;
  if (!host.isOnline) return 'the host is offline';
  if (needsApt(host, version) || getRunningVersion(host) === version) return null;
  return `apt cannot install Quorate ${version} there, so install it as root`;
};

/** The installed etcd must be a safe step from the etcd of every replica, because they run together for a while. */
const findVersionBlockers = (
  { name, programs: { quorate, etcd } }: UpgradeReplica,
  replicas: readonly UpgradeReplica[],
  version: string,
): string[] => {
  if (quorate.installed !== version)
    return [
      `${name} has Quorate ${quorate.installed} installed. Check for updates, or install ${version} on that host as root.`,
    ];
  const subject = `${name} would start etcd ${etcd.installed}`;
  for (const { name: other, programs } of replicas) {
    const { running, installed } = programs.etcd;
    const problem = findUnsafeEtcdStep(running, etcd.installed);
    if (problem !== null) return [`${subject}, but ${other} runs etcd ${running}. ${problem}`];
    if (compareNatural(toMinorVersion(etcd.installed), toMinorVersion(installed)) < 0)
      return [
        `${subject}, but ${other} would start ${installed}. Install the same minor version on every control plane host.`,
      ];
  }
  return [];
};
