/**
 * Looks at the cluster once a second, every two while nothing moves and nobody looks, and when woken. Keeps one picture of it: the feed that page, CLI, API and
 * health routes read.
 *
 * Owns: asking this replica's etcd and the other replicas, remembering who was heard when. Never: decides or changes anything. Works
 * without quorum, on a learner, and while this replica's own etcd does not answer; it then says how old its knowledge is.
 */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type Duties, NO_DUTIES } from '@quorate/core/cluster/duties';
import { addSample, type ProgressSample } from '@quorate/core/cluster/progress';
import { type JoinRecord, type PeerView, PeerViewSchema } from '@quorate/core/join/join-record';
import { isJoinLive } from '@quorate/core/join/saga';
import type { EtcdClient, EtcdMember, EtcdStatus } from '@quorate/etcd/api';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { DutiesStore } from '../duties/store';
import type { JoinsStore } from '../join/store';
import { formerSites, type ReplicaRow, type ReplicasStore } from '../membership/replicas-store';
import { drawCluster, UNREACHABLE_MS } from './cluster-view';
import { createContacts } from './contacts';
import type { ClusterFacts, Heard } from './facts';
import { type CachedMember, createMemberSaver } from './member-cache';

export type ObserverDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'memberList'>;
  readonly joins: Pick<JoinsStore, 'list'>;
  readonly replicas: Pick<ReplicasStore, 'list'>;
  readonly duties: Pick<DutiesStore, 'known'>;
  /** Its member is a learner, and it reads as a voter does all the same. */
  readonly isStandby?: () => boolean;
  readonly client: () => ReplicaClient;
  readonly clock: ClusterClock;
  readonly dataDir: string;
  /** Listeners of another member, given what etcd lists of it. */
  readonly told: (id: string, row: CachedMember) => Pick<CachedMember, 'replicaUrl' | 'publicUrl'>;
  /** What does not change during a run, and what other rooms know. */
  readonly surroundings: () => Pick<
    ClusterFacts,
    | 'self'
    | 'clusterId'
    | 'caFingerprint'
    | 'generation'
    | 'evictAfterMs'
    | 'maxLagEntries'
    | 'quotaBytes'
    | 'admissionRole'
    | 'fullInMs'
    | 'corrupt'
    | 'brokenSnapshots'
    | 'rejoins'
    | 'boundWork'
    | 'failingChannels'
    | 'lackingFiles'
    | 'sharedUserNodes'
    | 'silentNodes'
    | 'virtual'
    | 'recovered'
    | 'rivals'
    | 'etcdRestarting'
    | 'etcdUnfit'
    | 'etcdData'
    | 'modeIgnored'
    | 'ca'
    | 'address'
    | 'certificates'
    | 'tlsFilesProblem'
    | 'permissionProblems'
    | 'nodeVersion'
    | 'hasCaKey'
    | 'hasClusterKey'
    | 'links'
    | 'lastEventId'
    | 'latestEventAtMs'
    | 'backups'
    | 'outward'
    | 'caRotation'
    | 'upgrade'
    | 'restore'
    | 'disks'
  >;
};

export type Observer = {
  readonly feed: Feed<ClusterStatus>;
  /** One look; the loop around it is main's. */
  readonly look: (signal: AbortSignal) => Promise<void>;
  /** Milliseconds until the next one is due. */
  readonly restMs: () => number;
  /** Somebody is shown the picture: it is kept closely for a while. */
  readonly shown: () => void;
  /** For loops: the last entry of the log while nothing is written and every replica answers; else null. */
  readonly calm: () => bigint | null;
  /** The same, while nobody is shown the picture either: for loops that look at what no log tells of. */
  readonly unwatched: () => bigint | null;
  /** Draws the picture anew from what is known, without asking anybody: something of `surroundings` has changed. */
  readonly redraw: () => void;
  readonly heard: (memberId: string) => Heard | null;
  /** Whether another replica answered the last poll or is only slow. */
  readonly isResponding: (memberId: string) => boolean;
  /** The newest status of the local etcd, which is some seconds old while etcd is slow. Null while etcd is down. */
  readonly etcdStatus: () => EtcdStatus | null;
  readonly members: () => readonly CachedMember[];
  readonly duties: () => Duties;
  /** Public addresses that replicas had, whose pages may live on. */
  readonly formerUrls: () => readonly string[];
  /** For learners, which cannot read it themselves. */
  readonly view: () => PeerView;
};

const LOOK_MS = { closely: 1_000, quiet: 2_000 };
/** Who was shown the picture looks on for so long. */
const SHOWN_MS = 10_000;
const PEER_VIEW_MS = 900;
/** Undone joins stay in the picture as a finding for an hour. */
const UNDONE_SHOWN_MS = 3_600_000;

