/** Describes a safety report for users. The Overview page and `quorate status` show the same sentences. */
import type { ClusterStatus } from '../api/cluster';
import type { DownReason, HostFailure, OutageReason, SafetyReport } from '../api/safety';
import type { VmCoverage } from '../api/vm-backup-policies';
import { RECENT_BACKUP_DAYS } from './backup-gap';

export type SafetyVerdict = {
  /** `ok` requires that there are VMs, that all of them are protected, and that no problem is known. */
  readonly level: 'critical' | 'warning' | 'unknown' | 'empty' | 'ok';
  readonly headline: string;
  /** Whole sentences. */
  readonly details: readonly string[];
};

export const DOWN_REASONS = {
  'ha-disabled': 'HA is disabled',
  'local-disks': 'HA is disabled, and the disks are not in a shared pool',
  'no-target': 'no other host can run the VM',
  'no-quorum': 'HA requires quorum',
  'no-storage': 'replicated storage would be unavailable',
  'ha-suspended': 'HA is suspended',
} as const satisfies Record<DownReason, string>;

export const BACKUP_GAPS = {
  missing: 'no backup',
  outdated: `no backup in ${RECENT_BACKUP_DAYS} days`,
  'same-location': 'backup stored with the disks',
  unverified: 'backup not verified',
} as const satisfies Record<NonNullable<VmCoverage['gap']>, string>;

/** Explains the gap `same-location`, and how to fix it. */
export const SAME_LOCATION_ADVICE =
  "A backup that can be lost with the VM's disks does not count. Store backups in an object store, on another node, or in a shared pool that holds none of the disks.";

/** The reasons that are not shown by their names. */
const OUTAGE_REASONS: Partial<Record<OutageReason, string>> = {
  'host-down': 'its host is not responding',
  'restart-loop': 'restarted repeatedly',
  'given-up': 'HA has stopped restarting it',
  'io-error': 'I/O error',
  unknown: 'state unknown',
};
const MAX_NAMES = 5;
const NO_QUORUM_DETAILS = [
  'Without quorum, HA VMs are powered off unless their disks are in Ceph. Other VMs keep running.',
  'To see the VMs of one host, run "quorate vm list" as root on that host.',
];

const count = (number: number, singular: string, plural: string): string =>
  `${number.toLocaleString('en-US')} ${number === 1 ? singular : plural}`;

/** Returns the overall result. `report` is null while the report is unavailable. */
export const toSafetyVerdict = (
  { quorum, healthChecks }: Pick<ClusterStatus, 'quorum' | 'healthChecks'>,
  report: SafetyReport | null,
): SafetyVerdict => {
  if (quorum.isIsolated) {
    const details = [
      'The other hosts may be restarting the HA VMs of this host.',
      ...NO_QUORUM_DETAILS,
    ];
    return { level: 'critical', headline: 'This host cannot reach the other replicas', details };
  }
  if (!quorum.hasQuorum)
    return { level: 'critical', headline: 'The cluster has no quorum', details: NO_QUORUM_DETAILS };
  const problems = healthChecks.filter(({ severity }) => severity !== 'info');
  const isCritical = problems.some(({ severity }) => severity === 'critical');
  const unprotected = report?.vms.unprotected ?? 0;
  const downHosts = (report?.hosts ?? []).flatMap(({ name, isDown }) => (isDown ? [name] : []));
  const isFragile = quorum.toleranceNow === 0;
  const nextVoter = quorum.reachable < quorum.voters ? 'one more voter' : 'a voter';
  const details = [
    ...(downHosts.length > 0 ? [`Not responding: ${formatNames(downHosts, downHosts.length)}.`] : []),
    ...(report === null ? ['The protection of the VMs is unknown.'] : describeGaps(report)),
    ...(isFragile ? [`The cluster loses quorum if ${nextVoter} fails.`] : []),
  ];
  const issues = [
    ...(problems.length > 0 ? [count(problems.length, 'problem needs attention', 'problems need attention')] : []),
    ...(unprotected > 0 ? [count(unprotected, 'VM is not protected', 'VMs are not protected')] : []),
  ];
  const deadHosts = problems.filter(({ code }) => code === 'HOST_DOWN').length;
  if (deadHosts > 0)
    return { level: 'critical', headline: count(deadHosts, 'host is down', 'hosts are down'), details };
  if (issues.length > 0)
    return { level: isCritical ? 'critical' : 'warning', headline: issues.join(', and '), details };
  if (downHosts.length > 0)
    return { level: 'warning', headline: count(downHosts.length, 'host is down', 'hosts are down'), details };
  if (isFragile) return { level: 'warning', headline: 'One host failure can stop the cluster', details };
  if (report === null) return { level: 'unknown', headline: 'VM protection is unknown', details: [] };
  if (report.vms.total === 0) return { level: 'empty', headline: 'No VMs yet', details: ['No problems were found.'] };
  const protection = 'Every running VM restarts if its host fails, and every VM has a recent verified backup.';
  return { level: 'ok', headline: 'All VMs are protected', details: [protection] };
};

