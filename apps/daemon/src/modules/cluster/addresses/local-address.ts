/**
 * Chooses the IP address that this replica advertises. The choice is deliberately stable: the replica keeps its address
 * while the host has it, and waits briefly for a missing address, because DHCP may still assign it. If the host has no
 * address, the replica waits and reports that.
 */

import { waitingStep } from '@quorate/core/cluster/startup-steps';
import { type AddressSnapshot, type HostAddress, hasHostPrefix, pickAddress } from '@quorate/host/addresses';

export type LocalAddressState = {
  /** The advertised address, or null if this host has never had one. */
  readonly address: string | null;
  /** The monotonic time in milliseconds at which the host lost the address, or null if the host has it. */
  readonly goneSinceMs: number | null;
  /** The previous address, which the replica switches back to if it returns within `SWITCH_BACK_WINDOW_MS`. */
  readonly former: { readonly address: string; readonly leftAtMs: number } | null;
};

/** The wait before switching to another address. DHCP and router advertisements need a few seconds after a boot. */
const SWITCH_DELAY_MS = 5_000;
/**
 * The longer wait that applies if the new address is of another IP family or has a host prefix (probably a virtual IP).
 * Such an address can appear before the correct one.
 */
const CAUTIOUS_SWITCH_DELAY_MS = 20_000;
const SWITCH_BACK_WINDOW_MS = 120_000;

/** Computes the next address state from a snapshot of the host's addresses. `nowMs` is monotonic time. */
export const decideAddress = (
  state: LocalAddressState,
  snapshot: AddressSnapshot,
  nowMs: number,
): LocalAddressState => {
  const has = (address: string | null | undefined) => snapshot.addresses.some((entry) => entry.address === address);
  const { former } = state;
  if (former !== null && nowMs - former.leftAtMs < SWITCH_BACK_WINDOW_MS && has(former.address))
    return { address: former.address, goneSinceMs: null, former: null };
  const best = pickAddress(snapshot, state.address);
  const goneSinceMs = state.goneSinceMs ?? nowMs;
  if (best === null) return { ...state, goneSinceMs };
  if (state.address === null || best.address === state.address)
    return { ...state, address: best.address, goneSinceMs: null };
  if (!has(state.address) && nowMs - goneSinceMs < getSwitchDelayMs(best, state.address))
    return { ...state, goneSinceMs };
  return {
    address: best.address,
    goneSinceMs: null,
    former: has(state.address) ? null : { address: state.address, leftAtMs: nowMs },
  };
};

const getSwitchDelayMs = (best: HostAddress, before: string): number =>
  best.family === (before.includes(':') ? 6 : 4) && !hasHostPrefix(best) ? SWITCH_DELAY_MS : CAUTIOUS_SWITCH_DELAY_MS;

/** Returns a message for the operator if the address is missing or the choice is ambiguous, and null otherwise. */
export const describeAddress = (state: LocalAddressState, { addresses, sources }: AddressSnapshot): string | null => {
  if (state.address === null)
    return 'this host has no routable IP address, so it uses 127.0.0.1 and other replicas cannot join. The replica switches to a routable address automatically when one is available.';
  if (state.goneSinceMs !== null)
    return waitingStep(
      `an IP address: ${state.address} is no longer assigned to this host. The replica continues automatically when that address returns or another stable address is assigned.`,
    );
  const names = new Set(addresses.map(({ interfaceName }) => interfaceName));
  const isUnambiguous =
    names.size < 2 ||
    addresses.some(
      ({ address, interfaceName }) =>
        address === state.address && isOnDefaultRoute(interfaceName, { addresses, sources }),
    );
  return isUnambiguous
    ? null
    : `using ${state.address}, because this host has several IP addresses and none is on the default route. Set etcd.peer_url to use a different address.`;
};

const isOnDefaultRoute = (name: string, { addresses, sources }: AddressSnapshot): boolean =>
  addresses.some(
    ({ address, interfaceName }) => interfaceName === name && (address === sources[4] || address === sources[6]),
  );
