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
  'quorated restarts etcd automatically if it exits. If this lasts, run "journalctl -u quorated" on that host, and check its disk and CPU load.';

export const describeNoQuorum = ({ voters, needed, reachable, down, isOwnEtcd }: NoQuorumFacts): Text => {
  const common = { severity: 'critical', subject: null } as const;
  if (isOwnEtcd)
    return {
      ...common,
      title: 'Nothing can be written: etcd does not respond.',
      why: 'This replica is the only voter, so every write needs its etcd process.',
      evidence: `quorated is running on ${list(down)}, but its etcd does not respond`,
      remedy: OWN_ETCD_REMEDY,
    };
  if (reachable >= needed)
    return {
      ...common,
      title: 'Nothing can be written: etcd has no leader.',
      why: 'Enough voters are running, but the etcd member of this replica has been without a leader for more than ten seconds.',
      evidence: `${reachable} of ${voters} voters answer status requests`,
      remedy:
        'Check that the replicas can reach each other on the etcd peer port (2380 by default). If the hosts are overloaded, reduce their load or raise etcd.election_timeout.',
    };
  return {
    ...common,
    title: 'Nothing can be written: a majority of voters is down.',
    why: 'Every write needs the consent of a majority, so that no replica can go its own way.',
    evidence: `${reachable} of ${voters} voters are up, ${needed} are needed; down: ${list(down)}`,
    remedy: `Start ${needed - reachable} of the replicas that are down. They rejoin by themselves with the data they have. Do not remove members and do not delete data directories.`,
  };
};

/** MEMBER_UNREACHABLE as the affected replica itself reports it. */
export const describeOwnEtcdDown = (name: string): Text => ({
  severity: 'warning',
  title: `etcd on ${name} does not respond.`,
  why: 'This replica is running, but it cannot serve requests without its etcd process.',
  evidence: 'status requests to the local etcd fail',
  remedy: OWN_ETCD_REMEDY,
  subject: name,
});

export const describeSlowReplicas = ({ names }: { readonly names: readonly string[] }): Text => ({
  severity: 'warning',
  title: names.length === 1 ? `${list(names)} responds slowly.` : `Replicas respond slowly: ${list(names)}.`,
  why: 'The cluster has quorum, but requests take longer than usual and some may time out.',
  evidence: 'status requests took longer than 0.9 s for at least three seconds',
  remedy: 'Check the CPU load, disk latency and network of these hosts. Do not restart or remove a replica because it is slow.',
  subject: null,
});
