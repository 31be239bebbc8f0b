/**
 * Keeps the cluster informed of this replica's address. The service runs as soon as the listeners are open, even while
 * etcd has no quorum, because a changed address may be why there is no quorum. A rejected address never stops the
 * replica: it is reported as a health check and retried. See DESIGN.md.
 */
import type {
  AddressExchangeResponse,
  AddressHint,
  FoundReplica,
  ReplicaAddresses,
} from '@quorate/core/cluster/replica-addresses';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/health-view';
import { type HostAddress, parsePeerUrl } from '@quorate/host/addresses';
import { createDeadConnectionDetector } from '@quorate/host/dead-connections';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/types';
import type { ServiceContext } from '../../../platform/context';
import { announceAddresses, type ExchangeDeps, exchangeAddresses, recordAnnouncement } from './exchange';
import { createPeerReconnector, type PeerReconnectorContext } from './peer-reconnector';
import { toReplicaUrl } from './replica-url';
import { updatePeerUrl } from './update-peer-url';

const POLL_INTERVAL_MS = 2_000;
/**
 * An election takes a second or two. If there is no leader for longer than this, changed addresses may be the cause.
 */
const LEADERLESS_MS = 4_000;
/** More time than etcd needs to start on a busy host. */
const ETCD_START_GRACE_MS = 8_000;
const WRITE_TIMEOUT_MS = 5_000;

type AddressesContext = PeerReconnectorContext &
  Pick<ServiceContext, 'client' | 'etcd' | 'logger' | 'otherReplicaUrls' | 'signal'> & {
    /** The current network address of this host. */
    readonly addressTracker: {
      readonly urls: () => { readonly peer: string };
      /** Returns false while the host has no IP address. The replica announces no peer URL during that time. */
      readonly hasAddress: () => boolean;
      readonly address: () => HostAddress | null;
      readonly describeChoice: () => string | null;
      /** Reads the host's addresses again. Resolves to true if the replica's URLs have changed. */
      readonly refresh: () => Promise<boolean>;
    };
    /** Reissues this replica's certificates after the addresses that they must contain have changed. */
    readonly renewCertificates: () => Promise<void>;
    /** Writes this replica's record, which contains its URLs, to etcd. */
    readonly writeReplicaRecord: (signal: AbortSignal) => Promise<void>;
    /** Called after the member list may have changed. */
    readonly onChange: () => void;
    /** Reports an address problem to the health checks, or null if the cluster knows this replica's address. */
    readonly reportHealth: (address: HealthView['address']) => void;
  };

export type AddressesService = {
  /**
   * Handles another replica's address announcement and responds with this replica's addresses. Works without a quorum.
   * @throws AppError `CONFLICT` if that replica still responds at another address, or `FORBIDDEN` if the client
   *   certificate does not match.
   */
  readonly handleAnnouncement: (
    announced: ReplicaAddresses,
    peer: PeerIdentity,
    signal: AbortSignal,
  ) => Promise<AddressExchangeResponse>;
  /** Contacts replicas at the addresses that a user supplied, and exchanges addresses with those that respond. */
  readonly find: (hints: readonly AddressHint[], signal: AbortSignal) => Promise<FoundReplica[]>;
};

