/** Describes a safety report for users. The Overview page and `quorate status` show the same sentences. */

import type { ClusterStatus } from '../api/cluster';
import type { DownReason, HostFailure, OutageReason, SafetyReport } from '../api/safety';
import type { VmCoverage } from '../api/vm-backup-policies';
import { shellCommand } from '../steps/advice';
import { RECENT_BACKUP_DAYS } from './backup-gap';

export type SafetyVerdict = {
  /** `advice` means that everything works now, but is not fully protected. `ok` also requires that there are VMs. */
  readonly level: 'critical' | 'warning' | 'advice' | 'unknown' | 'empty' | 'ok';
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
  'needs-confirmation': 'its failover waits until the host is confirmed to be off',
  'not-needed': 'marked as needing no HA',
} as const satisfies Record<DownReason, string>;

export const BACKUP_GAPS = {
  missing: 'no backup',
  outdated: `no backup in ${RECENT_BACKUP_DAYS} days`,
  unavailable: 'backup not reachable',
  'same-location': 'backup stored with the disks',
  incomplete: 'backup lacks a disk',
  unverified: 'backup not verified',
} as const satisfies Record<NonNullable<VmCoverage['gap']>, string>;

/** Explains the gap `same-location`, and how to fix it. */
export const SAME_LOCATION_ADVICE =
  "A backup that can be lost with the VM's disks does not count. Store backups in an object store, on another host, or in a shared pool that holds none of the disks.";

/** The reasons that are not shown by their names. */
const OUTAGE_REASONS: Partial<Record<OutageReason, string>> = {
  'host-down': 'its host is not responding',
  'restart-loop': 'restarted repeatedly',
  'given-up': 'HA has stopped restarting it',
  'io-error': 'I/O error',
  unknown: 'state unknown',
};
/** A user has caused these states, or they end automatically. */
const HARMLESS_OUTAGES: readonly OutageReason[] = ['paused', 'starting'];
const MAX_NAMES = 5;
const NO_QUORUM_DETAILS = [
  'Without quorum, VMs in Ceph run only while their hosts reach Ceph. Other VMs keep running, unless they have HA.',
  `To see the VMs of one host, run ${shellCommand('vm list')} as root on that host.`,
];

const count = (number: number, singular: string, plural: string): string =>
  `${number.toLocaleString('en-US')} ${number === 1 ? singular : plural}`;

/** Returns the overall result. `report` is null while the report is unavailable. */
export const toSafetyVerdict = (
  { quorum, healthChecks, incidents }: Pick<ClusterStatus, 'quorum' | 'healthChecks' | 'incidents'>,
  report: SafetyReport | null,
): SafetyVerdict => {
  if (quorum.isIsolated) {
    const details = ['The other hosts may be restarting the HA VMs of this host.', ...NO_QUORUM_DETAILS];
    return { level: 'critical', headline: 'This host cannot reach the other hosts', details };
  }
  if (!quorum.hasQuorum)
    return { level: 'critical', headline: 'The cluster has no quorum', details: NO_QUORUM_DETAILS };
  const acute = incidents.filter(({ isRecovered }) => !isRecovered);
  if (acute.length > 0)
    return { level: getWorst(acute), headline: count(acute.length, 'open incident', 'open incidents'), details: [] };
  const nextVoter = quorum.reachable < quorum.voters ? 'one more voter' : 'a voter';
  const details = [
    ...(report === null ? ['The protection of the VMs is unknown.'] : describeGaps(report)),
    ...(quorum.toleranceNow === 0 ? [`The cluster loses quorum if ${nextVoter} fails.`] : []),
  ];
  // A check fails for a moment before its incident opens, and project members get neither.
  const problems = healthChecks.filter(({ severity }) => severity !== 'info');
  if (problems.length > 0)
    return {
      level: getWorst(problems),
      headline: count(problems.length, 'problem needs attention', 'problems need attention'),
      details,
    };
  const downHosts = report?.hosts.filter(({ isDown }) => isDown).length ?? 0;
  if (downHosts > 0)
    return { level: 'warning', headline: count(downHosts, 'host does not respond', 'hosts do not respond'), details };
  if (report?.outages.some(({ reason }) => !HARMLESS_OUTAGES.includes(reason)))
    return {
      level: 'warning',
      headline: `${count(report.vms.withOutage, 'VM is', 'VMs are')} not running normally`,
      details,
    };
  const unprotected = report?.vms.unprotected ?? 0;
  if (unprotected > 0)
    return { level: 'advice', headline: count(unprotected, 'VM is not protected', 'VMs are not protected'), details };
  if ((report?.tolerance?.failures ?? quorum.toleranceNow) === 0)
    return { level: 'advice', headline: 'One host failure can stop the cluster', details };
  if (report === null) return { level: 'unknown', headline: 'VM protection is unknown', details: [] };
  if (report.vms.total === 0) return { level: 'empty', headline: 'No VMs yet', details: ['No problems were found.'] };
  const protection = 'Every VM has the high availability and the recent verified backup that it needs.';
  return { level: 'ok', headline: 'All VMs are protected', details: [protection] };
};

