// Titles, ordering and summaries for the checks of a plan.

import type { CheckId } from '@quorate/core/cluster/join-saga';
import type { Check } from '@quorate/core/plans/check';

export const JOIN_CHECK_TITLES = {
  token: 'Join token',
  'cluster-token': 'Cluster token',
  name: 'Name',
  'peer-url': 'Peer URL',
  voters: 'Voters',
  versions: 'Versions',
  architecture: 'CPU architecture',
  timers: 'etcd timeouts',
  clock: 'Clock skew',
  'round-trip': 'Round-trip time',
  fsync: 'Disk speed',
  'free-space': 'Free disk space',
  'local-data': 'Existing data on the host',
  'listen-peer': 'Peer port',
  'listen-replica': 'Cluster port',
  'dial-peer': 'Connection from host to cluster',
  'dial-back-peer': 'Connection from cluster to peer port',
  'dial-back-replica': 'Connection from the cluster to this host',
  queue: 'Join queue',
} as const satisfies Record<CheckId, string>;

const rank = { fail: 0, warn: 1, pass: 2 } as const satisfies Record<Check['verdict'], number>;

/** Sorts failures first, then warnings, and otherwise keeps the original order. */
export const sortChecks = <T extends Check>(checks: readonly T[]): T[] =>
  [...checks].sort((a, b) => rank[a.verdict] - rank[b.verdict]);

/** Summarizes the results, such as "2 checks failed, 1 warning, 15 passed". */
export const summarizeChecks = (checks: readonly Check[]): string => {
  const count = (verdict: Check['verdict']): number => checks.filter((check) => check.verdict === verdict).length;
  const failed = count('fail');
  const warned = count('warn');
  const passed = count('pass');
  const parts = [
    failed > 0 ? `${failed} ${failed === 1 ? 'check' : 'checks'} failed` : '',
    warned > 0 ? `${warned} ${warned === 1 ? 'warning' : 'warnings'}` : '',
    passed > 0 ? `${passed} passed` : '',
  ];
  return parts.filter((part) => part !== '').join(', ') || 'no checks were run';
};
