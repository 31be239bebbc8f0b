/**
 * Limits the connections that a node's guests open to the outside, and those that clients open to NAT forwards. Each one
 * uses an entry in the host's connection table, and a host with a full table drops new connections to etcd and the API.
 */
import { type Chain, filterHook, formatSet, type Table } from './syntax';
import type { RunCommand } from './tracking';

/** The counts restart with the network service, so the share leaves space for connections that are no longer counted. */
const GUEST_SHARE = 1 / 4;
/** The kernel walks a counter's whole list for a new connection, so the connections are spread over many counters. */
const COUNTERS = 256;
/** One client's part of the connections to NAT forwards. */
const CLIENT_SHARE = 1 / 16;
/** Only the first packet of a connection is unconfirmed. */
const IS_FIRST_PACKET = 'ct status & confirmed == 0';

/** Returns the connection limit for each direction, or null if the kernel cannot count them (nft_connlimit). */
export const detectConnectionLimit = async (run: RunCommand): Promise<number | null> => {
  const probe = 'table inet quorate_probe { chain probe { numgen inc mod 2 0 ct count over 1; }; }';
  try {
    await run(['nft', '--check', '-f', '-'], probe);
    return Number(await run(['cat', '/proc/sys/net/netfilter/nf_conntrack_max'])) * GUEST_SHARE || null;
  } catch {
    return null;
  }
};

/** Returns chains that drop new connections through `device` above `limit`, rounded up to a multiple of 256. */
export const renderConnectionLimit = (device: string, limit: number): Chain[] => {
  const counters = Array.from({ length: COUNTERS }, (_, index) => ({
    name: `count_${index}`,
    rules: [`ct count over ${Math.ceil(limit / COUNTERS)} drop`],
  }));
  const targets = formatSet(counters.map(({ name }, index) => `${index} : goto ${name}`));
  const rule = `oifname "${device}" ${IS_FIRST_PACKET} numgen inc mod ${COUNTERS} vmap ${targets}`;
  return [...counters, { name: 'connection_limit', hook: filterHook('forward', 10), rules: [rule] }];
};

/** Returns a table for the host that limits the new connections through `device`, in total and for each client. */
export const renderForwardLimit = (name: string, device: string, limit: number): Table => {
  const isOverLimit = `add @clients { ip saddr ct count over ${Math.ceil(limit * CLIENT_SHARE)} }`;
  // This chain runs first, so that the dropped packets of one client do not count toward the total.
  const perClient = {
    name: 'client_limit',
    hook: filterHook('forward', 5),
    rules: [`oifname "${device}" ${IS_FIRST_PACKET} ${isOverLimit} drop`],
  };
  const chains = [perClient, ...renderConnectionLimit(device, limit)];
  return { family: 'ip', name, chains, dynamicSets: [{ name: 'clients', size: Math.ceil(limit) }] };
};
