/** Resolves host names to every IPv4 address that they had recently, because many services rotate their DNS answers. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';

const LOOKUP_EVERY_MS = 20_000;
/** Callers wait long only for a new name, so that a name service that is down does not delay every call. */
const WAIT_MS = { newName: 3_000, knownName: 100 };
const KEEP_MS = 24 * 3_600_000;
const MAX_ADDRESSES_PER_NAME = 1_024;

type Entry = {
  readonly seenAtMs: Map<string, number>;
  readonly createdAtMs: number;
  hasResponse: boolean;
  lookedUpAtMs: number;
  pending: Promise<void> | null;
};
type Lookup = (name: string) => Promise<readonly { readonly address: string }[]>;

/** Returns true if `host` is a DNS name, and neither an IP address nor a network. */
export const isHostName = (host: string): boolean => isIP(host.split('/')[0] ?? '') === 0;

/**
 * Creates a resolver that uses the system's name service, including /etc/hosts.
 *
 * @returns A function that resolves to the addresses that a name had in the last 24 hours. The result is empty if the
 *   name does not exist, and null if the name service has not responded yet.
 */
export const createAddressHistory = (
  clock: Pick<Clock, 'monotonic'>,
  lookUp: Lookup = (name) => lookup(name, { family: 4, all: true }),
) => {
  const entries = new Map<string, Entry>();
  const refresh = async (name: string, entry: Entry): Promise<void> => {
    const { seenAtMs } = entry;
    try {
      for (const { address } of await lookUp(name)) {
        // Deleting first keeps the map ordered from the oldest to the newest.
        seenAtMs.delete(address);
        seenAtMs.set(address, clock.monotonic());
      }
      for (const [address, atMs] of seenAtMs)
        if (seenAtMs.size > MAX_ADDRESSES_PER_NAME || clock.monotonic() - atMs > KEEP_MS) seenAtMs.delete(address);
      entry.hasResponse = true;
    } catch (error) {
      entry.hasResponse ||= (error as NodeJS.ErrnoException).code === 'ENOTFOUND';
    }
    entry.lookedUpAtMs = clock.monotonic();
    entry.pending = null;
  };
  return async (name: string, signal: AbortSignal): Promise<string[] | null> => {
    const entry = entries.get(name) ?? {
      seenAtMs: new Map(),
      createdAtMs: clock.monotonic(),
      hasResponse: false,
      lookedUpAtMs: Number.NEGATIVE_INFINITY,
      pending: null,
    };
    entries.set(name, entry);
    if (clock.monotonic() - entry.lookedUpAtMs >= LOOKUP_EVERY_MS) entry.pending ??= refresh(name, entry);
    const waitMs = clock.monotonic() - entry.createdAtMs < WAIT_MS.newName ? WAIT_MS.newName : WAIT_MS.knownName;
    // A lookup cannot be aborted. A late answer is used by the next call.
    if (entry.pending !== null)
      await raceAbort(entry.pending, withTimeout(signal, waitMs)).catch(() => signal.throwIfAborted());
    return entry.hasResponse ? [...entry.seenAtMs.keys()].sort() : null;
  };
};
