/**
 * The loop in which the leader transfers leadership when `planLeadershipTransfer` calls for it, and removes expired
 * maintenance periods. On other replicas, the loop only checks whether the replica has become the leader.
 */

import {
  isSlow,
  type Latency,
  planLeadershipTransfer,
  SLOW_REMEMBERED_MS,
  SLOW_SAMPLES_REQUIRED,
} from '@quorate/core/cluster/auto-leadership-transfer';
import type { Duties } from '@quorate/core/cluster/duties';
import type { Member } from '@quorate/core/cluster/member';
import { leadershipRank } from '@quorate/core/cluster/member-actions';
import { isAppError } from '@quorate/core/errors/app-error';
import { findRestartingOperations } from '@quorate/core/health/safety';
import type { NetworkFault } from '@quorate/core/nodes/network-faults';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { MembershipService } from '../membership/service';
import type { WithClusterStores } from '../stores';
import type { FitnessMeter } from './fitness';

export type LeadershipLoopContext = Pick<
  ServiceContext,
  'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'signal'
> &
  WithClusterStores & { readonly getNetworkFaults: () => readonly NetworkFault[] };
export type LeadershipLoopDeps = {
  readonly fitness: Pick<FitnessMeter, 'measureMembers' | 'measureLocal'>;
  /** Transfers leadership away from this member, and records an event with the reason. */
  readonly handOver: MembershipService['transferLocalLeadership'];
};

/**
 * The intervals between checks.
 *
 * - `reluctant`: This replica should lead for less than a second (it is a witness or in maintenance mode).
 * - `suspect`: The last latency sample was slow.
 * - `resample`: The delay before a fast sample is repeated. One fast sample does not clear a suspicion, because a
 *   CPU-throttled process is fast whenever it is sampled just before its time slice.
 */
const INTERVAL_MS = { reluctant: 250, suspect: 500, resample: 30, otherwise: 1_000 };

/** Starts the leadership loop, which runs until the service context's signal aborts. */
export const startLeadershipLoop = (
  context: LeadershipLoopContext,
  { fitness, handOver }: LeadershipLoopDeps,
): void => {
  const { clock, observer } = context;
  const sampler = createLatencySampler(context, fitness);
  const healthTracker = createHealthTracker(context);
  const getSelf = () => observer.feed.get().members.find(({ isSelf }) => isSelf);
  const isReluctant = (self: Member | undefined): boolean => self !== undefined && leadershipRank(self) > 0;
  /** The last etcd status, if it showed that this member is the leader, and null otherwise. */
  let leaderStatus: ReturnType<typeof observer.etcdStatus> = null;
  /**
   * Reads etcd's status. If a leader times out, this assumes that it is still the leader and that it has written
   * entries.
   */
  const readStatus = (signal: AbortSignal) =>
    context.etcd
      .status({ signal })
      .catch((error: unknown) =>
        leaderStatus !== null && isAppError(error, 'TIMEOUT')
          ? { ...leaderStatus, raftIndex: leaderStatus.raftIndex + 1n }
          : null,
      );

  const run = async (signal: AbortSignal): Promise<void> => {
    const self = getSelf();
    // The observer has no status for a very slow etcd, so the leader then queries etcd directly.
    const cachedStatus = isReluctant(self) ? null : observer.etcdStatus();
    const status = cachedStatus ?? (isReluctant(self) || leaderStatus !== null ? await readStatus(signal) : null);
    leaderStatus = status !== null && status.leaderId === status.memberId ? status : null;
    if (self === undefined || status === null || leaderStatus === null) {
      sampler.reset();
      return healthTracker.reset();
    }
    const members = observer.feed.get().members.map((member) => ({ ...member, isLeader: member.isSelf }));
    const measured = await sampler.sample({ members, raftIndex: status.raftIndex }, signal);
    const transfer = planLeadershipTransfer({
      nowMs: clock.now(),
      self,
      members,
      duties: observer.duties(),
      poorlyLinked: listPoorlyLinked(context.getNetworkFaults(), members),
      preferredSteadyMs: healthTracker.preferredHealthyMs(members),
      ...measured,
    });
    if (transfer === null) return removeExpiredMaintenance(context, signal);
    healthTracker.reset();
    await handOver({ to: transfer.to, reason: transfer.reason }, signal);
    sampler.reset();
    if (transfer.wasSlow)
      await context.stores.duties.change(
        async (duties) => ({ duties: withSlowLeader(duties, self.name, clock.now()) }),
        signal,
      );
  };
  runLoop({
    name: 'leadership',
    everyMs: () => (isReluctant(getSelf()) ? INTERVAL_MS.reluctant : sampler.nextDelayMs()),
    // The leader of several members measures for how long they have been healthy.
    pause: {
      until: observer.changes,
      unless: () => isReluctant(getSelf()) || (leaderStatus !== null && observer.members().length > 1),
    },
    backoff: { baseMs: INTERVAL_MS.reluctant, maxMs: 5_000 },
    signal: context.signal,
    logger: context.logger.child({ component: 'replica-maintenance' }),
    run,
  });
};

/**
 * Creates the sampler that detects a slow leader. It measures the local latency only while there are writes, and the
 * other voters' latency only when the local latency is high, so an idle cluster causes no load.
 */
