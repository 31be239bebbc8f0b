/** The texts of the health checks about lost quorum and slow replicas. Part of the catalogue. */
import type { Condition } from './condition';
import { list } from './list';

type Text = Omit<Condition, 'code'>;

export type NoQuorumFacts = {
  readonly voters: number;
  readonly needed: number;
  readonly reachable: number;
  readonly down: readonly string[];
  /** This replica is the only voter, and its etcd does not respond. */
  readonly isOwnEtcd?: boolean;
};

const OWN_ETCD_REMEDY =
  'quorated restarts etcd automatically if it exits. If the problem persists, run "journalctl -u quorated" on that host, and check its disk and CPU load.';

export const describeNoQuorum = ({ voters, needed, reachable, down, isOwnEtcd }: NoQuorumFacts): Text => {
  const common = { severity: 'critical', subject: null } as const;
  if (isOwnEtcd)
    return {
      ...common,
      title: 'The cluster cannot accept writes because etcd is not responding.',
      why: 'This replica is the only voter, so every write needs its etcd process.',
      evidence: `quorated is running on ${list(down)}, but its etcd is not responding`,
      remedy: OWN_ETCD_REMEDY,
    };
  if (reachable >= needed)
    return {
      ...common,
      title: 'The cluster cannot accept writes because etcd has no leader.',
      why: 'Enough voters are running, but the etcd member of this replica has been without a leader for more than ten seconds.',
      evidence: `${reachable} of ${voters} voters respond to status requests`,
      remedy:
        'Check that the replicas can reach each other on the etcd peer port (2380 by default). If the hosts are overloaded, reduce their load or raise etcd.election_timeout.',
    };
  return {
    ...common,
    title: 'Quorum is lost, so the cluster cannot accept writes.',
    why: 'Every write must be acknowledged by a majority of voters, and too few voters are up.',
    evidence: `${reachable} of ${voters} voters ${reachable === 1 ? 'is' : 'are'} up, but quorum requires ${needed}; down: ${list(down)}`,
    remedy: `Start at least ${needed - reachable} of the replicas that are down. They reconnect automatically with their existing data. Do not remove members or delete data directories.`,
  };
};

/** MEMBER_UNREACHABLE as the affected replica itself reports it. */
export const describeOwnEtcdDown = (name: string): Text => ({
  severity: 'warning',
  title: `etcd on ${name} is not responding.`,
  why: 'This replica is running, but it cannot serve requests without its etcd process.',
  evidence: 'status requests to the local etcd fail',
  remedy: OWN_ETCD_REMEDY,
  subject: name,
});

export const describeSlowReplicas = ({ names }: { readonly names: readonly string[] }): Text => ({
  severity: 'warning',
  title:
    names.length === 1
      ? `${list(names)} is responding slowly.`
      : `Several replicas are responding slowly: ${list(names)}.`,
  why: 'The cluster has quorum, but requests take longer than usual and some may time out.',
  evidence: 'status requests took longer than 0.9 s for at least three seconds',
  remedy:
    'Check the CPU load, disk latency and network of these hosts. Do not restart or remove a replica because it is slow.',
  subject: null,
});
