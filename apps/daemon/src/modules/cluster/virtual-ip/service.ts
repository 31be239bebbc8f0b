/**
 * The virtual IP service gives the cluster one address, which the active replica holds. The replica never has the
 * address without the lease, and never releases the lease before the address. See DESIGN.md.
 */

import type { Socket } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { isUp, type Member } from '@quorate/core/cluster/member';
import { getVirtualIpAddresses, type VirtualIpConfig } from '@quorate/core/config/virtual-ip';
import { errorChain } from '@quorate/core/errors/app-error';
import { canonicalAddress } from '@quorate/core/text/address';
import { GONE_WITHIN_SECONDS } from '@quorate/host/virtual-address';
import { withTimeout } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/types';
import type { ServiceContext } from '../../../platform/context';
import { notActiveError } from '../../../platform/idempotency/not-active';
import type { Fence } from '../../../platform/store/lock';
import type { AccessService } from '../../access/access';
import { readAssignment, resolveInterface, writeAssignment } from './assignment';
import { createVirtualIpDriver } from './driver';
import { createVirtualIpHolder, type HolderDeps } from './holder';
import { createVirtualIpStore, type VirtualIpStore } from './store';

type VirtualIpStatus = {
  readonly addresses: string[];
  readonly active: string | null;
  readonly problem: string | null;
};
type VirtualIpContext = Pick<
  ServiceContext,
  | 'beforeStop'
  | 'clock'
  | 'closer'
  | 'clusterSettings'
  | 'config'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'searchPath'
  | 'self'
  | 'signal'
> & {
  readonly access: Pick<AccessService, 'getBlockReason'>;
  readonly setVirtual: (status: VirtualIpStatus | null) => void;
};

/**
 * The loop's intervals. `holding` is short enough for the address to outlast most elections. `waiting` can be long,
 * because a watch wakes the loop when the virtual IP becomes free.
 */
const INTERVAL_MS = { holding: 400, free: 500, waiting: 2_000, retry: 150, disabled: 3_600_000 };
/** The leader's delay before it tries to acquire the virtual IP. It is longer than another replica needs. */
const LEADER_DELAY_MS = 100;
const READ_TIMEOUT_MS = 5_000;
/** The wait for responses that are in progress, which could not be delivered after the address is removed. */
const DRAIN_MS = { step: 10, max: 80 };

/** Creates the virtual IP service. The service acquires the address only after `start` is called. */
export const createVirtualIpService = (context: VirtualIpContext) => {
  const store = createVirtualIpStore(context.etcd);
  const { name } = context.self();
  /** The open connections that have carried a request to the virtual IP. */
  const connections = new Set<Socket>();
  let preferredHolders: readonly string[] = [];
  const sessions = createSessions(context, {
    store,
    listPreferredPeers: () => listPreferredPeers(context, preferredHolders),
    closeConnections: () => drainAndClose(connections),
  });
  const getHolder = () => sessions.current()?.holder;

  /** Returns whether this replica is the active replica, confirmed by a linearizable read. */
  const isActive = async (signal: AbortSignal): Promise<boolean> => {
    const claim = getHolder()?.claim() ?? null;
    return claim !== null && (await store.get(withTimeout(signal, READ_TIMEOUT_MS)).catch(() => null))?.claim === claim;
  };

  return {
    isActive,
    /** Prefers these replicas as holders. Another replica acquires the virtual IP if none of them does. */
    preferHolders: (replicas: readonly string[]): void => {
      preferredHolders = replicas;
    },
    /**
     * Is called with the socket of each request. Tracks the socket and returns true if it is connected to the virtual
     * IP.
     */
    trackConnection: (socket: Socket): boolean => {
      if (!sessions.listAddresses().includes(canonicalAddress(socket.localAddress ?? '') ?? '')) return false;
      if (!connections.has(socket) && !socket.destroyed)
        connections.add(socket.once('close', () => connections.delete(socket)));
      return true;
    },
    /**
     * Returns the condition that a write which arrived at the virtual IP must include in its transaction.
     * @throws AppError `NOT_ACTIVE` if this replica knows that it has no lease.
     */
    fence: (): Fence => {
      const fence = getHolder()?.fence() ?? null;
      if (fence === null) throw notActiveError(name);
      return fence;
    },
    /**
     * Verifies the lease for a write that has no transaction in which to compare it.
     * @throws AppError `NOT_ACTIVE`.
     */
    requireActive: async (): Promise<void> => {
      if (!(await isActive(context.signal))) throw notActiveError(name);
    },
    /**
     * Revokes the lease of the calling replica, whose daemon has crashed and whose host has already removed the
     * address.
     */
    releaseForPeer: async (
      { memberName }: Pick<PeerIdentity, 'memberName'>,
      signal: AbortSignal,
    ): Promise<{ wasActive: boolean }> => {
      const found = await store.get(signal);
      if (found?.name === memberName) await store.revokeLease(found, signal);
      return { wasActive: found?.name === memberName };
    },
    /**
     * Starts the loop that acquires and renews the virtual IP. `renewCertificates` first reissues this replica's
     * certificates, because those of a newly joined replica do not contain the address.
     */
    start: (renewCertificates: () => Promise<void>): void => startLoop(context, { sessions, store, renewCertificates }),
  };
};
export type VirtualIpService = ReturnType<typeof createVirtualIpService>;