export const createObserver = (deps: ObserverDeps, remembered: readonly CachedMember[]): Observer => {
  const contacts = createContacts(deps);
  const { heard, troubles } = contacts;
  const history = new Map<string, ProgressSample[]>();
  /** As etcd has them; `members` are where they say that they are now. */
  let listed = remembered;
  let members = remembered;
  let joins: readonly JoinRecord[] = [];
  let duties = NO_DUTIES;
  let unreadableKeys: readonly string[] = [];
  let formerUrls: readonly string[] = [];
  /** The status of the local etcd as the previous look used it. */
  let etcd: EtcdStatus | null = null;
  let isQuiet = false;
  let shownAtMs = Number.NEGATIVE_INFINITY;

  const calm = () =>
    isQuiet && troubles.size === 0 && [...heard.values()].every(({ isFresh }) => isFresh)
      ? (etcd?.raftAppliedIndex ?? null)
      : null;
  const isShown = (): boolean => deps.clock.monotonic() - shownAtMs <= SHOWN_MS;

  const draw = (): ClusterStatus => {
    const surroundings = deps.surroundings();
    const known = { members, joins, duties, history, unreadableKeys, nowMs: deps.clock.now() };
    return drawCluster({
      clocks: deps.clock.offsets(),
      ...surroundings,
      ...contacts.facts(surroundings.self.memberId),
      ...known,
    });
  };
  const feed = createFeed(draw());

  const stored = createStored(deps);
  const readLists = async (before: EtcdStatus | null, signal: AbortSignal): Promise<void> => {
    // An etcd that has not answered since the previous look would only hold this one up.
    if (etcd === null || etcd === before) return setMembers(listed);
    if (etcd.isLearner && !deps.isStandby?.()) return readListsFromPeer(signal);
    const [list, rows, records, given] = await stored(etcd, signal);
    duties = given.duties;
    joins = shownJoins(
      records.records.map(({ value, createRevision }) => ({ value, order: createRevision })),
      deps.clock.now(),
    );
    unreadableKeys = [...records.unreadable, ...given.unreadable];
    formerUrls = formerSites(rows, { memberIds: list.map(({ id }) => id.toString(16)), atMs: deps.clock.now() });
    const known = { self: deps.surroundings().self, rows, joins: records.records.map(({ value }) => value) };
    await setMembers(list.map((member) => describeMember(member, known)));
  };

  const readListsFromPeer = async (signal: AbortSignal): Promise<void> => {
    const view = await fetchPeerView(deps, members, signal);
    if (view === null) return;
    joins = view.joins;
    await setMembers(view.members);
  };

  const saveMembers = createMemberSaver(deps.dataDir, remembered);
  const setMembers = async (known: readonly CachedMember[]): Promise<void> => {
    listed = known;
    members = known.map((member) => ({ ...member, ...listenersOf(deps, member) }));
    await saveMembers(members);
  };

  return {
    feed,
    calm,
    unwatched: () => (isShown() ? null : calm()),
    redraw: () => feed.set(draw()),
    heard: (memberId) => heard.get(memberId) ?? null,
    isResponding: contacts.isResponding,
    etcdStatus: contacts.etcdStatus,
    members: () => members,
    duties: () => duties,
    formerUrls: () => formerUrls,
    view: () => ({
      members: members.map((member) => ({ ...member, peerUrls: [...member.peerUrls] })),
      joins: [...joins],
    }),
    restMs: () => {
      const everyMs = isQuiet && !isShown() ? LOOK_MS.quiet : LOOK_MS.closely;
      // Whoever fell silent is missed in time, whatever the rhythm.
      const missedIn = [...heard.values()].flatMap((one) =>
        one.isFresh ? [] : [one.atMs + UNREACHABLE_MS - deps.clock.now()],
      );
      return Math.min(everyMs, ...missedIn.filter((ms) => ms > 0).map((ms) => Math.max(ms, 50)));
    },
    shown: () => {
      shownAtMs = deps.clock.monotonic();
    },
    look: async (signal) => {
      const before = etcd;
      await contacts.pollEtcd(signal);
      etcd = contacts.etcdStatus();
      await readLists(before, signal).catch(() => undefined);
      const selfId = deps.surroundings().self.memberId;
      await Promise.all(
        members
          .filter(({ id, replicaUrl }) => id !== selfId && replicaUrl !== null)
          .map((member) => contacts.pollPeer(member, signal)),
      );
      signal.throwIfAborted();
      contacts.judge(members);
      deps.clock.judge(selfId, members);
      remember(history, { joins, heard, nowMs: deps.clock.now() });
      const next = draw();
      isQuiet = etcd !== null && etcd !== before && isSameLog(etcd, before) && isSettled(next);
      if (isWorthShowing(feed.get(), next)) feed.set(next);
    },
  };
};

