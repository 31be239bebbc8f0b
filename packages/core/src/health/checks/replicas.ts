// The health checks about replicas that are unavailable or are joining.

import { isUp, type Maintenance } from '../../cluster/member';
import type { RejoinReason } from '../../join/rejoin';
import { advice, step, type Wording } from '../../steps/advice';
import { formatTime } from '../../text/format';
import { type CheckMessages, defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { formatTimeAgo } from '../format-time';
import { type HealthView, memberLabel, selfName } from '../health-view';
import { PASSING_MS, toPart, toSymptom } from '../parts';
import { describeReplacement } from './hosts';
import { LOCAL_ETCD_REMEDY } from './quorum';

/** A join that was rolled back is reported for one hour. */
const ROLLED_BACK_JOIN_REPORT_MS = 3_600_000;

export const replicaChecks = {
  /**
   * `reportedError` is the member's own explanation of why its etcd is unavailable, or null if its daemon does not
   * respond.
   */
  MEMBER_UNREACHABLE: defineCheck<{
    readonly isStandby?: boolean;
    readonly isSelf?: boolean;
    readonly name: string;
    readonly lastContactAt: string | null;
    readonly reportedError: { readonly reason: string; readonly remedy: Wording } | null;
  }>({
    guide: 'guides/control-plane#if-a-replica-does-not-become-ready',
    example: { name: 'quorate-1', lastContactAt: null, reportedError: null },
    find: ({ members, peerErrors, rejoins }) =>
      members
        .filter(({ role, phase }) => role !== 'learner' && phase === 'unreachable')
        .map((member) => ({
          ...member,
          name: memberLabel(member),
          reportedError: peerErrors.get(member.id) ?? describePendingRejoin(rejoins, memberLabel(member)),
          isStandby: member.role === 'standby',
        })),
    about: ({ subject }) => ({ part: toPart('replica', subject), graceMs: 0 }),
    describe: ({ name, lastContactAt, reportedError: report, isStandby, isSelf }) =>
      isSelf
        ? describeLocalEtcdDown(name)
        : {
            severity: 'warning',
            title: report === null ? `${name} is unreachable.` : `etcd on ${name} is unavailable.`,
            impact: `${report === null ? 'The host or its network connection may be down' : 'quorated is running on that host and has reported the cause'}. ${isStandby ? 'The host is a standby, so quorum is not affected' : 'Failure tolerance is reduced by one until the host recovers'}.`,
            evidence:
              report?.reason ??
              (lastContactAt === null
                ? 'no contact since Quorate started on this host'
                : `last seen at ${formatTime(lastContactAt)}`),
            remedy:
              report?.remedy ??
              advice`Check that quorated is running on ${name} and that its cluster port is open. The host then reconnects automatically, even after a long outage. ${describeReplacement(name)}`,
            subject: name,
          },
  }),
  REPLICAS_SLOW: defineCheck<{ readonly names: readonly string[] }>({
    guide: 'guides/control-plane#slow-replicas',
    example: { names: ['quorate-1', 'quorate-2'] },
    find: ({ members, recentlySlow = [], quorum }) => {
      const names = members
        .filter(({ id, role, maintenance }) => recentlySlow.includes(id) && role !== 'learner' && maintenance === null)
        .map(memberLabel);
      return names.length > 0 && quorum.hasQuorum ? [{ names }] : [];
    },
    about: () => ({ ...toSymptom('slow-replicas', null, toPart('voters')), graceMs: PASSING_MS }),
    describe: ({ names }) => ({
      severity: 'warning',
      title:
        names.length === 1
          ? `${formatList(names)} is responding slowly.`
          : `Several hosts are responding slowly: ${formatList(names)}.`,
      impact: 'The cluster has quorum, but requests take longer than usual and some may time out.',
      evidence: 'status requests took longer than 0.9 s for at least three seconds',
      remedy:
        'Check the CPU load, disk latency and network of these hosts. Do not restart or remove a host because it is slow.',
    }),
  }),
  MEMBER_IN_MAINTENANCE: defineCheck<Maintenance & { readonly name: string; readonly isUp: boolean }>({
    guide: 'guides/control-plane#maintenance-mode-of-a-replica',
    example: {
      name: 'quorate-1',
      until: '2026-03-01T11:00:00.000Z',
      reason: 'new disk',
      by: 'ada',
      isUp: true,
    },
    find: ({ members }) =>
      members.flatMap(({ name, phase, maintenance }) =>
        maintenance === null ? [] : [{ ...maintenance, name, isUp: isUp({ phase }) }],
      ),
    describe: ({ name, until, reason, by, isUp }) => ({
      severity: 'info',
      title: `${name} is in maintenance mode${isUp ? '' : ' and is down'}.`,
      impact: 'The host will not become the leader or run jobs, and warnings about it are suppressed.',
      evidence: `${reason === '' ? '' : `${reason}; `}set by ${by} until ${formatTime(until)}`,
      remedy: advice`Maintenance mode expires automatically. To end it now, run ${step('end-member-drain', name)}.`,
      subject: name,
    }),
  }),
  /** `learnerId` is null if the join was rolled back. */
  JOIN_INCOMPLETE: defineCheck<{ readonly name: string; readonly reason: string; readonly learnerId: string | null }>({
    guide: 'troubleshooting/failed-join#stalled-or-dangling-learner',
    action: 'show-control-plane',
    example: { name: 'quorate-1', reason: 'no contact for 20 s', learnerId: '8e9e05c52164694d' },
    find: ({ members, undoneJoins, nowMs }) => {
      const learners = members
        .filter(({ role, join, phase }) => role === 'learner' && (join === null || phase === 'stalled'))
        .map(({ id, name, join, peerUrls }) => ({
          name: name || id,
          reason: join
            ? (join.stallReason ?? 'no progress')
            : `member ${id} at ${peerUrls.join(', ')} has no join record`,
          learnerId: id,
        }));
      const rolledBack = undoneJoins
        .filter(
          ({ name, atMs }) =>
            nowMs - atMs <= ROLLED_BACK_JOIN_REPORT_MS && !learners.some((learner) => learner.name === name),
        )
        .map(({ name, reason, atMs }) => ({
          name,
          reason: `${reason || 'no reason was recorded'}; ${formatTimeAgo(nowMs - atMs)}`,
          learnerId: null,
        }));
      return [...learners, ...rolledBack];
    },
    describe: ({ name, reason, learnerId }) => ({
      severity: learnerId === null ? 'info' : 'warning',
      title: `The join of ${name} ${learnerId === null ? 'was rolled back' : 'has stalled'}.`,
      impact:
        learnerId === null
          ? 'The cluster membership is unchanged, and the attempt does not count toward the usage limit of the join token.'
          : 'Hosts join one at a time, so other joins are blocked. Quorate evicts a learner that makes no progress.',
      evidence: reason,
      remedy: advice`Run the same "quorated join" command on ${name} again. It repeats every check and prints the fix for each one that fails.${learnerId === null ? '' : advice` To give up, run ${step('remove-member', learnerId)}.`}`,
      subject: name,
    }),
  }),
  /** `remedy` is null unless the cause is known. */
  ETCD_RESTARTING: defineCheck<{
    readonly name: string;
    readonly restarts: number;
    readonly reason: string;
    readonly remedy: string | null;
  }>({
    guide: 'guides/control-plane#if-a-replica-does-not-become-ready',
    example: { name: 'quorate-1', restarts: 1, reason: 'r', remedy: null },
    find: (view) => (view.etcdRestarting ? [{ name: selfName(view), ...view.etcdRestarting }] : []),
    about: ({ subject }) => ({ part: toPart('replica', subject), isDirect: true }),
    describe: ({ name, restarts, reason, remedy }) => ({
      severity: 'critical',
      title: `etcd on ${name} is crashing repeatedly.`,
      impact: 'This part of the control plane is unavailable while its etcd is not running.',
      evidence: `${restarts === 1 ? '1 restart' : `${restarts} restarts`}; last reason: ${reason}`,
      remedy: remedy ?? 'Run "journalctl -u quorated" on that host and check the last lines of the etcd log.',
      subject: name,
    }),
  }),
  MODE_IGNORED: defineCheck<{ readonly name: string }>({
    guide: 'guides/add-hosts#join-with-a-configuration-file',
    example: { name: 'quorate-1' },
    find: (view) => (view.modeIgnored ? [{ name: selfName(view) }] : []),
    describe: ({ name }) => ({
      severity: 'info',
      title: `The etcd.mode setting on ${name} is ignored.`,
      impact:
        'The configuration requests a join, but the host already has data from its own cluster. A host always starts with its existing data.',
      evidence: 'etcd.mode is "join", but the data directory was not created by a join',
      remedy:
        'To join the other cluster, run "quorated join" on that host. The command moves the existing data to the set-aside directory. To keep the current cluster, set etcd.mode to "single".',
      subject: name,
    }),
  }),
  REJOIN_WAITING: defineCheck<{ readonly name: string; readonly reason: RejoinReason; readonly agoMs: number }>({
    guide: 'troubleshooting/lost-quorum#approve-a-rejoin-request',
    action: 'list-rejoin-requests',
    example: { name: 'quorate-1', reason: 'corrupt', agoMs: 0 },
    find: ({ rejoins, nowMs }) =>
      rejoins.map((rejoin) => ({ ...rejoin, agoMs: Math.max(0, nowMs - rejoin.requestedAtMs) })),
    about: ({ subject }) => ({ part: toPart('replica', subject), isDirect: true }),
    describe: ({ name, reason, agoMs }) => ({
      severity: 'warning',
      title: `${name} is requesting to rejoin the cluster.`,
      impact: {
        removed: 'The host was removed from the cluster, either while it was offline or by mistake.',
        fenced: 'The cluster was recovered or restored without this host.',
        corrupt:
          'The data of this host is corrupt. The host must rejoin as a new member and copy the data from the leader.',
      }[reason],
      evidence: `last requested ${formatTimeAgo(agoMs)}; waiting for approval`,
      remedy: advice`To approve the request, run ${step('approve-rejoin', name)}. The host moves its old data to the set-aside directory and joins as a learner. To deny the request, run ${step('deny-rejoin', name)}.`,
      subject: name,
    }),
  }),
};

/** Explains that a member is unavailable because it is waiting for rejoin approval. Returns null if it is not. */
const describePendingRejoin = (rejoins: HealthView['rejoins'], name: string) =>
  rejoins.some((rejoin) => rejoin.name === name)
    ? {
        reason: 'the host has requested to rejoin the cluster',
        remedy: advice`Approve the request with ${step('approve-rejoin', name)}.`,
      }
    : null;

/** Returns the MEMBER_UNREACHABLE messages as the affected replica itself reports them. */
const describeLocalEtcdDown = (name: string): CheckMessages => ({
  severity: 'warning',
  title: `etcd on ${name} is not responding.`,
  impact: 'This host is running, but it cannot serve requests without its etcd process.',
  evidence: 'status requests to the local etcd fail',
  remedy: LOCAL_ETCD_REMEDY,
  subject: name,
});