/** Starts the loop that watches this host's address and publishes changes, and returns the request handlers. */
export const startAddressesService = (context: AddressesContext): AddressesService => {
  const { observer, addressTracker, addressBook } = context;
  const logger = context.logger.child({ component: 'addresses' });
  const self = () => getOwnAddresses(context);
  const exchange: ExchangeDeps = {
    client: context.client,
    self,
    members: observer.members,
    addressBook,
    hints: new Set(),
    subnet: addressTracker.address,
  };
  const findLocalMember = () => observer.members().find(({ id }) => id === context.self().memberId);
  const hasLeader = () => (observer.etcdStatus()?.leaderId ?? 0n) !== 0n;
  const mayWrite = () => hasLeader() && observer.etcdStatus()?.isLearner === false;

  const writePeerUrl = createPeerUrlWriter(context, logger);

  let leaderlessSinceMs: number | null = null;
  const contextWithGrace: AddressesContext = {
    ...context,
    restartLocalEtcd: (reason, relay) => {
      // Give etcd time to start and find a leader before it is restarted again.
      leaderlessSinceMs = systemClock.monotonic() + ETCD_START_GRACE_MS;
      context.restartLocalEtcd(reason, relay);
    },
  };
  const reconnector = createPeerReconnector(contextWithGrace);
  const pollHost = createHostPoller({ ...contextWithGrace, mayLoseConnections: () => observer.members().length > 1 });
  let isRecordStale = false;

  /**
   * Publishes this replica's address. Resolves to the reason if the cluster rejects the address, and to null otherwise.
   */
  const publishAddress = async (isLeaderless: boolean, signal: AbortSignal): Promise<string | null> => {
    const isListed = findLocalMember()?.peerUrls.includes(addressTracker.urls().peer) ?? false;
    if (leaderlessSinceMs === null) reconnector.markConnected();
    if (!mayWrite()) {
      if (!isListed || isLeaderless) await announceAddresses(exchange, signal);
      if (isLeaderless) await reconnector.reconnect();
      return null;
    }
    const rejection = isListed ? null : await writePeerUrl(context.self().memberId, addressTracker.urls().peer, signal);
    if (isRecordStale) await context.writeReplicaRecord(signal);
    // The member that is listed with this URL may have moved too. Only that member can say so.
    if (rejection !== null) await announceAddresses(exchange, signal);
    isRecordStale = false;
    return rejection;
  };

  const tick = async (signal: AbortSignal): Promise<void> => {
    if (await pollHost()) {
      isRecordStale = true;
      await context.renewCertificates();
    }
    leaderlessSinceMs = hasLeader() ? null : (leaderlessSinceMs ?? systemClock.monotonic());
    const isLeaderless = leaderlessSinceMs !== null && systemClock.monotonic() - leaderlessSinceMs > LEADERLESS_MS;
    const hasAddress = addressTracker.hasAddress();
    const rejection = hasAddress && observer.members().length > 0 ? await publishAddress(isLeaderless, signal) : null;
    context.reportHealth(
      toAddressHealth({
        url: addressTracker.urls().peer,
        hasAddress,
        listed: findLocalMember()?.peerUrls ?? [],
        isLeaderless,
        rejection,
      }),
    );
  };
  runLoop({
    name: 'addresses',
    everyMs: POLL_INTERVAL_MS,
    signal: context.signal,
    logger,
    run: tick,
    backoff: { baseMs: 1_000, maxMs: 5_000 },
  });

  return {
    handleAnnouncement: async (announced, peer, signal) => {
      const before = observer.getPeerReport(announced.id);
      // The replica still responds at another address, so one of the two hosts is a clone.
      if (before?.isFresh && before.status.replicaUrl !== announced.replicaUrl)
        throw new AppError('CONFLICT', {
          message: `replica ${announced.name} announced the address ${announced.replicaUrl}, but a replica with that name is still responding at ${before.status.replicaUrl}`,
        });
      const known = recordAnnouncement(exchange, announced, peer);
      const isListed =
        known.peerUrl !== null && mayWrite() && (await writePeerUrl(known.id, known.peerUrl, signal)) === null;
      return { self: self(), replicaUrls: [...context.otherReplicaUrls([])].slice(0, 64), isListed };
    },
    find: (hints, signal) =>
      Promise.all(
        hints.map(async ({ name, address }) => {
          const formerUrl = observer.members().find((member) => member.name === name)?.replicaUrl ?? null;
          const url = toReplicaUrl(address, formerUrl);
          return { name, url, foundName: (await exchangeAddresses(exchange, url, signal))?.self.name ?? null };
        }),
      ),
  };
};

const getOwnAddresses = ({ addressTracker, self }: AddressesContext): ReplicaAddresses => {
  const { memberId: id, name, replicaUrl, publicUrl } = self();
  return { id, name, peerUrl: addressTracker.hasAddress() ? addressTracker.urls().peer : null, replicaUrl, publicUrl };
};