const getWorst = (items: readonly { readonly severity: string }[]) =>
  items.some(({ severity }) => severity === 'critical') ? 'critical' : 'warning';

const formatNames = (names: readonly string[], total: number, limit = MAX_NAMES): string =>
  names.slice(0, limit).join(', ') + (total > limit ? ` and ${count(total - limit, 'more', 'more')}` : '');

const describeGaps = ({ vms, outages, hosts, backupGaps }: SafetyReport): string[] => {
  const { total, running, withOutage, withoutFailover, withoutBackup } = vms;
  const sentences: string[] = [];
  const names = outages.map(({ name, reason }) => `${name} (${OUTAGE_REASONS[reason] ?? reason.replaceAll('-', ' ')})`);
  if (withOutage > 0) sentences.push(`Not running normally: ${formatNames(names, withOutage)}.`);
  const failure = hosts.some(({ isDown }) => isDown) ? 'another' : 'a';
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

/** A prediction is never a warning. Only the effects of a host that is down now are. */
export type FailureEffect = { readonly level: 'warning' | 'ok' | 'neutral'; readonly text: string };

/** Summarizes the failure of a host in short phrases, such as "Quorum is kept" and "2 VMs stay down". */
export const listFailureEffects = (host: HostFailure): FailureEffect[] => {
  const { isDown, quorum, downCount, restartCount, fencedCount, soleDisks, soleBackups } = host;
  const effects: FailureEffect[] = [];
  const add = (level: FailureEffect['level'], number: number, [singular, plural]: readonly [string, string]): void => {
    if (number > 0) effects.push({ level: isDown ? 'warning' : level, text: count(number, singular, plural) });
  };
  if (!isDown && quorum === 'lost') effects.push({ level: 'neutral', text: 'Quorum would be lost' });
  if (!isDown && quorum === 'kept') effects.push({ level: 'ok', text: 'Quorum is kept' });
  if (!isDown && host.stopsStorage) effects.push({ level: 'neutral', text: 'Replicated storage would stop' });
  add('neutral', downCount, ['VM stays down', 'VMs stay down']);
  add('neutral', fencedCount, ['HA VM on another host stops', 'HA VMs on other hosts stop']);
  // The VMs that are still on a host that is down have not been restarted yet.
  add('ok', restartCount, ['VM restarts', 'VMs restart']);
  add('neutral', soleDisks.count, ['VM has disks only here', 'VMs have disks only here']);
  add('neutral', soleBackups.count, ['VM has backups only here', 'VMs have backups only here']);
  // A host that is down may have had VMs that have already failed over.
  if (downCount + restartCount + fencedCount + soleDisks.count + soleBackups.count === 0)
    effects.push({ level: 'neutral', text: isDown ? 'Runs no VMs now' : 'No VM is affected' });
  return effects;
};

/** Names the data that is lost if the host never returns, such as "the disks of db" and "all backups of web". */
export const listSoleData = ({ soleDisks, soleBackups }: HostFailure): string[] => [
  ...(soleDisks.vms.length > 0
    ? [`the disks of ${formatNames(soleDisks.vms, soleDisks.count, soleDisks.vms.length)}`]
    : []),
  ...(soleBackups.vms.length > 0
    ? [`all backups of ${formatNames(soleBackups.vms, soleBackups.count, soleBackups.vms.length)}`]
    : []),
];

/** The usage of a whole host in percent. A value is null if the host has not reported it. */
export const toHostUsage = (metrics: Readonly<Record<string, number>> = {}) => {
  const { cpuPercent = null, memoryUsedBytes, memoryTotalBytes } = metrics;
  const isMeasured = memoryUsedBytes !== undefined && memoryTotalBytes !== undefined && memoryTotalBytes > 0;
  return { cpuPercent, memoryPercent: isMeasured ? (100 * memoryUsedBytes) / memoryTotalBytes : null };
};
