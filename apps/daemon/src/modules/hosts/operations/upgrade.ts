/**
 * Plans the upgrade of Quorate from the hosts' package sources, and runs its first and last steps: the cluster backup,
 * and the rolling upgrade of the replicas. See "Upgrades of Quorate" in ../DESIGN.md.
 */
import { createHash } from 'node:crypto';
import type { HostOperationPlan, PlannedHost } from '@quorate/core/api/host-operations';
import type { UpgradeOptions, UpgradePlan, UpgradeStatus } from '@quorate/core/api/upgrade';
import { toMinorVersion } from '@quorate/core/cluster/etcd-change';
import { findGateFailure } from '@quorate/core/cluster/upgrade';
import type { HostUpdates, OfferedRelease } from '@quorate/core/hosts/updates';
import { compareNatural } from '@quorate/core/text/natural-order';
import { planRounds } from '@quorate/core/versions/upgrade-rounds';
import { getRunningVersion } from '../definitions/cluster-hosts';
import { actAs, type OperationsDeps } from './deps';
import type { Step, StepOutcome } from './step';
import type { Visit } from './store';

/** `problem` says why the host's service cannot be used. */
export type UpgradeCandidate = {
  readonly name: string;
  readonly member: { readonly quorateVersion: string | null } | null;
  readonly node: { readonly quorateVersion: string } | null;
  readonly problem: string | null;
  readonly updates: HostUpdates | null;
};
type RollingPlan = Pick<UpgradePlan, 'gates' | 'replicas' | 'rounds'>;

const ROLLING_UPGRADE_OPTIONS: UpgradeOptions = { etcd: [], downgrade: false, snapshot: true };
/** Restarting the step's timeout is a write to etcd. */
const RENEW_MS = 60_000;
const RUNTIME_ETCD = '/usr/lib/quorate-runtime/bin/etcd';
const NO_RELEASE = "apt does not offer one release for all of Quorate's packages, or the host does not use them";

/** Plans the rolling upgrade. One that is in progress fails a check, because it could restart a replica while apt runs. */
export const readRollingPlan = async ({ upgrade }: OperationsDeps, signal: AbortSignal): Promise<RollingPlan> => {
  const plan = await upgrade.plan(ROLLING_UPGRADE_OPTIONS, signal);
  const state = (await upgrade.status(signal)).upgrade?.state;
  if (state !== 'running' && state !== 'paused') return plan;
  return { ...plan, gates: [{ gate: 'operations', outcome: 'failed', detail: `a rolling upgrade is ${state}` }] };
};

/**
 * Plans the installation of the latest release that a replica is offered. Every replica must be able to install it.
 * A node that cannot is skipped, if the release supports the node's version.
 *
 * @param candidates - The hosts in the order of installation. The last one also gets the blockers of the whole cluster.
 */
export const planHostUpgrade = (candidates: readonly UpgradeCandidate[], rolling: RollingPlan): HostOperationPlan => {
  const release = candidates
    .flatMap(({ member, problem, updates }) => (member !== null && problem === null ? (updates?.release ?? []) : []))
    .sort((a, b) => compareNatural(a.version, b.version))
    .at(-1);
  const hosts = candidates.map((host): PlannedHost => {
    const { name, member, updates } = host;
    const problem = host.problem ?? (updates?.release ? null : NO_RELEASE);
    const blockers = [
      problem !== null && member !== null ? `Quorate cannot upgrade ${name}: ${problem}.` : null,
      release && problem === null && updates?.release?.version !== release?.version
        ? `The package sources of ${name} do not offer Quorate ${release?.version}. Check for updates, or install that version on the host.`
        : null,
      release ? findVersionBlocker(host, release) : null,
      findEtcdBlocker(host, rolling),
    ].filter((blocker) => blocker !== null);
    const skipReason = blockers.length === 0 ? problem : null;
    return { name, skipReason, blockers, warnings: [], losesQuorum: false, vms: [], updates };
  });
  const isCurrent = (host: UpgradeCandidate, index: number): boolean =>
    hosts[index]?.skipReason !== null ||
    (host.updates?.release?.isInstalled === true && getRunningVersion(host) === release?.version);
  const last = hosts.at(-1);
  for (const { outcome, detail } of rolling.gates) {
    if (outcome === 'failed') last?.blockers.push(`The replicas cannot be restarted: ${detail}.`);
    if (outcome === 'warning') last?.warnings.push(`The replicas restart, and ${detail}.`);
  }
  if (rolling.rounds.length === 0 && candidates.every(isCurrent))
    last?.blockers.push(`No release newer than Quorate ${release?.version} is known. Check for updates first.`);
  return { kind: 'upgrade', ...(release && { version: release.version }), hosts };
};

/**
 * Creates and verifies a cluster backup before any package is installed. A replica that reboots after its installation
 * starts the new release, without waiting for the backup of the rolling upgrade.
 */