/** Returns a function that writes a peer URL to the member list, and resolves to null or to the failure reason. */
const createPeerUrlWriter =
  (context: AddressesContext, logger: AddressesContext['logger']) =>
  async (id: string, peerUrl: string, signal: AbortSignal): Promise<string | null> => {
    const { observer, addressBook } = context;
    const respondsAt = (other: string) =>
      (observer.getPeerReport(other)?.isFresh ?? false) && (addressBook.find(other)?.peerUrl ?? peerUrl) === peerUrl;
    try {
      const reason = await updatePeerUrl(
        { etcd: context.etcd, respondsAt, logger },
        { id, peerUrl },
        AbortSignal.any([signal, AbortSignal.timeout(WRITE_TIMEOUT_MS)]),
      );
      context.onChange();
      return reason;
    } catch (error) {
      signal.throwIfAborted();
      return errorChain(error).join(': ');
    }
  };

type AddressState = {
  readonly url: string;
  readonly hasAddress: boolean;
  readonly listed: readonly string[];
  readonly isLeaderless: boolean;
  readonly rejection: string | null;
};

const toAddressHealth = ({ url, hasAddress, listed, isLeaderless, rejection }: AddressState): HealthView['address'] => {
  if (!hasAddress) return { state: 'missing', formerUrl: listed[0] ?? null };
  if (rejection !== null) return { state: 'refused', url, reason: rejection };
  return isLeaderless && listed.length > 0 && !listed.includes(url)
    ? { state: 'moved', from: listed.join(', '), to: url }
    : null;
};

/** After an outage of this length, the TCP retransmission backoff has grown so long that reconnecting is faster. */
const LONG_OUTAGE_MS = 5_000;

type HostPollerDeps = Pick<AddressesContext, 'addressTracker' | 'report' | 'restartLocalEtcd'> & {
  /** Returns true if the cluster has other members. */
  readonly mayLoseConnections: () => boolean;
};

/**
 * Returns a function that polls this host's addresses, reports changes, and resolves to whether the replica's address
 * has changed. Connections from a removed address are dead, but etcd takes minutes to notice, so the function restarts
 * etcd.
 */
const createHostPoller = ({
  addressTracker,
  report,
  restartLocalEtcd,
  mayLoseConnections,
}: HostPollerDeps): (() => Promise<boolean>) => {
  let lastPeerUrl = addressTracker.urls().peer;
  let note = addressTracker.describeChoice();
  if (note !== null) report(note);
  let goneSinceMs: number | null = null;
  let wasDead = false;
  const hasDeadConnection = createDeadConnectionDetector();

  /**
   * Returns true when the address has returned after a long outage, during which TCP has backed off its
   * retransmissions.
   */
  const isBackAfterLongOutage = (): boolean => {
    const nowMs = systemClock.monotonic();
    const since = goneSinceMs;
    goneSinceMs = addressTracker.hasAddress() ? null : (since ?? nowMs);
    return addressTracker.hasAddress() && since !== null && nowMs - since > LONG_OUTAGE_MS;
  };

  return async () => {
    const hasChanged = await addressTracker.refresh();
    const peerUrl = addressTracker.urls().peer;
    if (hasChanged) report(`the address of this replica changed from ${lastPeerUrl} to ${peerUrl}`);
    lastPeerUrl = peerUrl;
    const currentNote = addressTracker.describeChoice();
    if (currentNote !== null && currentNote !== note) report(currentNote);
    note = currentNote;
    // Require two consecutive detections, because an address may be removed and immediately added again.
    const isDead =
      mayLoseConnections() && addressTracker.hasAddress() && (await hasDeadConnection(parsePeerUrl(peerUrl).port));
    if ((isBackAfterLongOutage() || (isDead && wasDead)) && mayLoseConnections()) restartLocalEtcd('address-changed');
    wasDead = isDead && !wasDead;
    return hasChanged;
  };
};
