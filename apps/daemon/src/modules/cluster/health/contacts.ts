/** Polls this replica's etcd and the other replicas, and remembers what each of them reported and how quickly. */
import { votesNeeded } from '@quorate/core/cluster/quorum';
import { isAppError } from '@quorate/core/errors/app-error';
import { type ReplicaStatus, ReplicaStatusSchema } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdStatus } from '@quorate/etcd/api';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import type { ClusterFacts, Heard } from './facts';
import type { CachedMember } from './member-cache';
import { createProbe, isInconclusive, type Probe, TIMELY_MS } from './probe';

type ContactsDeps = {
  readonly etcd: Pick<EtcdClient, 'status'>;
  readonly client: () => ReplicaClient;
  readonly clock: ClusterClock;
};

/** A longer gap between two rounds means that this process was not running, which says nothing about the others. */
const LONGEST_ROUND_MS = 2_000;
/** After this long without a leader, the status says that the cluster cannot write, even if the voters answer polls. */
const LEADERLESS_LIMIT_MS = 10_000;

export const createContacts = (deps: ContactsDeps) => {
  const { clock } = deps;
  const heard = new Map<string, Heard>();
  const troubles = new Map<string, { reason: string; remedy: string }>();
  const peers = new Map<string, Probe>();
  const own = createProbe(clock, { startsDown: true });
  let ownStatus: EtcdStatus | null = null;
  let judgedAtMs = clock.monotonic();
  let leaderlessMs = 0;
  const etcdStatus = (): EtcdStatus | null => (own.isDown() ? null : ownStatus);

  return {
    heard: heard as ReadonlyMap<string, Heard>,
    troubles: troubles as ClusterFacts['troubles'],
    isResponding: (memberId: string): boolean =>
      heard.has(memberId) && (heard.get(memberId)?.isFresh === true || peers.get(memberId)?.isDown() === false),
    etcdStatus,
    pollEtcd: (signal: AbortSignal): Promise<boolean> =>
      own.poll(
        {
          send: (timeoutMs) => deps.etcd.status({ signal, timeoutMs }),
          onResponse: (status) => {
            ownStatus = status;
          },
          onFailure: () => undefined,
        },
        signal,
      ),
    pollPeer: async (member: CachedMember, signal: AbortSignal): Promise<void> => {
      const probe = peers.get(member.id) ?? createProbe(clock, { startsDown: false });
      peers.set(member.id, probe);
      if (await pollPeer({ ...deps, heard, troubles }, { member, probe }, signal)) return;
      const before = heard.get(member.id);
      if (before) heard.set(member.id, { ...before, isFresh: false });
    },
    /** Ends a round of polls: decides which members are slow or down, and forgets those that were removed. */
    judge: (members: readonly CachedMember[]): void => {
      for (const known of [heard, troubles, peers])
        for (const id of known.keys()) if (!members.some((member) => member.id === id)) known.delete(id);
      const elapsedMs = Math.min(LONGEST_ROUND_MS, clock.monotonic() - judgedAtMs);
      judgedAtMs = clock.monotonic();
      const round = { elapsedMs, localMs: own.slowestMs() };
      const voters = members.filter(({ role }) => role === 'voter');
      // No other member can take over from the only voter, so nothing is gained by giving it up early.
      own.judge({ ...round, isLikelyUp: voters.length === 1 });
      const status = etcdStatus();
      // A learner keeps naming the last leader after that leader is gone, so only a voter's view counts.
      const leaderId =
        status === null || status.isLearner || status.leaderId === 0n || own.isSlow()
          ? null
          : status.leaderId.toString(16);
      // A leader proves that its own etcd runs, and that a majority does. If fewer voters respond, some of the silent ones are only slow.
      const silentVoters = voters.filter(({ id }) => peers.get(id)?.isSilent()).length;
      const isContradicted = leaderId !== null && voters.length - silentVoters < votesNeeded(voters.length);
      for (const [id, probe] of peers) probe.judge({ ...round, isLikelyUp: id === leaderId || isContradicted });
      leaderlessMs = status?.leaderId === 0n ? leaderlessMs + elapsedMs : 0;
    },
    facts: (
      selfId: string,
    ): Pick<ClusterFacts, 'etcd' | 'heard' | 'troubles' | 'slow' | 'recentlySlow' | 'isLeaderOverdue'> => {
      const probes = [...peers, ...(own.isDown() ? [] : [[selfId, own] as const])];
      const idsWhere = (holds: (probe: Probe) => boolean) =>
        new Set(probes.flatMap(([id, probe]) => (holds(probe) ? [id] : [])));
      return {
        etcd: etcdStatus(),
        heard,
        troubles,
        slow: idsWhere((probe) => probe.isSlow()),
        recentlySlow: idsWhere((probe) => probe.wasRecentlySlow()),
        isLeaderOverdue: leaderlessMs >= LEADERLESS_LIMIT_MS,
      };
    },
  };
};

type Polling = Pick<ContactsDeps, 'client' | 'clock'> & {
  readonly heard: Map<string, Heard>;
  readonly troubles: Map<string, { reason: string; remedy: string }>;
};

/** Records what another replica reports about itself, or why it does not. Resolves to whether it responded. */
const pollPeer = (
  { client, clock, heard, troubles }: Polling,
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
        // A slow response is too imprecise a reading of the other clock: it could shift the time of the cluster.
        if (tookMs <= TIMELY_MS)
          clock.hear(member.id, {
            time: status.time,
            clusterTime: status.clusterTime,
            askedAtMs: startedAtMs,
            rttMs: tookMs,
          });
        heard.set(member.id, { status, atMs: clock.now(), rttMs: Math.round(tookMs * 10) / 10, isFresh: true });
        troubles.delete(member.id);
      },
      onFailure: async (error) => {
        troubles.delete(member.id);
        // It answers, and says why its etcd does not serve.
        if (isAppError(error) && error.data.refusedBy !== undefined)
          troubles.set(member.id, { reason: error.message, remedy: error.hint });
        if (!isAbsent(error) && !isInconclusive(error)) await hearClock({ client, clock }, member, signal);
      },
    },
    signal,
  );

/** Nobody is there; else somebody is, and may refuse us, or be refused by us, because one of our clocks is far off. */
const isAbsent = (error: unknown): boolean => isAppError(error, 'DAEMON_UNREACHABLE') && error.data.reason !== 'tls';

const hearClock = async (
  { client, clock }: Pick<ContactsDeps, 'client' | 'clock'>,
  { id, replicaUrl }: CachedMember,
  signal: AbortSignal,
): Promise<void> => {
  const askedAtMs = clock.monotonic();
  const saidMs = await client().clockOf(replicaUrl ?? '', signal);
  // It says whole seconds, rounded down.
  const rttMs = clock.monotonic() - askedAtMs + 1_000;
  if (saidMs !== null)
    clock.hear(id, { askedAtMs, rttMs, time: new Date(saidMs + 1_000).toISOString(), clusterTime: null });
};
