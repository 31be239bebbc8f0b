/** Polls this replica's etcd and the other replicas, and remembers what each of them reported and how quickly. */

import { DiskSchema } from '@quorate/core/cluster/disk';
import { votesNeeded } from '@quorate/core/cluster/quorum';
import { isAppError } from '@quorate/core/errors/app-error';
import type { PeerError } from '@quorate/core/health/health-view';
import { type ReplicaStatus, ReplicaStatusSchema } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdStatus } from '@quorate/etcd/api';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import type { ClusterFacts, PeerReport } from './cluster-facts';
import { UNREACHABLE_MS } from './cluster-status';
import type { CachedMember } from './member-cache';
import { createProbe, isInconclusive, type Probe, TIMELY_MS } from './probe';

type ContactsDeps = {
  readonly etcd: Pick<EtcdClient, 'status'>;
  readonly client: () => ReplicaClient;
  readonly clock: ClusterClock;
};

/**
 * The cap on the time counted between two rounds. A longer gap means that this process was not running, which says
 * nothing about the other members.
 */
const LONGEST_ROUND_MS = 2_000;
/** After this long without a leader, the status says that the cluster cannot write, even if the voters answer polls. */
const LEADERLESS_LIMIT_MS = 10_000;

/** Creates the poller that the observer uses to track the state of the local etcd and of the other replicas. */
export const createContacts = (deps: ContactsDeps) => {
  const { clock } = deps;
  const peerReports = new Map<string, PeerReport>();
  const peerErrors = new Map<string, PeerError>();
  const peerProbes = new Map<string, Probe>();
  const localProbe = createProbe(clock, { startsDown: true });
  let localStatus: EtcdStatus | null = null;
  let evaluatedAtMs = clock.monotonic();
  let leaderlessMs = 0;
  const etcdStatus = (): EtcdStatus | null => (localProbe.isDown() ? null : localStatus);
  /**
   * Returns the replicas that are not down, but whose last report is too old for the phase `ready`. The status is also
   * rebuilt between two polls, and it must not call such a replica unreachable before its probe has a new verdict.
   */
  const listOverdue = (): string[] =>
    [...peerReports]
      .filter(([, { isFresh, atMs }]) => !isFresh && clock.now() - atMs >= UNREACHABLE_MS)
      .flatMap(([id]) => (peerProbes.get(id)?.isDown() === false ? [id] : []));

  return {
    peerReports: peerReports as ReadonlyMap<string, PeerReport>,
    peerErrors: peerErrors as ClusterFacts['peerErrors'],
    isResponding: (memberId: string): boolean =>
      peerReports.has(memberId) &&
      (peerReports.get(memberId)?.isFresh === true || peerProbes.get(memberId)?.isDown() === false),
    etcdStatus,
    pollEtcd: (signal: AbortSignal): Promise<boolean> =>
      localProbe.poll(
        {
          send: (timeoutMs) => deps.etcd.status({ signal, timeoutMs }),
          onResponse: (status) => {
            localStatus = status;
          },
          onFailure: () => undefined,
        },
        signal,
      ),
    pollPeer: async (member: CachedMember, signal: AbortSignal): Promise<void> => {
      const probe = peerProbes.get(member.id) ?? createProbe(clock, { startsDown: false });
      peerProbes.set(member.id, probe);
      if (await pollPeer({ ...deps, peerReports, peerErrors }, { member, probe }, signal)) return;
      const previous = peerReports.get(member.id);
      if (previous) peerReports.set(member.id, { ...previous, isFresh: false });
    },
    /** Ends a round of polls: decides which members are slow or down, and forgets those that were removed. */
    evaluate: (members: readonly CachedMember[]): void => {
      for (const map of [peerReports, peerErrors, peerProbes])
        for (const id of map.keys()) if (!members.some((member) => member.id === id)) map.delete(id);
      const elapsedMs = Math.min(LONGEST_ROUND_MS, clock.monotonic() - evaluatedAtMs);
      evaluatedAtMs = clock.monotonic();
      const round = { elapsedMs, localMs: localProbe.slowestMs() };
      const voters = members.filter(({ role }) => role === 'voter');
      // No other member can take over from the only voter, so there is no benefit in declaring it down early.
      localProbe.evaluate({ ...round, isLikelyUp: voters.length === 1 });
      const status = etcdStatus();
      // A learner keeps naming the last leader after that leader is gone, so only a voter's view counts.
      const leaderId =
        status === null || status.isLearner || status.leaderId === 0n || localProbe.isSlow()
          ? null
          : status.leaderId.toString(16);
      // The existence of a leader implies that the leader's etcd and a majority of voters are running. If fewer voters
      // respond, some of the silent ones must be slow and not down.
      const silentVoters = voters.filter(({ id }) => peerProbes.get(id)?.isSilent()).length;
      const isContradicted = leaderId !== null && voters.length - silentVoters < votesNeeded(voters.length);
      for (const [id, probe] of peerProbes) probe.evaluate({ ...round, isLikelyUp: id === leaderId || isContradicted });
      leaderlessMs = status?.leaderId === 0n ? leaderlessMs + elapsedMs : 0;
    },
    facts: (
      selfId: string,
    ): Pick<ClusterFacts, 'etcd' | 'peerReports' | 'peerErrors' | 'slow' | 'recentlySlow' | 'isLeaderOverdue'> => {
      const probes = [...peerProbes, ...(localProbe.isDown() ? [] : [[selfId, localProbe] as const])];
      const idsWhere = (predicate: (probe: Probe) => boolean) =>
        new Set(probes.flatMap(([id, probe]) => (predicate(probe) ? [id] : [])));
      return {
        etcd: etcdStatus(),
        peerReports,
        peerErrors,
        slow: new Set([...idsWhere((probe) => probe.isSlow()), ...listOverdue()]),
        recentlySlow: idsWhere((probe) => probe.wasRecentlySlow()),
        isLeaderOverdue: leaderlessMs >= LEADERLESS_LIMIT_MS,
      };
    },
  };
};

