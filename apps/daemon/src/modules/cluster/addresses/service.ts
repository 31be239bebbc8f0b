/**
 * Keeps the cluster informed of where this replica is, from the moment its listeners are open: also while its etcd waits for a quorum, for that may be what the
 * quorum waits for. Nothing here ends a replica: what is refused is a condition, and tried again.
 */
import type { FoundReplica, GivenPlace, Whereabouts, WhereaboutsAnswer } from '@quorate/core/cluster/whereabouts';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/evaluate';
import { type HostAddress, parsePeerUrl } from '@quorate/host/addresses';
import { createDeadConnections } from '@quorate/host/dead-connections';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/api';
import type { Here } from '../../../platform/context';
import { askAt, type ExchangeDeps, hearWhereabouts, tellWhereabouts } from './exchange';
import { createPeerGuide, type Guided } from './peer-guide';
import { replicaUrlAt } from './replica-url-at';
import { settlePeerUrl } from './settle-peer-url';

const LOOK_EVERY_MS = 2_000;
/** Elections take a second or two; after this the addresses may be why there is no leader. */
const LEADERLESS_MS = 4_000;
/** More than etcd takes to start on a busy host. */
const START_MS = 8_000;
const WRITE_MS = 5_000;

type AddressesHere = Guided &
  Pick<Here, 'client' | 'etcd' | 'logger' | 'otherReplicaUrls' | 'signal'> & {
    /** Where this host is, as it is now. */
    readonly place: {
      readonly urls: () => { readonly peer: string };
      /** False while it has no address: nobody is told then. */
      readonly isThere: () => boolean;
      readonly address: () => HostAddress | null;
      readonly note: () => string | null;
      /** True: the URLs have changed. */
      readonly look: () => Promise<boolean>;
    };
    /** After the addresses that the certificates name have changed. */
    readonly renewLeaves: () => Promise<void>;
    /** Writes what this replica tells of itself into its row. */
    readonly writeRow: (signal: AbortSignal) => Promise<void>;
    /** Members have changed. */
    readonly onChange: () => void;
    /** What is wrong with the address; null: the cluster knows where this replica is. */
    readonly tell: (address: HealthView['address']) => void;
  };

export type AddressesRoom = {
  /** Another replica tells where it is, and hears where this one is. Needs no quorum. Throws CONFLICT, FORBIDDEN. */
  readonly hear: (told: Whereabouts, peer: PeerIdentity, signal: AbortSignal) => Promise<WhereaboutsAnswer>;
  /** Looks for replicas where somebody says that they are now; what answers is remembered, and told. */
  readonly find: (places: readonly GivenPlace[], signal: AbortSignal) => Promise<FoundReplica[]>;
};

