// The health checks about the quorum and the generation of the cluster.

import { isUp } from '../../cluster/member';
import { describeNewerGenerationRemedy } from '../../cluster-restore/recovery/generation';
import { advice, step } from '../../steps/advice';
import { formatTime, pluralize } from '../../text/format';
import { defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { type HealthView, memberLabel } from '../health-view';
import { toPart, toSymptom } from '../parts';
import { RESTORE_OVERDUE_MS } from '../thresholds';
import { describeReplacement } from './hosts';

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
    readonly isRecovering?: boolean | undefined;
    /** This replica's name, if it reaches no other voter and those voters may have a quorum without it. */
    readonly isolatedName?: string | undefined;
  }>({
    guide: 'troubleshooting/lost-quorum',
    example: { voters: 3, needed: 2, reachable: 1, down: ['quorate-1', 'quorate-2'] },
    find: (view) => {
      const { quorum, members, isRecovering } = view;
      if (quorum.voters === 0 || quorum.hasQuorum || isSwitchingToRestoredData(view)) return [];
      const self = members.find(({ isSelf }) => isSelf);
      const isOwnEtcd = quorum.voters === 1 && self?.role === 'voter' && !isUp(self);
      return [
        {
          ...quorum,
          down: listDownVoters(view),
          isOwnEtcd,
          isRecovering,
          isolatedName: quorum.isIsolated ? self?.name : undefined,
        },
      ];
    },
    about: () => ({ part: toPart('quorum'), isDirect: true, graceMs: 0 }),
    describe: ({ voters, needed, reachable, down, isOwnEtcd, isRecovering, isolatedName }) => {
      const common = { severity: 'critical' } as const;
      if (isRecovering)
        return {
          ...common,
          title: 'The cluster cannot accept writes until its quorum recovery has finished.',
          impact: 'Nothing can be changed during the recovery.',
          evidence: 'the recovery has stopped etcd on this host',
          remedy: 'Wait for the recovery to finish. Do not start the lost hosts in the meantime.',
        };
      if (isOwnEtcd)
        return {
          ...common,
          title: 'The cluster cannot accept writes because etcd is not responding.',
          impact: 'This host is the only voter, so every write needs its etcd process.',
          evidence: `quorated is running on ${formatList(down)}, but its etcd is not responding`,
          remedy: LOCAL_ETCD_REMEDY,
        };
      if (isolatedName !== undefined)
        return {
          ...common,
          title: `${isolatedName} is isolated and has no quorum: it cannot reach the other hosts.`,
          impact: 'This host has no quorum and cannot accept writes. The other hosts may still have a quorum.',
          evidence: `no response from ${formatList(down.filter((name) => name !== isolatedName))}`,
          remedy: `Check the status on another host. If that host works, repair the network of ${isolatedName}. Otherwise, start the hosts that are down. Do not remove members or delete data directories.`,
        };
      if (reachable >= needed)
        return {
          ...common,
          title: 'The cluster cannot accept writes because etcd has no leader.',
          impact:
            'Enough voters are running, but the etcd member of this host has been without a leader for more than ten seconds.',
          evidence: `${reachable} of ${voters} voters respond to status requests`,
          remedy:
            'After a network outage, the quorum returns automatically within seconds. If it does not, check that no firewall blocks the etcd peer port (2380 by default). If the hosts are overloaded, reduce their load or raise etcd.election_timeout.',
        };
      return {
        ...common,
        title: 'Quorum is lost, so the cluster cannot accept writes.',
        impact: 'Every write must be acknowledged by a majority of voters, and too few voters are up.',
        evidence: `${reachable} of ${voters} voters ${reachable === 1 ? 'is' : 'are'} up, but quorum requires ${needed}; down: ${formatList(down)}`,
        remedy: `Start at least ${needed - reachable} of the hosts that are down. They reconnect automatically with their existing data. Do not remove members or delete data directories.`,
      };
    },
  }),
  TOLERANCE_ZERO: defineCheck<{
    readonly voters: number;
    readonly reachable: number;
    readonly down: readonly string[];
    readonly recovered?: HealthView['recovered'];
  }>({
    guide: 'guides/add-hosts',
    example: { voters: 3, reachable: 2, down: ['quorate-1'] },
    find: (view) => {
      const { quorum, recovered } = view;
      if (quorum.voters === 0 || !quorum.hasQuorum || quorum.toleranceNow > 0) return [];
      return [{ ...quorum, recovered, down: listDownVoters(view) }];
    },
    about: () => ({ ...toSymptom('tolerance', null, toPart('voters')), isEffect: true }),
    describe: ({ voters, reachable, down, recovered }) => {
      if (down.length > 0 || voters > 2)
        return {
          severity: 'warning',
          title: 'One more voter failure will cause a loss of quorum.',
          impact: 'Only the minimum number of voters is available. Without quorum, the cluster cannot accept writes.',
          ...(down.length === 0
            ? { evidence: 'two voters cannot reach each other', remedy: 'Repair the link between them.' }
            : {
                evidence: `${reachable} of ${voters} voters are up; down: ${formatList(down)}`,
                remedy: advice`Start ${formatList(down)}. ${describeReplacement(down[0])}`,
              }),
        };
      const recovery = recovered
        ? `; recovered from generation ${recovered.fromGeneration} at ${formatTime(recovered.atMs)}`
        : '';
      return {
        severity: 'info',
        title: `The cluster has only ${voters === 1 ? 'one host' : 'two hosts'} and is not highly available.`,
        impact:
          voters === 1
            ? 'If this host fails, the cluster will be unavailable. If its disk fails, the cluster data will be lost.'
            : 'If either host fails, the cluster loses its quorum and cannot accept writes.',
        evidence: `${pluralize(voters, 'voter')}${recovery}`,
        remedy: advice`Add ${voters === 1 ? 'two hosts' : 'a host'}. Run ${step('add-host', null, voters === 1 ? '--count 2' : '')}, then run "quorated join" on each new host.${recovered ? ' A former host needs the option --force.' : ''}`,
      };
    },
  }),
  EVEN_VOTERS: defineCheck<{ readonly voters: number; readonly toleranceNominal: number }>({
    guide: 'getting-started/requirements#number-of-hosts',
    example: { voters: 4, toleranceNominal: 1 },
    find: ({ quorum }) => (quorum.voters > 2 && quorum.hasQuorum && quorum.voters % 2 === 0 ? [quorum] : []),
    describe: ({ voters, toleranceNominal }) => ({
      severity: 'info',
      title: 'The cluster has an even number of voters.',
      impact: `${voters} voters tolerate no more failures than ${voters - 1}, but every write needs one more acknowledgment.`,
      evidence: `${voters} voters, failure tolerance ${toleranceNominal}`,
      remedy: 'Add or remove one voter.',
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
    guide: 'troubleshooting/lost-quorum#a-host-reports-a-newer-generation',
    example: { generation: 1, holder: 'node-1', newerGeneration: 2, isBlocking: true },
    find: ({ reportedGeneration, generation }) => (reportedGeneration ? [{ generation, ...reportedGeneration }] : []),
    describe: ({ generation, holder, newerGeneration, isBlocking }) => ({
      severity: 'critical',
      title: 'The cluster was recovered or restored elsewhere, and these hosts have outdated data.',
      impact: isBlocking
        ? 'This host rejects API tokens, sessions and join tokens, because they may have been revoked. VMs keep running, and root can still run commands.'
        : 'This host accepts credentials that the other cluster may have revoked.',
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