type SessionDeps = Pick<HolderDeps, 'closeConnections' | 'listPreferredPeers' | 'store'>;

/** Holds the driver and the holder for one assignment of the virtual IP, and replaces them when the settings change. */
const createSessions = (context: VirtualIpContext, deps: SessionDeps) => {
  const { clock, logger, paths, searchPath } = context;
  const { name } = context.self();
  const waitBeforeAcquire = async (signal: AbortSignal): Promise<void> => {
    if (shouldDeferToOthers(context)) await systemClock.sleep(LEADER_DELAY_MS, signal);
  };
  const createSession = (assignment: VirtualIpConfig) => {
    const addresses = [...getVirtualIpAddresses(assignment)];
    const driver = createVirtualIpDriver(assignment, { name, searchPath });
    const detail = describeActivation(addresses);
    const onAcquired = () => context.events.record({ type: 'replica.activated', subject: name, detail });
    const holderDeps = { ...deps, name, driver, clock, waitBeforeAcquire, onAcquired };
    const holder = createVirtualIpHolder({ ...holderDeps, isEligible: () => isEligible(context) });
    return { assignment, addresses, driver, holder };
  };
  let session: ReturnType<typeof createSession> | null = null;
  let isStarted = false;

  /** Previous settings that do not work must not block the current ones. The kernel removes the address in any case. */
  const outwaitFailure = (error: unknown): Promise<void> => {
    logger.warn({ chain: errorChain(error) }, 'failed to release the previous virtual IP');
    return systemClock.sleep(GONE_WITHIN_SECONDS * 1_000, context.signal);
  };

  return {
    current: () => session,
    /** Before the first session, a request can arrive at an address that a previous process has left. */
    listAddresses: (): readonly string[] => session?.addresses ?? getVirtualIpAddresses(context.config.virtual_ip),
    /** Returns the session for the current settings. The previous address and lease are released first. */
    update: async (renewCertificates: () => Promise<void>) => {
      const assignment = resolveInterface(context.config.virtual_ip);
      if (isStarted && isDeepStrictEqual(assignment, session?.assignment)) return session;
      await session?.holder.releaseGracefully().catch(outwaitFailure);
      const recorded = await readAssignment(paths.dataDir);
      if (!isDeepStrictEqual(recorded, assignment)) {
        if (recorded !== undefined && session === null)
          await createVirtualIpDriver(recorded, { name, searchPath }).drop().catch(outwaitFailure);
        await writeAssignment(paths.dataDir, assignment);
      }
      session = null;
      if (assignment !== undefined) await renewCertificates();
      session = assignment === undefined ? null : createSession(assignment);
      isStarted = true;
      return session;
    },
  };
};

type LoopDeps = {
  readonly sessions: ReturnType<typeof createSessions>;
  readonly store: VirtualIpStore;
  readonly renewCertificates: () => Promise<void>;
};