const createLatencySampler = ({ clock, config }: LeadershipLoopContext, fitness: LeadershipLoopDeps['fitness']) => {
  let localSamples: readonly Latency[] = [];
  let tookMs = 0;
  let lastRaftIndex: bigint | null = null;
  const isSuspect = (): boolean => localSamples.length > 0 && localSamples.length < SLOW_SAMPLES_REQUIRED;
  /** Returns a latency sample of the local member if the sample is slow, and null otherwise. */
  const sampleIfSlow = async (signal: AbortSignal): Promise<Latency | null> => {
    const requestedAt = clock.monotonic();
    const latency = await fitness.measureLocal(signal).catch((error: unknown): Latency => {
      if (!isAppError(error, 'TIMEOUT')) throw error;
      return { fsyncMs: localSamples.at(-1)?.fsyncMs ?? 0, responseMs: clock.monotonic() - requestedAt };
    });
    return isSlow(latency, config.membership.slow_leader) ? latency : null;
  };
  return {
    /** Returns the delay until the next sample. */
    nextDelayMs: () => (isSuspect() ? Math.max(0, INTERVAL_MS.suspect - tookMs) : INTERVAL_MS.otherwise),
    reset: () => {
      localSamples = [];
    },
    sample: async (
      { members, raftIndex }: { readonly members: readonly Member[]; readonly raftIndex: bigint },
      signal: AbortSignal,
    ) => {
      const others = members.filter(({ isSelf, role, phase }) => !isSelf && role === 'voter' && phase === 'ready');
      const isDue = others.length > 0 && (raftIndex !== lastRaftIndex || isSuspect());
      lastRaftIndex = raftIndex;
      const startedAt = clock.monotonic();
      let slow = isDue ? await sampleIfSlow(signal) : null;
      if (isDue && slow === null && localSamples.length > 0)
        slow = await clock.sleep(INTERVAL_MS.resample, signal).then(() => sampleIfSlow(signal));
      tookMs = clock.monotonic() - startedAt;
      localSamples = slow === null ? [] : [...localSamples, slow].slice(-SLOW_SAMPLES_REQUIRED);
      const peerFitness = localSamples.length === 0 ? [] : [...(await fitness.measureMembers(others, signal))];
      return {
        localLatencies: localSamples,
        peerLatencies: new Map<string, Latency>(peerFitness.filter(([, { isServing }]) => isServing)),
      };
    },
  };
};

/** Creates the tracker of how long each other voter has been continuously healthy, as this leader sees it. */
const createHealthTracker = ({ clock, config, observer }: LeadershipLoopContext) => {
  const healthySince = new Map<string, number>();
  const isHealthy = ({ id, lagEntries }: Member): boolean => {
    const contact = observer.getPeerReport(id);
    return (
      contact?.isFresh === true &&
      contact.status.programs?.isServing !== false &&
      (lagEntries ?? 0) <= config.membership.promote_max_lag
    );
  };
  return {
    reset: () => healthySince.clear(),
    preferredHealthyMs: (members: readonly Member[]): number => {
      const nowMs = clock.monotonic();
      for (const member of members) {
        if (isHealthy(member)) healthySince.set(member.id, healthySince.get(member.id) ?? nowMs);
        else healthySince.delete(member.id);
      }
      const sinceMs = healthySince.get(members.find(({ leadership }) => leadership === 'preferred')?.id ?? '');
      return sinceMs === undefined || findRestartingOperations(observer.feed.get().healthChecks).length > 0
        ? 0
        : nowMs - sinceMs;
    },
  };
};

/** A link to a node that is not a replica does not affect etcd. */
const listPoorlyLinked = (faults: readonly NetworkFault[], members: readonly Member[]): string[] =>
  faults
    .filter(({ networks }) => networks.includes('management'))
    .flatMap(({ hosts }) => (hosts.every((host) => members.some(({ name }) => name === host)) ? hosts : []));

const withSlowLeader = (duties: Duties, name: string, atMs: number): Duties => ({
  ...duties,
  slow: [
    ...duties.slow.filter((entry) => entry.name !== name && atMs - entry.atMs < SLOW_REMEMBERED_MS),
    { name, atMs: Math.round(atMs) },
  ],
});

/**
 * Removes expired maintenance periods and records an event for each. A period loses its effect at its end time even
 * before it is removed.
 */
const removeExpiredMaintenance = async (
  { clock, events, observer, stores }: LeadershipLoopContext,
  signal: AbortSignal,
): Promise<void> => {
  const isExpired = ({ untilMs }: Duties['maintenance'][number]): boolean => untilMs <= clock.now();
  if (!observer.duties().maintenance.some(isExpired)) return;
  await stores.duties.change(async (duties) => {
    const expired = duties.maintenance.filter(isExpired);
    if (expired.length === 0) return null;
    const eventOps = expired.map(({ name }) =>
      events.toPut(
        { type: 'member.maintenance-ended', subject: name, detail: 'The maintenance period expired' },
        signal,
      ),
    );
    return {
      duties: { ...duties, maintenance: duties.maintenance.filter((period) => !expired.includes(period)) },
      extraOps: await Promise.all(eventOps),
    };
  }, signal);
};