/** A learner's etcd answers neither member lists nor linearizable reads: it borrows the lists of the first voter that answers. */
const fetchPeerView = async (
  deps: ObserverDeps,
  members: readonly CachedMember[],
  signal: AbortSignal,
): Promise<PeerView | null> => {
  const selfId = deps.surroundings().self.memberId;
  for (const peer of members.filter((member) => member.id !== selfId && member.replicaUrl !== null)) {
    const view = await deps
      .client()
      .call({
        url: peer.replicaUrl ?? '',
        method: 'GET',
        path: '/v1/replica/view',
        schema: PeerViewSchema,
        signal,
        timeoutMs: PEER_VIEW_MS,
      })
      .catch(() => null);
    if (view) return view;
  }
  return null;
};

/**
 * What this member has of members, their rows, duties and joins. It changes with an entry of its log, and not without: so it is read when the log has gone on, and a
 * quiet cluster is not asked again and again.
 */
const createStored = ({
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
      duties.known(signal),
    ]);
  let last: { readonly index: bigint; readonly found: Awaited<ReturnType<typeof read>> } | null = null;
  return async ({ raftAppliedIndex: index }: EtcdStatus, signal: AbortSignal): ReturnType<typeof read> => {
    if (last?.index !== index) last = { index, found: await read(signal) };
    return last.found;
  };
};

const isSettled = ({ leaderId, joins, members }: ClusterStatus): boolean =>
  leaderId !== null && joins.length === 0 && members.every(({ phase }) => phase === 'ready');

const isSameLog = (one: EtcdStatus, other: EtcdStatus | null): boolean =>
  one.raftAppliedIndex === other?.raftAppliedIndex &&
  one.raftTerm === other.raftTerm &&
  one.leaderId === other.leaderId;

type KnownRows = {
  readonly self: ClusterFacts['self'];
  readonly rows: readonly ReplicaRow[];
  readonly joins: readonly JoinRecord[];
};

/** A member of etcd, and where its replica is reached. */
const describeMember = (member: EtcdMember, { self, rows, joins }: KnownRows): CachedMember => {
  const id = member.id.toString(16);
  const row = rows.find((candidate) => candidate.memberId === id);
  const join = joins.find(({ memberId }) => memberId === id)?.joiner;
  const own = self.memberId === id ? self : null;
  return {
    id,
    name: member.name || join?.name || '',
    peerUrls: [...member.peerUrls],
    role: member.isStandby ? 'standby' : member.isLearner ? 'learner' : 'voter',
    replicaUrl: own?.replicaUrl ?? row?.replicaUrl ?? join?.replicaUrl ?? null,
    publicUrl: own?.publicUrl ?? row?.publicUrl ?? join?.publicUrl ?? null,
  };
};

/** What others have told of their listeners goes before what they wrote down earlier. */
const listenersOf = ({ surroundings, told }: Pick<ObserverDeps, 'surroundings' | 'told'>, member: CachedMember) => {
  const { replicaUrl, publicUrl } = member.id === surroundings().self.memberId ? member : told(member.id, member);
  return { replicaUrl, publicUrl };
};

type Ordered = { readonly value: JoinRecord; readonly order: bigint };

const shownJoins = (records: readonly Ordered[], nowMs: number): JoinRecord[] =>
  [...records]
    .sort((a, b) => (a.order < b.order ? -1 : 1))
    .map(({ value }) => value)
    .filter(
      (join) => isJoinLive(join.phase) || (join.phase === 'undone' && nowMs - join.updatedAtMs < UNDONE_SHOWN_MS),
    );

type Sighting = {
  readonly joins: readonly JoinRecord[];
  readonly heard: ReadonlyMap<string, Heard>;
  readonly nowMs: number;
};

const remember = (history: Map<string, ProgressSample[]>, { joins, heard, nowMs }: Sighting): void => {
  for (const id of history.keys()) if (!joins.some((join) => join.id === id)) history.delete(id);
  for (const join of joins) {
    const told = join.memberId === null ? undefined : heard.get(join.memberId)?.status.raftAppliedIndex;
    const index = told ?? join.appliedIndex;
    if (index === null || index === undefined) continue;
    history.set(join.id, addSample(history.get(join.id) ?? [], { atMs: nowMs, appliedIndex: BigInt(index) }));
  }
};

/** Everything but the time of the look itself. */
const isWorthShowing = (before: ClusterStatus, after: ClusterStatus): boolean =>
  strip(before) !== strip(after) || Date.parse(after.observedAt) - Date.parse(before.observedAt) >= 5_000;
const strip = (status: ClusterStatus): string =>
  JSON.stringify({
    ...status,
    observedAt: '',
    members: status.members.map((member) => ({ ...member, lastContactAt: null, rttMs: null })),
    links: status.links.map((link) => ({ ...link, rttMs: null })),
  });
