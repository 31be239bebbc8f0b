/**
 * Acquires, renews and releases the virtual IP. The order of the steps guarantees that two hosts never have the address
 * at once. The holder arms the driver's watchdog before it contacts etcd, and assigns the address only after etcd has
 * confirmed the lease. On release, it removes the address before it revokes the lease. See DESIGN.md.
 */
import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import { GONE_WITHIN_SECONDS, LIFETIME_SECONDS, type VirtualIpDriver } from '@quorate/host/virtual-address';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { EtcdLock, Fence } from '../../../platform/store/lock';
import { createPreference } from './preference';
import type { VirtualIpStore } from './store';

export type HolderDeps = {
  readonly name: string;
  readonly store: Pick<VirtualIpStore, 'revokeLease' | 'get' | 'tryAcquire'>;
  readonly driver: VirtualIpDriver;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Returns whether this replica may hold the virtual IP. */
  readonly isEligible: () => boolean;
  /** Returns the eligible replicas that are preferred over this replica. */
  readonly listPreferredPeers: () => readonly string[];
  /** Resolves when this replica may try to acquire a free virtual IP. The leader uses it to let others go first. */
  readonly waitBeforeAcquire?: (signal: AbortSignal) => Promise<void>;
  readonly onAcquired: () => void;
  /** Closes the client connections to the virtual IP before a voluntary release. */
  readonly closeConnections: () => Promise<void>;
};

/** Shorter than the watchdog's lifetime, because a later response could not be used. */
const ETCD_TIMEOUT_MS = 800;
/**
 * The time for which a host that failed to assign the address does not try again, so that another replica takes over.
 */
const FAILURE_COOLDOWN_MS = 10_000;

/** Creates the state machine that holds the virtual IP for this replica. Its methods must not run concurrently. */
export const createVirtualIpHolder = ({
  name,
  store,
  driver,
  clock,
  isEligible,
  listPreferredPeers,
  waitBeforeAcquire,
  onAcquired,
  closeConnections,
}: HolderDeps) => {
  const preference = createPreference(clock, listPreferredPeers);
  let ownership: {
    readonly lock: EtcdLock & { readonly fence: Fence };
    readonly claim: string;
    isAnnounced: boolean;
  } | null = null;
  /**
   * The monotonic time until which the address stays assigned without a renewal, or null if it is not assigned. The
   * initial value is 0, because a previous process may have left the address behind.
   */
  let assignedUntilMs: number | null = 0;
  let hasTestedDriver = false;
  let active: string | null = null;
  let problem: { readonly reason: string; readonly atMs: number } | null = null;

  const removeAddress = async (): Promise<void> => {
    if (assignedUntilMs !== null) await driver.drop();
    assignedUntilMs = null;
  };
  /** Removes the address and then releases the lease. If the address cannot be removed, the lease is left to expire. */
  const release = async (): Promise<void> => {
    const before = ownership;
    ownership = null;
    await removeAddress();
    await before?.lock.release();
  };

  /**
   * Releases the virtual IP gracefully. Connections are closed first, because clients cannot be notified once the
   * address is gone and would wait for a timeout.
   */
  const releaseGracefully = async (): Promise<void> => {
    if (ownership !== null) await driver.rejectNewConnections().then(closeConnections);
    await release();
  };

  const tryAcquire = async (signal: AbortSignal): Promise<void> => {
    const found = await store.get(withTimeout(signal, ETCD_TIMEOUT_MS));
    active = found?.name ?? null;
    // The key is left over from a previous process, or from an attempt whose response was lost. The address is not
    // assigned here, so the lease can be revoked.
    if (found?.name === name) await store.revokeLease(found, withTimeout(signal, ETCD_TIMEOUT_MS));
    if (problem !== null && clock.monotonic() - problem.atMs < FAILURE_COOLDOWN_MS) return;
    const isFree = preference.mayAcquire(found === null || found.name === name) && isEligible();
    if (isFree) await waitBeforeAcquire?.(signal);
    // Also arm the driver once while another replica holds the address, to detect a problem on this host before a
    // failover.
    if (isFree || problem !== null || !hasTestedDriver) await driver.arm();
    problem = null;
    hasTestedDriver = true;
    if (!isFree) return;
    const claim = randomHex(8);
    const requestedAtMs = clock.monotonic();
    const lock = await store.tryAcquire({ name, claim }, GONE_WITHIN_SECONDS, withTimeout(signal, ETCD_TIMEOUT_MS));
    ownership = lock && { lock, claim, isAnnounced: false };
    // No confirming read is needed: the lease was granted after the watchdog was armed, and the write has confirmed the
    // key.
    if (ownership !== null) await assignAddress(ownership, requestedAtMs);
  };

  const renew = async (current: NonNullable<typeof ownership>, signal: AbortSignal): Promise<void> => {
    const { lock, claim } = current;
    await driver.arm();
    const requestedAtMs = clock.monotonic();
    const timeoutSignal = withTimeout(signal, ETCD_TIMEOUT_MS);
    // A frozen and deposed etcd leader may still renew a lease, but it cannot confirm a read, so both are required.
    if (!(await lock.keep(timeoutSignal)) || (await store.get(timeoutSignal))?.claim !== claim) return release();
    await assignAddress(current, requestedAtMs);
  };

  const assignAddress = async (current: NonNullable<typeof ownership>, requestedAtMs: number): Promise<void> => {
    const isNew = assignedUntilMs === null;
    // From this point on, the address may be assigned.
    assignedUntilMs ??= requestedAtMs;
    if (!(await driver.hold(isNew))) return;
    assignedUntilMs = requestedAtMs + 1_000 * LIFETIME_SECONDS;
    active = name;
    // Notify only once per lease, even if the address lapsed during an election.
    if (!current.isAnnounced) onAcquired();
    current.isAnnounced = true;
  };

  return {
    /**
     * Performs one iteration: acquires, renews or releases the virtual IP. Errors from etcd are thrown. An
     * `UNSUPPORTED` error from the driver is recorded as this host's problem.
     */
    tick: async (signal: AbortSignal): Promise<void> => {
      try {
        if (ownership !== null && (preference.shouldRelease() || !isEligible())) await releaseGracefully();
        // The kernel has removed an expired address by now, but a script has not.
        if (ownership === null || (assignedUntilMs !== null && clock.monotonic() >= assignedUntilMs))
          await removeAddress();
        await (ownership === null ? tryAcquire(signal) : renew(ownership, signal));
      } catch (error) {
        if (!isAppError(error, 'UNSUPPORTED')) throw error;
        problem = { reason: toAppError(error).message, atMs: clock.monotonic() };
        await release().catch(() => undefined);
      }
    },
    releaseGracefully,
    /**
     * Returns the transaction condition that holds as long as the lease does, or null if this replica believes it has
     * no lease.
     */
    fence: (): Fence | null => ownership?.lock.fence ?? null,
    /** Returns the random ID of the current lease, or null if this replica believes it has no lease. */
    claim: (): string | null => ownership?.claim ?? null,
    /**
     * Returns the name of the last known holder, and why this host last failed to assign the address (null if it did
     * not).
     */
    status: () => ({ active, problem: problem?.reason ?? null }),
  };
};
