/**
 * Polls the local etcd and the other replicas, and publishes the cluster status that the dashboard, the CLI, the API
 * and the health endpoints read. It polls on demand and every second, or every two seconds while idle and unobserved.
 *
 * The observer never changes the cluster. It also works without quorum, on a learner, and while the local etcd is down,
 * and the status then shows how old the information is.
 */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type Duties, NO_DUTIES } from '@quorate/core/cluster/duties';
import { isJoinLive } from '@quorate/core/cluster/join-saga';
import type { LeaderGap } from '@quorate/core/cluster/leader-gap';
import { addSample, type ProgressSample } from '@quorate/core/cluster/progress';
import type { Downtime } from '@quorate/core/incidents/downtime';
import { type JoinRecord, type PeerView, PeerViewSchema } from '@quorate/core/join/join-record';
import type { EtcdClient, EtcdStatus } from '@quorate/etcd/api';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { Changes } from '@quorate/kit/loop';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { DutiesStore } from '../definitions/duties';
import { listFormerPublicUrls, type ReplicasStore } from '../definitions/replica';
import type { JoinsStore } from '../join/store';
import type { ClusterFacts, PeerReport } from './cluster-facts';
import { buildClusterStatus, UNREACHABLE_MS } from './cluster-status';
import { describeMember } from './describe-member';
import { createLeaderGaps } from './leader-gaps';
import { type CachedMember, createMemberSaver } from './member-cache';
import { createContacts } from './member-poller';

/** The facts that the observer collects itself. */
type ObservedFact =
  | keyof ReturnType<ReturnType<typeof createContacts>['facts']>
  | 'nowMs'
  | 'clocks'
  | 'members'
  | 'joins'
  | 'duties'
  | 'history'
  | 'unreadableKeys';

export type ObserverDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'memberList'>;
  readonly joins: Pick<JoinsStore, 'list'>;
  readonly replicas: Pick<ReplicasStore, 'list'>;
  readonly duties: Pick<DutiesStore, 'readLocal'>;
  /** Whether this replica is a standby. A standby's member is a learner, but it can read from its etcd like a voter. */
  readonly isStandby?: () => boolean;
  readonly client: () => ReplicaClient;
  readonly clock: ClusterClock;
  readonly dataDir: string;
  /** Returns the current listener URLs of another member, given its stored record. */
  readonly resolveListeners: (
    id: string,
    replicaRecord: CachedMember,
  ) => Pick<CachedMember, 'replicaUrl' | 'publicUrl'>;
  /** Returns the facts that do not change during a run and the facts that other services provide. */
  readonly externalFacts: () => Omit<ClusterFacts, ObservedFact>;
};

export type Observer = {
  readonly feed: Feed<ClusterStatus>;
  /** Polls the cluster once. The caller runs the loop. */
  readonly poll: (signal: AbortSignal) => Promise<void>;
  /** Returns the delay until the next poll is due, in milliseconds. */
  readonly nextPollDelayMs: () => number;
  /** Notes that a client is viewing the status, which keeps the short poll interval for a while. */
  readonly markViewed: () => void;
  /** Changes with each poll, except while nothing is written, all replicas respond and the status stays the same. */
  readonly changes: Changes;
  /** Returns true if a client has recently requested the status. */
  readonly isViewed: () => boolean;
  /** Rebuilds the status without polling. Call it when one of the external facts has changed. */
  readonly rebuildStatus: () => void;
  /** Returns the last report of another replica, or null if it has never responded. */
  readonly getPeerReport: (memberId: string) => PeerReport | null;
  /** Whether another replica answered the last poll or is only slow. */
  readonly isResponding: (memberId: string) => boolean;
  /** The newest status of the local etcd, which is some seconds old while etcd is slow. Null while etcd is down. */
  readonly etcdStatus: () => EtcdStatus | null;
  /** Returns the latest time in which this replica had no leader, or null if there was none. */
  readonly leaderGap: () => LeaderGap | null;
  /** Returns the part of that time in which no voter had a leader, null if there is none, or undefined until it is known. */
  readonly findDowntime: () => Downtime | null | undefined;
  readonly members: () => readonly CachedMember[];
  readonly duties: () => Duties;
  /** Returns former public URLs of replicas, from which dashboard pages may still be open. */
  readonly formerUrls: () => readonly string[];
  /** Returns the members and joins for learners, which cannot read them from their own etcd. */
  readonly view: () => PeerView;
};

