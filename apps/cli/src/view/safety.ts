// Formats the safety report for `quorate status`.

import type { HostLoadOutput } from '@quorate/core/api/history';
import type { HostFailure, SafetyReport, StrandedVm } from '@quorate/core/api/safety';
import {
  BACKUP_GAPS,
  DOWN_REASONS,
  listFailureEffects,
  listSoleData,
  type SafetyVerdict,
  toHostUsage,
} from '@quorate/core/safety/describe-safety';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { colorize } from '../terminal';
import { type Column, type DisplayOptions, formatTable } from './table';

const MAX_HOSTS = 5;
const MAX_SUMMARIZED_VMS = 3;
const MAX_VMS = 10;
const VERDICT_STYLES = {
  critical: 'red',
  warning: 'yellow',
  advice: 'bold',
  unknown: 'yellow',
  empty: 'bold',
  ok: 'bold',
} as const;

/** Formats the headline, and each detail on its own line. */
export const formatVerdict = ({ level, headline, details }: SafetyVerdict, terminal: DisplayOptions): string =>
  `${[colorize(terminal, VERDICT_STYLES[level], headline), ...details].join('\n')}\n`;

/** Formats the load of each host and the effect of its failure. Hosts that are down come first. */
export const formatHosts = (
  { hosts }: SafetyReport,
  loads: HostLoadOutput['hosts'],
  terminal: DisplayOptions,
): string => {
  const getUsage = ({ name, isDown }: HostFailure) =>
    toHostUsage(isDown ? undefined : loads.find((load) => load.name === name)?.metrics);
  const columns: Column<HostFailure>[] = [
    { title: 'HOST', cell: ({ name, isDown }) => (isDown ? `${name} (not responding)` : name) },
    { title: 'CPU', align: 'right', cell: (host) => formatPercent(getUsage(host).cpuPercent) },
    { title: 'MEMORY', align: 'right', cell: (host) => formatPercent(getUsage(host).memoryPercent) },
    {
      title: 'IF IT FAILS',
      cell: (host) =>
        (host.isDown ? 'Down now. ' : '') +
        listFailureEffects(host)
          .map(({ text }) => text)
          .join('. '),
    },
  ];
  const limit = terminal.isWide ? hosts.length : MAX_HOSTS;
  const shown = hosts.toSorted((a, b) => Number(b.isDown) - Number(a.isDown)).slice(0, limit);
  const more = hosts.length > limit ? `and ${hosts.length - limit} more hosts\n` : '';
  return hosts.length === 0 ? '' : formatTable(columns, shown, terminal) + more;
};

/** Returns one line for each kind of gap in the protection of VMs, as keys and values. */
export const summarizeGaps = ({ vms, hosts, backupGaps }: SafetyReport): (readonly [string, string | null])[] => {
  const summarize = (names: readonly string[], total: number): string | null => {
    const listed = [...new Set(names)].slice(0, MAX_SUMMARIZED_VMS);
    return listed.length === 0
      ? null
      : listed.join(', ') + (total > listed.length ? ` and ${total - listed.length} more` : '');
  };
  const stranded = hosts.flatMap(({ staysDown }) => staysDown.filter(({ reason }) => reason !== 'not-needed'));
  const names = summarize(
    stranded.map(({ name }) => name),
    vms.withoutFailover,
  );
  // After a failover, nothing is wrong with the VM. The cluster has no host to spare.
  const lacksRedundancy = stranded.some(({ reason }) => reason === 'no-quorum' || reason === 'no-storage');
  const failure = hosts.some(({ isDown }) => isDown) ? 'another host fails' : 'a host fails';
  return [
    lacksRedundancy ? ['At risk', `${names} can go down if ${failure}`] : ['No failover', names],
    [
      'No backup',
      summarize(
        backupGaps.map(({ name }) => name),
        vms.withoutBackup,
      ),
    ],
  ];
};

/** Returns the sections, which may be empty: VMs that would stay down, data on only one host, and backup gaps. */
export const formatGaps = ({ vms, hosts, backupGaps, setup }: SafetyReport): string[] => {
  const stranded = hosts.flatMap(({ name: host, staysDown }) =>
    staysDown
      .filter(({ reason }) => reason !== 'not-needed')
      .map((vm) => {
        // Without its storage, a VM also hangs if it runs on another host.
        const subject = vm.reason === 'no-storage' ? `${vm.name}, if ${host} fails` : `${vm.name} on ${host}`;
        return `${subject}: ${sanitizeLine(vm.detail ?? DOWN_REASONS[vm.reason])}\n    to fix: ${getFix(vm, setup?.hasSharedPool === true)}`;
      }),
  );
  const soleData = hosts.flatMap((host) => listSoleData(host).map((data) => `${host.name}: ${data}`));
  const unprotected = backupGaps.map(({ name, gap }) => `${name}: ${gap && BACKUP_GAPS[gap]}`);
  const backupFix = '  to fix: quorate backup create NAME, or quorate backup policy create\n';
  return [
    formatList('VMs that stay down if their host fails', stranded, vms.withoutFailover),
    formatList('Data that exists on only one host', soleData, soleData.length),
    formatList('VMs without a recent verified backup', unprotected, vms.withoutBackup) +
      (unprotected.length > 0 ? backupFix : ''),
    stranded.length + unprotected.length > 0
      ? 'To accept a gap, run "quorate vm set NAME --no-needs-ha" or "--no-needs-backup".\n'
      : '',
  ];
};

const formatPercent = (percent: number | null): string => (percent === null ? 'unknown' : `${Math.round(percent)}%`);

const formatList = (title: string, entries: readonly string[], total: number): string => {
  if (entries.length === 0) return '';
  const listed = entries.slice(0, MAX_VMS);
  const more = total > listed.length ? [`and ${total - listed.length} more`] : [];
  return `${title}\n${[...listed, ...more].map((entry) => `  ${entry}\n`).join('')}`;
};

const getFix = ({ name, reason }: StrandedVm, hasSharedPool: boolean): string => {
  if (reason === 'no-quorum') return 'run quorate host add, or repair the hosts that are down';
  if (reason === 'no-storage') return 'check quorate storage status';
  if (reason === 'ha-suspended') return 'check quorate cluster ha';
  if (reason === 'needs-confirmation') return `move it to Ceph or NFS 4.2 with quorate vm migrate ${name} --pool POOL`;
  if (reason === 'no-target') return `add a host, or check quorate vm show --placement ${name}`;
  const enableHa = `quorate vm set ${name} --ha`;
  if (reason === 'ha-disabled') return enableHa;
  const migrate = `quorate vm migrate ${name} --pool POOL, then ${enableHa}`;
  return hasSharedPool ? migrate : `quorate storage enable (or storage create --shared), then ${migrate}`;
};
