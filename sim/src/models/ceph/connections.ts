/**
 * The TCP connections between the Ceph daemons of two hosts, which the model treats as one. They always have data to
 * send, so after an outage they stay silent until their next retransmission, unless one end closes them.
 */
import type { Host } from '../../kernel/host';
import { canConnect, RETRANSMIT } from '../../kernel/network';
import { world } from '../../kernel/world';

type Backoff = {
  readonly ends: readonly [Host, Host];
  readonly bootCounts: string;
  retryAtMs: number;
  delayMs: number;
};

const backoffs = new Map<string, Backoff>();

const toKey = (a: Host, b: Host): string => [a.name, b.name].sort().join(' ');
const getBootCounts = (ends: readonly Host[]): string => ends.map(({ bootCount }) => bootCount).join();

/** Returns true if the daemons of two hosts exchange messages now. An outage counts from the first call that sees it. */
export const isLinked = (a: Host, b: Host): boolean => {
  const key = toKey(a, b);
  const isPassing = canConnect(a, b, 'storage');
  const backoff = backoffs.get(key);
  if (backoff === undefined) {
    const delayMs = RETRANSMIT.minMs;
    const ends = [a, b] as const;
    if (!isPassing) backoffs.set(key, { ends, bootCounts: getBootCounts(ends), retryAtMs: world.nowMs, delayMs });
    return isPassing;
  }
  // The daemons of a host that has booted open new connections.
  if (isPassing && (world.nowMs >= backoff.retryAtMs || getBootCounts(backoff.ends) !== backoff.bootCounts))
    return backoffs.delete(key);
  while (backoff.retryAtMs <= world.nowMs) {
    backoff.retryAtMs += backoff.delayMs;
    backoff.delayMs = Math.min(2 * backoff.delayMs, RETRANSMIT.maxMs);
  }
  return false;
};

/** Lists the hosts for which the connections of a host wait. */
export const listAwaitedHosts = (host: Host): Host[] =>
  [...backoffs.values()].flatMap(({ ends }) => (ends.includes(host) ? ends.filter((end) => end !== host) : []));

export const closeConnections = (a: Host, b: Host): void => void backoffs.delete(toKey(a, b));
