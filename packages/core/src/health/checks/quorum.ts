// The health checks about the quorum and the generation of the cluster.

import { isUp } from '../../cluster/member';
import { describeNewerGenerationRemedy } from '../../cluster-backups/recovery/generation';
import { formatTime } from '../../text/format';
import { defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { type HealthView, memberLabel, selfName } from '../health-view';
import { RESTORE_OVERDUE_MS } from '../thresholds';

export const LOCAL_ETCD_REMEDY =
  'quorated restarts etcd automatically if it exits. If the problem persists, run "journalctl -u quorated" on that host, and check its disk and CPU load.';

export const quorumChecks = {
  NO_QUORUM: defineCheck<{
    readonly voters: number;
    readonly needed: number;
    readonly reachable: number;
    readonly down: readonly string[];
    /** True if this replica is the only voter and its etcd does not respond. */
    readonly isOwnEtcd?: boolean;
    /** This replica's name, if it reaches no other voter and those voters may have a quorum without it. */
    readonly isolatedName?: string | undefined;
  }>({
    guide: 'troubleshooting/lost-quorum',
    example: { voters: 3, needed: 2, reachable: 1, down: ['quorate-1', 'quorate-2'] },
    find: (view) => {
      const { quorum, members } = view;
      if (quorum.voters === 0 || quorum.hasQuorum || isSwitchingToRestoredData(view)) return [];
      const self = members.find(({ isSelf }) => isSelf);
      const isOwnEtcd = quorum.voters === 1 && self?.role === 'voter' && !isUp(self);
      return [
        { ...quorum, down: listDownVoters(view), isOwnEtcd, isolatedName: quorum.isIsolated ? self?.name : undefined },
      ];
    },
    describe: ({ voters, needed, reachable, down, isOwnEtcd, isolatedName }) => {
      const common = { severity: 'critical' } as const;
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
    },
  }),
  NO_LEADER: defineCheck<{ readonly reachable: number; readonly voters: number }>({
    guide: 'getting-started/requirements#timers',
    example: { reachable: 3, voters: 3 },
    find: ({ quorum, hasLeader }) => (quorum.voters > 0 && quorum.hasQuorum && !hasLeader ? [quorum] : []),
    describe: ({ reachable, voters }) => ({
      severity: 'critical',
      title: 'The cluster has no leader, so writes are blocked.',
      impact: 'A leader election is in progress or is failing. An election usually takes one or two election timeouts.',
      evidence: `${reachable} of ${voters} voters are up, but none is the leader`,
      remedy:
        'Wait a few seconds. If the problem persists, check the network between the replicas, and their clocks and disks.',
    }),
  }),
  TOLERANCE_ZERO: defineCheck<{
    readonly voters: number;
    readonly reachable: number;
    readonly down: readonly string[];
  }>({
    guide: 'getting-started/add-replicas',
    example: { voters: 3, reachable: 2, down: ['quorate-1'] },
    find: (view) =>
      view.quorum.voters > 0 && view.quorum.hasQuorum && view.quorum.toleranceNow === 0
        ? [{ ...view.quorum, down: listDownVoters(view) }]
        : [],
    describe: ({ voters, reachable, down }) =>
      voters === 1
        ? {
            severity: 'info',
            title: 'The cluster has only one replica and is not highly available.',
            impact:
              'If this replica fails, the cluster will be unavailable. If its disk fails, the cluster data will be lost.',
            evidence: '1 voter',
            remedy:
              'Add two replicas. Run "quorate cluster join-token create --max-uses 2", then run "quorated join" on each new host.',
          }
        : {
            severity: 'warning',
            title: 'One more voter failure will cause a loss of quorum.',
            impact: 'Only the minimum number of voters is up. Without quorum, the cluster cannot accept writes.',
            evidence: `${reachable} of ${voters} voters are up${down.length > 0 ? `; down: ${formatList(down)}` : ''}`,
            remedy:
              down.length > 0
                ? `Restart or replace ${formatList(down)}.`
                : 'Add a replica. Run "quorate cluster join-token create", then run "quorated join" on the new host.',
          },
  }),
  EVEN_VOTERS: defineCheck<{ readonly voters: number; readonly toleranceNominal: number }>({
    guide: 'getting-started/requirements#number-of-replicas',
    example: { voters: 4, toleranceNominal: 1 },
    find: ({ quorum }) => (quorum.voters > 0 && quorum.hasQuorum && quorum.voters % 2 === 0 ? [quorum] : []),
    describe: ({ voters, toleranceNominal }) => ({
      severity: 'info',
      title: 'The cluster has an even number of voters.',
      impact: `${voters} voters tolerate no more failures than ${voters - 1}, but every write needs one more acknowledgment.`,
      evidence: `${voters} voters, failure tolerance ${toleranceNominal}`,
      remedy: 'Add or remove one replica.',
    }),
  }),
  RECOVERED_SINGLE_REPLICA: defineCheck<{
    readonly name: string;
    readonly at: string;
    readonly fromGeneration: number;
  }>({
    guide: 'troubleshooting/lost-quorum#6-add-replicas',
    example: { name: 'quorate-1', at: '2026-03-01T11:00:00.000Z', fromGeneration: 1 },
    find: (view) => {
      const { recovered, quorum } = view;
      if (recovered === null || quorum.voters !== 1) return [];
      return [{ ...recovered, name: selfName(view), at: new Date(recovered.atMs).toISOString() }];
    },
    describe: ({ name, at, fromGeneration }) => ({
      severity: 'warning',
      title: `${name} is the only replica after a quorum recovery.`,
      impact: 'The cluster has no redundancy. If the disk of this replica fails, the cluster data will be lost.',
      evidence: `recovered from generation ${fromGeneration} at ${formatTime(at)}; 1 voter`,
      remedy:
        'Add replicas now. Run "quorate cluster join-token create", then run "quorated join --invite qri_… --force" on each new or old host.',
      subject: name,
    }),
  }),
  /** `other` is the name or URL of a replica that runs another generation of the same cluster. */
  GENERATIONS_DIVERGED: defineCheck<{
    readonly generation: number;
    readonly other: string;
    readonly otherGeneration: number;
  }>({
    guide: 'troubleshooting/lost-quorum#rejoin-an-old-replica',
    example: { generation: 1, other: 'quorate-4', otherGeneration: 3 },
    find: ({ competingReplicas, generation }) =>
      competingReplicas.map((other) => ({ generation, other: other.name, otherGeneration: other.generation })),
    describe: ({ generation, other, otherGeneration }) => ({
      severity: 'critical',
      title: 'Split brain: two clusters with the same identity are running.',
      impact:
        'One cluster was recovered or restored while the other still had quorum. Both accept writes, so their data is diverging.',
      evidence: `this cluster is at generation ${generation}, but ${other} is at generation ${otherGeneration}`,
      remedy:
        'Decide which cluster to keep. On each host of the other cluster, stop quorated or run "quorated join --invite qri_… --force". The join moves the old data to the set-aside directory.',
    }),
  }),
  /** `isBlocking` is true if this replica rejects all credentials because of the report. */
  NEWER_GENERATION_REPORTED: defineCheck<{
    readonly generation: number;
    readonly holder: string;
    readonly newerGeneration: number;
    readonly isBlocking: boolean;
  }>({
    guide: 'troubleshooting/lost-quorum#a-node-reports-a-newer-generation',
    example: { generation: 1, holder: 'node-1', newerGeneration: 2, isBlocking: true },
    find: ({ reportedGeneration, generation }) => (reportedGeneration ? [{ generation, ...reportedGeneration }] : []),
    describe: ({ generation, holder, newerGeneration, isBlocking }) => ({
      severity: 'critical',
      title: 'The cluster was recovered or restored elsewhere, and these replicas have outdated data.',
      impact: isBlocking
        ? 'This replica rejects API tokens, sessions and join tokens, because they may have been revoked. VMs keep running, and root can still run commands.'
        : 'This replica accepts credentials that the other cluster may have revoked.',
      evidence: `this cluster is at generation ${generation}, but ${holder} has a certificate of generation ${newerGeneration}`,
      remedy: describeNewerGenerationRemedy(),
    }),
  }),
};

/**
 * Returns true while the replicas restart with restored data. The brief loss of quorum is then reported as part of the
 * restore.
 */
const isSwitchingToRestoredData = ({ restore, nowMs }: HealthView): boolean =>
  restore !== null &&
  (restore.phase === 'committed' || restore.phase === 'switched') &&
  nowMs - restore.startedAtMs < RESTORE_OVERDUE_MS;

const listDownVoters = ({ members }: HealthView): string[] =>
  members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase })).map(memberLabel);