const POLL_INTERVAL_MS = { active: 1_000, idle: 2_000 };
/** A client that requested the status counts as viewing it for this long. */
const VIEWED_FOR_MS = 10_000;
const PEER_VIEW_TIMEOUT_MS = 900;
/** A rolled-back join is reported as a health check for an hour. */
const ROLLED_BACK_VISIBLE_MS = 3_600_000;

/** Creates the observer. `cachedMembers` is the member list from disk, which is used until etcd responds. */
export const createObserver = (deps: ObserverDeps, cachedMembers: readonly CachedMember[]): Observer => {
  const contacts = createContacts(deps);
  const { peerReports } = contacts;
  const history = new Map<string, ProgressSample[]>();
  /** The members with their stored URLs. `members` has the URLs that they currently advertise. */
  let storedMembers = cachedMembers;
  let members = cachedMembers;
  let joins: readonly JoinRecord[] = [];
  let duties = NO_DUTIES;
  let unreadableKeys: readonly string[] = [];
  let formerUrls: readonly string[] = [];
  /** The status of the local etcd that the previous poll used. */
  let etcd: EtcdStatus | null = null;
  let isIdle = false;
  let viewedAtMs = Number.NEGATIVE_INFINITY;

  const isViewed = (): boolean => deps.clock.monotonic() - viewedAtMs <= VIEWED_FOR_MS;

  const buildStatus = (): ClusterStatus => {
    const externalFacts = deps.externalFacts();
    const known = { members, joins, duties, history, unreadableKeys, nowMs: deps.clock.now() };
    return buildClusterStatus({
      clocks: deps.clock.offsets(),
      ...externalFacts,
      ...contacts.facts(externalFacts.self.memberId),
      ...known,
    });
  };
  const feed = createFeed(buildStatus());
  const changes = createFeed(0);
  const serialize = memoizeByObject(serializeWithoutTimings);
  let polled = feed.get();

  const gaps = createLeaderGaps(deps, contacts, () => members);
  const readStored = createStoredStateReader(deps);
  const readLists = async (previousStatus: EtcdStatus | null, signal: AbortSignal): Promise<void> => {
    // If etcd has not responded since the previous poll, reading from it would only delay this poll.
    if (etcd === null || etcd === previousStatus) return setMembers(storedMembers);
    if (etcd.isLearner && !deps.isStandby?.()) return readListsFromPeer(signal);
    const state = interpretStoredState(deps, await readStored(etcd, signal), storedMembers);
    ({ duties, joins, unreadableKeys, formerUrls } = state);
    await setMembers(state.members);
  };

  const readListsFromPeer = async (signal: AbortSignal): Promise<void> => {
    const view = await fetchPeerView(deps, members, signal);
    if (view === null) return;
    joins = view.joins;
    await setMembers(view.members);
  };

  const saveMembers = createMemberSaver(deps.dataDir, cachedMembers);
  const setMembers = async (known: readonly CachedMember[]): Promise<void> => {
    storedMembers = known;
    members = known.map((member) => ({ ...member, ...getListenerUrls(deps, member) }));
    await saveMembers(members);
  };

  return {
    feed,
    changes,
    isViewed,
    rebuildStatus: () => feed.set(buildStatus()),
    getPeerReport: (memberId) => peerReports.get(memberId) ?? null,
    isResponding: contacts.isResponding,
    etcdStatus: contacts.etcdStatus,
    leaderGap: gaps.report,
    findDowntime: gaps.findDowntime,
    members: () => members,
    duties: () => duties,
    formerUrls: () => formerUrls,
    view: () => ({ members: members.map((it) => ({ ...it, peerUrls: [...it.peerUrls] })), joins: [...joins] }),
    nextPollDelayMs: () => {
      const intervalMs = isIdle && !isViewed() ? POLL_INTERVAL_MS.idle : POLL_INTERVAL_MS.active;
      return shortenForSilentMembers(intervalMs, [...peerReports.values()], deps.clock.now());
    },
    markViewed: () => {
      viewedAtMs = deps.clock.monotonic();
    },
    poll: async (signal) => {
      const previousStatus = etcd;
      await contacts.pollEtcd(signal);
      etcd = contacts.etcdStatus();
      await gaps.note(etcd !== null && etcd !== previousStatus && etcd.leaderId !== 0n);
      await readLists(previousStatus, signal).catch(() => undefined);
      const selfId = deps.externalFacts().self.memberId;
      const peers = members.filter(({ id, replicaUrl }) => id !== selfId && replicaUrl !== null);
      await Promise.all(peers.map((member) => contacts.pollPeer(member, signal)));
      signal.throwIfAborted();
      contacts.evaluate(members);
      deps.clock.recompute(selfId, members);
      recordJoinProgress(history, { joins, peerReports, nowMs: deps.clock.now() });
      const next = buildStatus();
      isIdle = etcd !== null && etcd !== previousStatus && isSameLog(etcd, previousStatus) && isStable(next);
      if (serialize(next) !== serialize(feed.get()) || isRepublishDue(feed.get(), next)) feed.set(next);
      if (!isIdle || hasSilentPeer(contacts) || serialize(next) !== serialize(polled)) changes.set(changes.get() + 1);
      polled = next;
    },
  };
};

