/**
 * The address that this replica has, for as long as it runs. It changes seldom and never in haste: while the host still has the one that the others know,
 * nothing else is taken, and one that is gone is waited for a little, because DHCP may still bring it. Without any, this replica waits, and says so.
 */

import { waitingStep } from '@quorate/core/cluster/startup-steps';
import { type HostAddress, isAlone, pickAddress, type SeenAddresses } from '@quorate/host/addresses';

export type OwnAddress = {
  /** What others are told; null: this host never had one. */
  readonly address: string | null;
  /** Monotonic milliseconds since the host lacks that address; null: it has it. */
  readonly goneSinceMs: number | null;
  /** The one before, which is taken again if it returns soon. */
  readonly former: { readonly address: string; readonly leftAtMs: number } | null;
};

/** DHCP and router advertisements need some seconds after a boot. */
const PATIENCE_MS = 5_000;
/** Of another family, or alone in its network (a virtual one, most likely): it may have been there before the right one. */
const DOUBTFUL_PATIENCE_MS = 20_000;
const RETURN_MS = 120_000;

/** Pure. `nowMs` is monotonic. */
export const decideAddress = (own: OwnAddress, seen: SeenAddresses, nowMs: number): OwnAddress => {
  const has = (address: string | null | undefined) => seen.addresses.some((one) => one.address === address);
  const { former } = own;
  if (former !== null && nowMs - former.leftAtMs < RETURN_MS && has(former.address))
    return { address: former.address, goneSinceMs: null, former: null };
  const best = pickAddress(seen, own.address);
  const goneSinceMs = own.goneSinceMs ?? nowMs;
  if (best === null) return { ...own, goneSinceMs };
  if (own.address === null || best.address === own.address) return { ...own, address: best.address, goneSinceMs: null };
  if (!has(own.address) && nowMs - goneSinceMs < patienceFor(best, own.address)) return { ...own, goneSinceMs };
  return {
    address: best.address,
    goneSinceMs: null,
    former: has(own.address) ? null : { address: own.address, leftAtMs: nowMs },
  };
};

const patienceFor = (best: HostAddress, before: string): number =>
  best.family === (before.includes(':') ? 6 : 4) && !isAlone(best) ? PATIENCE_MS : DOUBTFUL_PATIENCE_MS;

/** What a choice rests on that is not plain; null when it is. */
export const describeAddress = (own: OwnAddress, { addresses, sources }: SeenAddresses): string | null => {
  if (own.address === null)
    return 'this host has no routable IP address, so it uses 127.0.0.1 and other replicas cannot join. The replica switches to a routable address automatically when one is available.';
  if (own.goneSinceMs !== null)
    return waitingStep(
      `an IP address: ${own.address} is no longer assigned to this host. The replica continues automatically when that address returns or another stable address is assigned.`,
    );
  const names = new Set(addresses.map(({ interfaceName }) => interfaceName));
  const isPlain =
    names.size < 2 ||
    addresses.some(
      ({ address, interfaceName }) => address === own.address && isOnRoute(interfaceName, { addresses, sources }),
    );
  return isPlain
    ? null
    : `using ${own.address}, because this host has several IP addresses and none is on the default route. Set etcd.peer_url to use a different address.`;
};

const isOnRoute = (name: string, { addresses, sources }: SeenAddresses): boolean =>
  addresses.some(
    ({ address, interfaceName }) => interfaceName === name && (address === sources[4] || address === sources[6]),
  );
