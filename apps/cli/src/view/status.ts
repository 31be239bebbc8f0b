// Formats the cluster status for `quorate cluster status`.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { HealthCheck } from '@quorate/core/health/health-check';
import { formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { colorize, type Terminal } from '../terminal';
import { formatJoinLine, formatMemberTable, formatQuorumLine } from './members';
import { type DisplayOptions, formatKeyValues } from './table';

export const SEVERITY_STYLES = { info: 'bold', warning: 'yellow', critical: 'red' } as const;

/**
 * Formats the quorum, the leader, the members, the joins in progress, and the failing health checks with their fixes.
 */
export const formatClusterStatus = (status: ClusterStatus, terminal: DisplayOptions): string => {
  const leader = status.members.find((member) => member.id === status.leaderId);
  // Callers with the member role do not see the etcd members.
  const noLeader = status.replicas === undefined ? 'none' : null;
  const head = formatKeyValues([
    ['cluster', `${status.clusterId}, generation ${status.generation}`],
    ['leader', leader === undefined ? noLeader : `${leader.name} (${leader.id}), term ${status.raftTerm}`],
    ...(status.virtualIp
      ? [
          [
            'virtual IP',
            `${status.virtualIp.addresses.join(', ')}, held by ${status.virtualIp.active ?? 'no replica'}`,
          ] as const,
        ]
      : []),
    ['reported by', `${status.servedBy.name} (${status.servedBy.role}) at ${formatTime(status.observedAt)}`],
    ['cluster CA', status.caFingerprint],
  ]);
  const parts = [
    `${colorize(terminal, status.quorum.hasQuorum ? 'bold' : 'red', formatQuorumLine(status.quorum))}\n`,
    head,
    status.members.length === 0 ? '' : formatMemberTable(status.members, Date.parse(status.observedAt), terminal),
    formatSection(
      'joins in progress',
      status.joins.map((join) => `  ${formatJoinLine(join)}\n`),
    ),
    formatHealthChecks(status.healthChecks, terminal),
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** Formats the failing health checks with their fixes. Returns an empty string if there are none. */
export const formatHealthChecks = (checks: readonly HealthCheck[], terminal: DisplayOptions): string =>
  formatSection(
    'health checks',
    checks.map((check) => formatHealthCheck(check, terminal)),
  );

export const formatSection = (title: string, lines: readonly string[]): string =>
  lines.length === 0 ? '' : `${title}\n${lines.join('')}`;

const formatHealthCheck = (check: HealthCheck, terminal: Pick<Terminal, 'hasColor'>): string => {
  const subject = check.subject === null ? '' : ` (${check.subject})`;
  const lines = [
    `  ${colorize(terminal, SEVERITY_STYLES[check.severity], check.severity)} ${check.code}${sanitizeLine(subject)}: ${sanitizeLine(check.title)}`,
    `    impact: ${sanitizeLine(check.impact)}`,
    `    details: ${sanitizeLine(check.evidence)}`,
    `    to fix: ${sanitizeLine(check.remedy)}`,
  ];
  return `${lines.join('\n')}\n`;
};