/**
 * Fetches the members and joins from the first replica that responds. A learner needs this, because its etcd serves
 * neither member lists nor linearizable reads.
 */
const fetchPeerView = async (
  deps: ObserverDeps,
  members: readonly CachedMember[],
  signal: AbortSignal,
): Promise<PeerView | null> => {
  const selfId = deps.externalFacts().self.memberId;
  for (const peer of members.filter((member) => member.id !== selfId && member.replicaUrl !== null)) {
    const view = await deps
      .client()
      .call({
        url: peer.replicaUrl ?? '',
        method: 'GET',
        path: '/v1/replica/view',
        schema: PeerViewSchema,
        signal,
        timeoutMs: PEER_VIEW_TIMEOUT_MS,
      })
      .catch(() => null);
    if (view) return view;
  }
  return null;
};

/**
 * Creates a cached reader for the member list, the replica records, the joins and the duties. They can change only with
 * a Raft log entry, so they are read again only when the applied index has changed.
 */
const createStoredStateReader = ({
  duties,
  etcd,
  joins,
  replicas,
}: Pick<ObserverDeps, 'duties' | 'etcd' | 'joins' | 'replicas'>) => {
  const read = (signal: AbortSignal) =>
    Promise.all([
      etcd.memberList({ linearizable: false, signal }),
      replicas.list({ serializable: true, signal }),
      joins.list({ serializable: true, signal }),
      duties.readLocal(signal),
    ]);
  let last: { readonly index: bigint; readonly state: Awaited<ReturnType<typeof read>> } | null = null;
  return async ({ raftAppliedIndex: index }: EtcdStatus, signal: AbortSignal): ReturnType<typeof read> => {
    if (last?.index !== index) last = { index, state: await read(signal) };
    return last.state;
  };
};

type StoredState = Awaited<ReturnType<ReturnType<typeof createStoredStateReader>>>;

/** Converts the records from etcd into the members, joins and other lists that the cluster status needs. */
const interpretStoredState = (
  deps: ObserverDeps,
  [memberList, replicaRecords, joinRecords, storedDuties]: StoredState,
  previous: readonly CachedMember[],
) => {
  const nowMs = deps.clock.now();
  const orderedJoins = joinRecords.records.map(({ value, createRevision }) => ({ value, order: createRevision }));
  const memberIds = memberList.map(({ id }) => id.toString(16));
  const joins = orderedJoins.map(({ value }) => value);
  const sources = { self: deps.externalFacts().self, replicaRecords, joins, previous };
  return {
    duties: storedDuties.duties,
    joins: selectVisibleJoins(orderedJoins, nowMs),
    unreadableKeys: [...joinRecords.unreadable, ...storedDuties.unreadable],
    formerUrls: listFormerPublicUrls(replicaRecords, { memberIds, atMs: nowMs }),
    members: memberList.map((member) => describeMember(member, sources)),
  };
};