export const openAddresses = (here: AddressesHere): AddressesRoom => {
  const { observer, place, addressBook: book } = here;
  const logger = here.logger.child({ component: 'addresses' });
  const self = (): Whereabouts => {
    const { memberId: id, name, replicaUrl, publicUrl } = here.self();
    return { id, name, peerUrl: place.isThere() ? place.urls().peer : null, replicaUrl, publicUrl };
  };
  const exchange: ExchangeDeps = {
    client: here.client,
    self,
    members: observer.members,
    book,
    hints: new Set(),
    subnet: place.address,
  };
  const ownRow = () => observer.members().find(({ id }) => id === here.self().memberId);
  const hasLeader = () => (observer.etcdStatus()?.leaderId ?? 0n) !== 0n;
  const mayWrite = () => hasLeader() && observer.etcdStatus()?.isLearner === false;

  /** Null: the list says so. Else why it does not. */
  const list = async (id: string, peerUrl: string, signal: AbortSignal): Promise<string | null> => {
    const isThere = (other: string) =>
      (observer.heard(other)?.isFresh ?? false) && (book.find(other)?.peerUrl ?? peerUrl) === peerUrl;
    try {
      const why = await settlePeerUrl(
        { etcd: here.etcd, isThere, logger },
        { id, peerUrl },
        AbortSignal.any([signal, AbortSignal.timeout(WRITE_MS)]),
      );
      here.onChange();
      return why;
    } catch (error) {
      signal.throwIfAborted();
      return errorChain(error).join(': ');
    }
  };

  let leaderlessSinceMs: number | null = null;
  const renewing: AddressesHere = {
    ...here,
    renewEtcd: (why, relay) => {
      // It is given its time to find a leader before it is started anew again.
      leaderlessSinceMs = systemClock.monotonic() + START_MS;
      here.renewEtcd(why, relay);
    },
  };
  const guide = createPeerGuide(renewing);
  const lookAtHost = watchHost({ ...renewing, mayLoseConnections: () => observer.members().length > 1 });
  let isRowStale = false;

  /** Resolves to why the cluster refuses the address of this replica, null where it does not. */
  const settle = async (isLeaderless: boolean, signal: AbortSignal): Promise<string | null> => {
    const isListed = ownRow()?.peerUrls.includes(place.urls().peer) ?? false;
    if (leaderlessSinceMs === null) guide.noteFound();
    if (!mayWrite()) {
      if (!isListed || isLeaderless) await tellWhereabouts(exchange, signal);
      if (isLeaderless) await guide.leadToOthers();
      return null;
    }
    const refusal = isListed ? null : await list(here.self().memberId, place.urls().peer, signal);
    if (isRowStale) await here.writeRow(signal);
    isRowStale = false;
    return refusal;
  };

  const turn = async (signal: AbortSignal): Promise<void> => {
    if (await lookAtHost()) {
      isRowStale = true;
      await here.renewLeaves();
    }
    leaderlessSinceMs = hasLeader() ? null : (leaderlessSinceMs ?? systemClock.monotonic());
    const isLeaderless = leaderlessSinceMs !== null && systemClock.monotonic() - leaderlessSinceMs > LEADERLESS_MS;
    const isThere = place.isThere();
    const refusal = isThere && observer.members().length > 0 ? await settle(isLeaderless, signal) : null;
    here.tell(healthOf({ url: place.urls().peer, isThere, listed: ownRow()?.peerUrls ?? [], isLeaderless, refusal }));
  };
  runLoop({
    name: 'addresses',
    everyMs: LOOK_EVERY_MS,
    signal: here.signal,
    logger,
    run: turn,
    backoff: { baseMs: 1_000, maxMs: 5_000 },
  });

  return {
    hear: async (told, peer, signal) => {
      const before = observer.heard(told.id);
      // It answers at another address as well: one of the two is a copy of the other.
      if (before?.isFresh && before.status.replicaUrl !== told.replicaUrl)
        throw new AppError('CONFLICT', {
          message: `replica ${told.name} announced the address ${told.replicaUrl}, but a replica with that name is still responding at ${before.status.replicaUrl}`,
        });
      const known = hearWhereabouts(exchange, told, peer);
      const isListed = known.peerUrl !== null && mayWrite() && (await list(known.id, known.peerUrl, signal)) === null;
      return { self: self(), replicaUrls: [...here.otherReplicaUrls([])].slice(0, 64), isListed };
    },
    find: (places, signal) =>
      Promise.all(
        places.map(async ({ name, address }) => {
          const url = replicaUrlAt(
            address,
            observer.members().find((member) => member.name === name)?.replicaUrl ?? null,
          );
          return { name, url, foundName: (await askAt(exchange, url, signal))?.self.name ?? null };
        }),
      ),
  };
};

type Facts = {
  readonly url: string;
  readonly isThere: boolean;
  readonly listed: readonly string[];
  readonly isLeaderless: boolean;
  readonly refusal: string | null;
};

const healthOf = ({ url, isThere, listed, isLeaderless, refusal }: Facts): HealthView['address'] => {
  if (!isThere) return { state: 'missing', formerUrl: listed[0] ?? null };
  if (refusal !== null) return { state: 'refused', url, why: refusal };
  return isLeaderless && listed.length > 0 && !listed.includes(url)
    ? { state: 'moved', from: listed.join(', '), to: url }
    : null;
};

/** By then whoever sent something in vain waits long before it tries again. */
const SILENT_AFTER_MS = 5_000;

type Watched = Pick<AddressesHere, 'place' | 'report' | 'renewEtcd'> & {
  /** There are other members. */
  readonly mayLoseConnections: () => boolean;
};

/**
 * Each call looks at the addresses of this host, says what is new, and resolves to whether this replica has another address. Connections of an address that
 * went are dead, which etcd notices after minutes: so it is started anew.
 */
const watchHost = ({ place, report, renewEtcd, mayLoseConnections }: Watched): (() => Promise<boolean>) => {
  let known = place.urls().peer;
  let note = place.note();
  if (note !== null) report(note);
  let goneSinceMs: number | null = null;
  let wasDead = false;
  const hasDeadConnection = createDeadConnections();

  /** With an address, this replica speaks through it again; what it sent before is repeated ever more seldom. */
  const isBackAfterLong = (): boolean => {
    const nowMs = systemClock.monotonic();
    const since = goneSinceMs;
    goneSinceMs = place.isThere() ? null : (since ?? nowMs);
    return place.isThere() && since !== null && nowMs - since > SILENT_AFTER_MS;
  };

  return async () => {
    const hasChanged = await place.look();
    const peerUrl = place.urls().peer;
    if (hasChanged) report(`the address of this replica changed from ${known} to ${peerUrl}`);
    known = peerUrl;
    const now = place.note();
    if (now !== null && now !== note) report(now);
    note = now;
    // Twice in a row: an address may be taken away and given back in one go.
    const isDead = place.isThere() && (await hasDeadConnection(parsePeerUrl(peerUrl).port));
    if ((isBackAfterLong() || (isDead && wasDead)) && mayLoseConnections()) renewEtcd('address-changed');
    wasDead = isDead && !wasDead;
    return hasChanged;
  };
};
