/** The messages of the health checks about lost quorum and slow replicas. Part of `message-catalog.ts`. */

import { formatList } from './format-list';
import type { HealthCheck } from './health-check';

type Messages = Omit<HealthCheck, 'code'>;

export type NoQuorumFacts = {
  readonly voters: number;
  readonly needed: number;
  readonly reachable: number;
  readonly down: readonly string[];
  /** True if this replica is the only voter and its etcd does not respond. */
  readonly isOwnEtcd?: boolean;
  /** This replica's name, if it reaches no other voter and those voters may have a quorum without it. */
  readonly isolatedName?: string | undefined;
};

const LOCAL_ETCD_REMEDY =
  'quorated restarts etcd automatically if it exits. If the problem persists, run "journalctl -u quorated" on that host, and check its disk and CPU load.';

/**
 * Returns the NO_QUORUM messages for one of four causes: the only etcd is down, this replica is isolated, there is no
 * leader, or too few voters are up.
 */
export const describeNoQuorum = ({
  voters,
  needed,
  reachable,
  down,
  isOwnEtcd,
  isolatedName,
}: NoQuorumFacts): Messages => {
  const common = { severity: 'critical', subject: null } as const;
  if (isOwnEtcd)
    return {
      ...common,
      title: 'The cluster cannot accept writes because etcd is not responding.',
      impact: 'This replica is the only voter, so every write needs its etcd process.',
      evidence: `quorated is running on ${formatList(down)}, but its etcd is not responding`,
      remedy: LOCAL_ETCD_REMEDY,
    };
  if (isolatedName !== undefined)
    return {
      ...common,
      title: `${isolatedName} is isolated and has no quorum: it cannot reach the other replicas.`,
      impact: 'This host has no quorum and cannot accept writes. The other replicas may still have a quorum.',
      evidence: `no response from ${formatList(down.filter((name) => name !== isolatedName))}`,
      remedy: `Check the status on another replica. If that replica works, repair the network of ${isolatedName}. Otherwise, start the replicas that are down. Do not remove members or delete data directories.`,
    };
  if (reachable >= needed)
    return {
      ...common,
      title: 'The cluster cannot accept writes because etcd has no leader.',
      impact:
        'Enough voters are running, but the etcd member of this replica has been without a leader for more than ten seconds.',
      evidence: `${reachable} of ${voters} voters respond to status requests`,
      remedy:
        'Check that the replicas can reach each other on the etcd peer port (2380 by default). If the hosts are overloaded, reduce their load or raise etcd.election_timeout.',
    };
  return {
    ...common,
    title: 'Quorum is lost, so the cluster cannot accept writes.',
    impact: 'Every write must be acknowledged by a majority of voters, and too few voters are up.',
    evidence: `${reachable} of ${voters} voters ${reachable === 1 ? 'is' : 'are'} up, but quorum requires ${needed}; down: ${formatList(down)}`,
    remedy: `Start at least ${needed - reachable} of the replicas that are down. They reconnect automatically with their existing data. Do not remove members or delete data directories.`,
  };
};

/** Returns the MEMBER_UNREACHABLE messages as the affected replica itself reports them. */
export const describeLocalEtcdDown = (name: string): Messages => ({
  severity: 'warning',
  title: `etcd on ${name} is not responding.`,
  impact: 'This replica is running, but it cannot serve requests without its etcd process.',
  evidence: 'status requests to the local etcd fail',
  remedy: LOCAL_ETCD_REMEDY,
  subject: name,
});

export const describeSlowReplicas = ({ names }: { readonly names: readonly string[] }): Messages => ({
  severity: 'warning',
  title:
    names.length === 1
      ? `${formatList(names)} is responding slowly.`
      : `Several replicas are responding slowly: ${formatList(names)}.`,
  impact: 'The cluster has quorum, but requests take longer than usual and some may time out.',
  evidence: 'status requests took longer than 0.9 s for at least three seconds',
  remedy:
    'Check the CPU load, disk latency and network of these hosts. Do not restart or remove a replica because it is slow.',
  subject: null,
});