const formatNames = (names: readonly string[], total: number): string =>
  names.slice(0, MAX_NAMES).join(', ') + (total > MAX_NAMES ? ` and ${count(total - MAX_NAMES, 'more', 'more')}` : '');

const describeGaps = ({ vms, outages, hosts, backupGaps }: SafetyReport): string[] => {
  const { total, running, withOutage, withoutFailover, withoutBackup } = vms;
  const sentences: string[] = [];
  const names = outages.map(({ name, reason }) => `${name} (${OUTAGE_REASONS[reason] ?? reason.replaceAll('-', ' ')})`);
  if (withOutage > 0) sentences.push(`Not running normally: ${formatNames(names, withOutage)}.`);
  // A host also counts as down if only its replica is. Its VMs then keep running and have no outage.
  const silentNodes = new Set(outages.flatMap(({ node, reason }) => (reason === 'host-down' ? [node] : [])));
  const restarting = hosts.filter(({ name, restartCount }) => silentNodes.has(name) && restartCount > 0);
  if (restarting.length > 0) {
    const restartCount = restarting.reduce((sum, host) => sum + host.restartCount, 0);
    const sources = restarting.map(({ name }) => name);
    const subject = `${count(restartCount, 'HA VM', 'HA VMs')} of ${formatNames(sources, sources.length)}`;
    sentences.push(`${subject} ${restartCount === 1 ? 'is' : 'are'} being restarted elsewhere.`);
  }
  const failure = silentNodes.size > 0 || hosts.some(({ isDown }) => isDown) ? 'another' : 'a';
  const noun = withOutage > 0 ? 'VM' : 'running VM';
  if (withoutFailover > 0)
    sentences.push(
      `${withoutFailover} of ${count(running, noun, `${noun}s`)} would stay down after ${failure} host failure.`,
    );
  if (withoutBackup > 0)
    sentences.push(
      `${withoutBackup} of ${count(total, 'VM', 'VMs')} ${withoutBackup === 1 ? 'has' : 'have'} no recent verified backup.`,
    );
  if (backupGaps.some(({ gap }) => gap === 'same-location')) sentences.push(SAME_LOCATION_ADVICE);
  return sentences;
};

export type FailureEffect = { readonly level: 'critical' | 'warning' | 'ok' | 'neutral'; readonly text: string };

/** Summarizes the failure of a host in short phrases, such as "Quorum is kept" and "2 VMs stay down". */
export const listFailureEffects = (host: HostFailure): FailureEffect[] => {
  const { quorum, downCount, restartCount, fencedCount } = host;
  const effects: FailureEffect[] = [];
  if (quorum === 'lost') effects.push({ level: 'critical', text: 'Quorum would be lost' });
  if (quorum === 'kept') effects.push({ level: 'ok', text: 'Quorum is kept' });
  if (downCount > 0) effects.push({ level: 'warning', text: count(downCount, 'VM stays down', 'VMs stay down') });
  if (fencedCount > 0)
    effects.push({
      level: 'critical',
      text: count(fencedCount, 'HA VM on another host stops', 'HA VMs on other hosts stop'),
    });
  // The VMs that are still on a host that is down have not been restarted yet.
  if (restartCount > 0)
    effects.push({ level: host.isDown ? 'warning' : 'ok', text: count(restartCount, 'VM restarts', 'VMs restart') });
  // A host that is down may have had VMs that have already failed over.
  if (downCount + restartCount + fencedCount === 0)
    effects.push({ level: 'neutral', text: host.isDown ? 'Runs no VMs now' : 'No VM is affected' });
  return effects;
};

/** The usage of a whole host in percent. A value is null if the host has not reported it. */
export const toHostUsage = (metrics: Readonly<Record<string, number>> = {}) => {
  const { cpuPercent = null, memoryUsedBytes, memoryTotalBytes } = metrics;
  const isMeasured = memoryUsedBytes !== undefined && memoryTotalBytes !== undefined && memoryTotalBytes > 0;
  return { cpuPercent, memoryPercent: isMeasured ? (100 * memoryUsedBytes) / memoryTotalBytes : null };
};