type PollDeps = Pick<ContactsDeps, 'client' | 'clock'> & {
  readonly peerReports: Map<string, PeerReport>;
  readonly peerErrors: Map<string, PeerError>;
};

/** Records what another replica reports about itself, or why it does not. Resolves to whether it responded. */
const pollPeer = (
  { client, clock, peerReports, peerErrors }: PollDeps,
  { member, probe }: { member: CachedMember; probe: Probe },
  signal: AbortSignal,
) =>
  probe.poll<ReplicaStatus>(
    {
      send: async (timeoutMs) => {
        const url = member.replicaUrl ?? '';
        const status = await client().call({
          url,
          method: 'GET',
          path: '/v1/replica/status',
          schema: ReplicaStatusSchema,
          signal,
          timeoutMs,
        });
        if (status.memberId !== member.id) throw new Error('a different replica is responding at this address');
        return status;
      },
      onResponse: (status, { startedAtMs, tookMs }) => {
        // A slow response gives an imprecise reading of the peer's clock, which could shift the cluster time.
        if (tookMs <= TIMELY_MS)
          clock.recordReading(member.id, {
            time: status.time,
            clusterTime: status.clusterTime,
            requestedAtMs: startedAtMs,
            rttMs: tookMs,
          });
        peerReports.set(member.id, { status, atMs: clock.now(), rttMs: Math.round(tookMs * 10) / 10, isFresh: true });
        peerErrors.delete(member.id);
      },
      onFailure: async (error) => {
        peerErrors.delete(member.id);
        // The replica responded with the reason why its etcd is not serving.
        if (isAppError(error) && error.data.refusedBy !== undefined) {
          const faultyDisk = DiskSchema.safeParse(error.data['faultyDisk']).data;
          peerErrors.set(member.id, { reason: error.message, remedy: error.hint, faultyDisk });
        }
        if (!isAbsent(error) && !isInconclusive(error)) await readPeerClock({ client, clock }, member, signal);
      },
    },
    signal,
  );

/**
 * Returns whether nothing responded at the address. After other failures the peer is running, but a large clock offset
 * may have made one side reject the other.
 */
const isAbsent = (error: unknown): boolean => isAppError(error, 'DAEMON_UNREACHABLE') && error.data.reason !== 'tls';

/** Reads the clock of a replica that is running but whose status request failed. */
const readPeerClock = async (
  { client, clock }: Pick<ContactsDeps, 'client' | 'clock'>,
  { id, replicaUrl }: CachedMember,
  signal: AbortSignal,
): Promise<void> => {
  const requestedAtMs = clock.monotonic();
  const reportedMs = await client().readClock(replicaUrl ?? '', signal);
  // The reported time is rounded down to whole seconds.
  const rttMs = clock.monotonic() - requestedAtMs + 1_000;
  if (reportedMs !== null)
    clock.recordReading(id, {
      requestedAtMs,
      rttMs,
      time: new Date(reportedMs + 1_000).toISOString(),
      clusterTime: null,
    });
};