const hasSilentPeer = ({ peerErrors, peerReports }: ReturnType<typeof createContacts>): boolean =>
  peerErrors.size > 0 || [...peerReports.values()].some(({ isFresh }) => !isFresh);

const isStable = ({ leaderId, joins, members }: ClusterStatus): boolean =>
  leaderId !== null && joins.length === 0 && members.every(({ phase }) => phase === 'ready');

/** Shortens the poll interval so that a member that stopped responding is marked as unreachable on time. */
const shortenForSilentMembers = (intervalMs: number, reports: readonly PeerReport[], nowMs: number): number => {
  const unreachableInMs = reports.flatMap((report) => (report.isFresh ? [] : [report.atMs + UNREACHABLE_MS - nowMs]));
  return Math.min(intervalMs, ...unreachableInMs.filter((ms) => ms > 0).map((ms) => Math.max(ms, 50)));
};

const isSameLog = (current: EtcdStatus, previous: EtcdStatus | null): boolean =>
  current.raftAppliedIndex === previous?.raftAppliedIndex &&
  current.dbInUseBytes === previous.dbInUseBytes &&
  current.raftTerm === previous.raftTerm &&
  current.leaderId === previous.leaderId;

/**
 * Returns the listener URLs of a member. URLs that another member has announced take precedence over its stored record.
 */
const getListenerUrls = (
  { externalFacts, resolveListeners }: Pick<ObserverDeps, 'externalFacts' | 'resolveListeners'>,
  member: CachedMember,
) => {
  const { replicaUrl, publicUrl } =
    member.id === externalFacts().self.memberId ? member : resolveListeners(member.id, member);
  return { replicaUrl, publicUrl };
};

type OrderedJoin = { readonly value: JoinRecord; readonly order: bigint };

const selectVisibleJoins = (records: readonly OrderedJoin[], nowMs: number): JoinRecord[] =>
  [...records]
    .sort((a, b) => (a.order < b.order ? -1 : 1))
    .map(({ value }) => value)
    .filter(
      (join) =>
        isJoinLive(join.phase) || (join.phase === 'undone' && nowMs - join.updatedAtMs < ROLLED_BACK_VISIBLE_MS),
    );

type ProgressInput = {
  readonly joins: readonly JoinRecord[];
  readonly peerReports: ReadonlyMap<string, PeerReport>;
  readonly nowMs: number;
};

/**
 * Adds the current applied index of each joining replica to its progress history, and drops the history of finished
 * joins.
 */
const recordJoinProgress = (
  history: Map<string, ProgressSample[]>,
  { joins, peerReports, nowMs }: ProgressInput,
): void => {
  for (const id of history.keys()) if (!joins.some((join) => join.id === id)) history.delete(id);
  for (const join of joins) {
    const reportedIndex = join.memberId === null ? undefined : peerReports.get(join.memberId)?.status.raftAppliedIndex;
    const index = reportedIndex ?? join.appliedIndex;
    if (index === null || index === undefined) continue;
    history.set(join.id, addSample(history.get(join.id) ?? [], { atMs: nowMs, appliedIndex: BigInt(index) }));
  }
};

/** A status in which only timestamps and latencies have changed is published every five seconds. */
const isRepublishDue = (published: ClusterStatus, next: ClusterStatus): boolean =>
  Date.parse(next.observedAt) - Date.parse(published.observedAt) >= 5_000;
const serializeWithoutTimings = (status: ClusterStatus): string =>
  JSON.stringify({
    ...status,
    observedAt: '',
    members: status.members.map((member) => ({ ...member, lastContactAt: null, rttMs: null })),
    links: status.links.map((link) => ({ ...link, rttMs: null })),
  });