const startLoop = (context: VirtualIpContext, { sessions, store, renewCertificates }: LoopDeps): void => {
  const stopping = new AbortController();
  const signal = AbortSignal.any([context.signal, stopping.signal]);
  const run = async (): Promise<void> => {
    const session = await sessions.update(renewCertificates);
    if (session === null) return context.setVirtual(null);
    const { addresses, driver, holder } = session;
    try {
      await holder.tick(signal);
    } finally {
      const { active, problem } = holder.status();
      context.setVirtual({ addresses, active, problem: problem ?? (await driver.getWarning()) });
    }
  };
  const nextIntervalMs = (): number => {
    const holder = sessions.current()?.holder;
    if (holder === undefined) return INTERVAL_MS.disabled;
    if (holder.claim() !== null) return INTERVAL_MS.holding;
    return holder.status().active === null ? INTERVAL_MS.free : INTERVAL_MS.waiting;
  };
  const loop = runLoop({
    name: 'virtual IP',
    everyMs: nextIntervalMs,
    backoff: { baseMs: INTERVAL_MS.retry, maxMs: INTERVAL_MS.retry },
    wake: store.changes(signal),
    signal,
    logger: context.logger.child({ component: 'virtual-ip' }),
    run,
  });
  context.clusterSettings.subscribe(loop.wake);
  let releasing: Promise<void> | null = null;
  const stopAndRelease = (): Promise<void> => {
    stopping.abort();
    releasing ??= loop.done.then(() => sessions.current()?.holder.releaseGracefully());
    return releasing;
  };
  // Release the address before the shutdown starts. Otherwise clients would be rejected until the address has moved.
  context.beforeStop(stopAndRelease);
  context.closer.push('virtual IP', stopAndRelease);
};

/** Waits briefly for responses in progress, and then closes the connections that are still open. */
const drainAndClose = async (connections: ReadonlySet<Socket>): Promise<void> => {
  const untilMs = systemClock.monotonic() + DRAIN_MS.max;
  // Wait at least once, because a connection that was just accepted is not tracked yet.
  do await systemClock.sleep(DRAIN_MS.step, new AbortController().signal);
  while (connections.size > 0 && systemClock.monotonic() < untilMs);
  for (const socket of connections) socket.destroy();
};

/**
 * Returns the replicas that may hold the virtual IP. A witness never does. A replica that rejects credentials or is in
 * maintenance mode does only if no other replica can, because published load balancers still need the address.
 */
export const listEligible = ({ access, observer }: Pick<VirtualIpContext, 'access' | 'observer'>) => {
  const isServing = ({ id, isSelf }: Member): boolean =>
    isSelf ? access.getBlockReason() === null : observer.getPeerReport(id)?.status.programs.isServing !== false;
  const candidates = observer.feed
    .get()
    .members.filter(
      ({ role, phase, leadership, isSelf }) =>
        role === 'voter' && (isSelf || isUp({ phase })) && leadership !== 'never',
    );
  const available = candidates.some(isServing) ? candidates.filter(isServing) : candidates;
  const inService = available.filter(({ maintenance }) => maintenance === null);
  return inService.length > 0 ? inService : available;
};

/** A suspended cluster must not take the original cluster's address. */
const isEligible = (context: VirtualIpContext): boolean =>
  context.gate.isOpen() && listEligible(context).some(({ isSelf }) => isSelf);

const listPreferredPeers = (context: VirtualIpContext, preferredHolders: readonly string[]): string[] => {
  const preferred = listEligible(context).filter(({ name }) => preferredHolders.includes(name));
  return preferred.some(({ isSelf }) => isSelf) ? [] : preferred.map(({ name }) => name);
};

/**
 * Returns whether this replica is the leader of three or more voters, and should let others acquire the virtual IP
 * first. If one failure took both the leader and the address, clients would wait for the election and then for the
 * lease, which the new leader restarts.
 */
const shouldDeferToOthers = ({ observer }: VirtualIpContext): boolean => {
  const voters = observer.feed.get().members.filter(({ role }) => role === 'voter');
  return voters.length > 2 && voters.some(({ isSelf, isLeader }) => isSelf && isLeader);
};

const describeActivation = (addresses: readonly string[]): string =>
  addresses.length === 0
    ? 'This host is now the active host'
    : `This host now holds the virtual IP ${addresses.join(', ')}`;