export const backUp: Step = async ({ upgrade: { snapshots } }, { record, visit, signal }) => {
  if (visit.backupJobId === undefined) {
    const backupJobId = await snapshots.takeSnapshot(`${record.id}-${record.attempt}`, signal);
    return { kind: 'wait', detail: '', changes: { backupJobId } };
  }
  const { state, name, reason } = await snapshots.getSnapshotProgress(visit.backupJobId, signal);
  if (state === 'failed')
    return { kind: 'fail', message: `the backup failed: ${reason}`, changes: { backupJobId: undefined } };
  if (state === 'in-progress') return { kind: 'wait', detail: name === null ? '' : `verifying backup ${name}` };
  return { kind: 'continue', step: 'install-quorate', notes: [`The cluster backup ${name} was created first.`] };
};

/** Starts the rolling upgrade to the installed release, and waits for its end. Each attempt starts at most one. */
export const restartReplicas: Step = async (deps, { record, visit, signal }) => {
  const seed = createHash('sha256').update(`${record.id}-${record.attempt}`).digest();
  const { upgrade } = await deps.upgrade.status(signal);
  const isOwn = upgrade !== null && seed.toString('hex').startsWith(upgrade.id);
  if (upgrade?.state === 'running' || upgrade?.state === 'paused')
    return waitForUpgrade(upgrade, visit, deps.clock.now());
  if (upgrade?.state === 'stopped' && isOwn)
    return { kind: 'fail', message: `the rolling upgrade stopped: ${upgrade.now}` };
  const { confirm, gates, missing, replicas, rounds } = await deps.upgrade.plan(ROLLING_UPGRADE_OPTIONS, signal);
  // A package that was uploaded earlier can add a round to another version.
  const isRequested = rounds.every(({ program, version }) => program === 'etcd' || version === record.version);
  const needsUpgrade = rounds.length > 0 && isRequested && !isOwn;
  // A replica that does not respond now has completed the rounds of this attempt's upgrade.
  const other = replicas.find(({ programs }) => (programs ? programs.quorate.running !== record.version : !isOwn));
  if (other === undefined && !needsUpgrade) return { kind: 'finish', state: 'done', notes: missing };
  const failure = findGateFailure(gates);
  if (failure !== null) return { kind: 'wait', detail: failure };
  if (confirm !== null && needsUpgrade) {
    const context = { ...actAs(record.startedBy, signal), idempotency: { seed: () => seed, isRetry: false } };
    await deps.upgrade.start({ ...ROLLING_UPGRADE_OPTIONS, confirm }, context);
    const changes = { restartProgress: 0, stepAtMs: deps.clock.now() };
    return { kind: 'wait', detail: 'starting the rolling upgrade', changes };
  }
  return { kind: 'fail', message: [`${other?.name} does not run Quorate ${record.version}.`, ...missing].join(' ') };
};

/**
 * Restarts the step's timeout while the upgrade is paused, and when it gets further than before. A replica that crashes
 * repeatedly completes the same step each time, which is no progress.
 */
const waitForUpgrade = (upgrade: UpgradeStatus, visit: Visit, nowMs: number): StepOutcome => {
  const { state, snapshot, rounds, replicas, now } = upgrade;
  const waiting = { kind: 'wait', detail: now ?? '' } as const;
  const restartProgress =
    Number(snapshot !== null) +
    rounds.filter((round) => round.state === 'done').length * replicas.length +
    replicas.filter(({ isStepComplete }) => isStepComplete).length;
  if (restartProgress > (visit.restartProgress ?? 0))
    return { ...waiting, changes: { restartProgress, stepAtMs: nowMs } };
  return state === 'paused' && nowMs - visit.stepAtMs >= RENEW_MS
    ? { ...waiting, changes: { stepAtMs: nowMs } }
    : waiting;
};

const findVersionBlocker = (host: UpgradeCandidate, { version, upgradesFrom }: OfferedRelease): string | null => {
  const running = getRunningVersion(host);
  if (running === null) return null;
  if (compareNatural(running, version) > 0)
    return `${host.name} runs Quorate ${running}, which is newer than ${version}.`;
  if (compareNatural(running, upgradesFrom) >= 0) return null;
  return `${host.name} runs Quorate ${running}, but ${version} requires ${upgradesFrom} or newer. Upgrade to an earlier release first.`;
};

/** A replica that reboots starts the installed etcd, so that version must be reachable in one round. */
const findEtcdBlocker = ({ name, updates }: UpgradeCandidate, { replicas }: RollingPlan): string | null => {
  const programs = replicas.find((replica) => replica.name === name)?.programs;
  const next = updates?.release?.etcdVersion;
  if (!next || programs?.etcd.file !== RUNTIME_ETCD || programs.etcd.running === null) return null;
  const { running } = programs.etcd;
  const host = { name, quorate: { ...programs.quorate, isNew: false }, etcd: { running, found: [next] } };
  const isOlder = compareNatural(toMinorVersion(next), toMinorVersion(running)) < 0;
  if (!isOlder && planRounds([host], { isDowngrade: false }).missing.length === 0) return null;
  return `${name} runs etcd ${running}, which cannot be upgraded directly to etcd ${next} of the release.`;
};
