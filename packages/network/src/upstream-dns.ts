/**
 * Tracks the host's resolver configuration, and which name servers respond.
 *
 * dnsmasq queries its servers strictly in order, but passes over a silent server only when the guest repeats its query.
 * Every lookup would then take seconds, and a third server would never be reached. A server that does not respond to
 * a probe is therefore listed last until it responds again.
 *
 * dnsmasq also ignores ICMP errors, which end a lookup on the host immediately. The host's forwarder therefore omits a
 * server whose port is closed, and responds with REFUSED if no server is left.
 */
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { createHostResolverReader } from './host-resolver';

export type UpstreamDns = ReturnType<typeof createUpstreamDns>;
type Failure = 'silent' | 'closed';

/** Servers that respond are probed only in every fifth call of `probe`. */
const CALLS_PER_FULL_PROBE = 5;
/** The default timeout of the C library. The probe is repeated within this time, in case a packet is lost. */
const PROBE = { timeoutMs: 5_000, everyMs: 1_000 };
/** A query for the address of `localhost` without recursion, so that the response depends on no other server. */
const PROBE_QUERY = Buffer.from('\x51\x52\0\0\0\x01\0\0\0\0\0\0\x09localhost\0\0\x01\0\x01', 'latin1');
/** The errors of a socket whose packet the server's host or a firewall has rejected. */
const REJECTION_CODES = ['ECONNREFUSED', 'EHOSTUNREACH'];

/** Creates the tracker. `onChange` is called when `order` or `isOpen` may return another result. */
export const createUpstreamDns = (onChange: () => void) => {
  const failures = new Map<string, Failure>();
  const probing = new Set<string>();
  let known: ReadonlySet<string> = new Set();
  let calls = 0;
  const probeServer = async (server: string): Promise<void> => {
    probing.add(server);
    const result = await findFailure(server);
    probing.delete(server);
    // A server that is only restarting rejects one probe at most, and keeps receiving queries.
    const failure = result === 'closed' && !failures.has(server) ? 'silent' : result;
    if (failure === failures.get(server)) return;
    if (failure === undefined) failures.delete(server);
    else failures.set(server, failure);
    onChange();
  };
  return {
    readHost: createHostResolverReader(),
    /** Returns the servers in their order, except that those that do not respond come last. */
    order: (servers: readonly string[]): string[] =>
      servers.toSorted((a, b) => Number(failures.has(a)) - Number(failures.has(b))),
    /** Returns false while a server rejects the host's queries with ICMP errors. */
    isOpen: (server: string): boolean => failures.get(server) !== 'closed',
    /** Starts the probes of `servers` that are due, and forgets all other servers. */
    probe: (servers: ReadonlySet<string>): void => {
      calls += 1;
      for (const server of failures.keys()) if (!servers.has(server) && failures.delete(server)) onChange();
      for (const server of servers) {
        const isDue = calls % CALLS_PER_FULL_PROBE === 0 || failures.has(server) || !known.has(server);
        if (isDue && !probing.has(server)) void probeServer(server);
      }
      known = servers;
    },
  };
};

/** Any response counts, even an error, because dnsmasq itself passes over a server that responds with an error. */
const findFailure = (server: string): Promise<Failure | undefined> => {
  const socket = createSocket(isIPv6(server) ? 'udp6' : 'udp4').unref();
  const timers: NodeJS.Timeout[] = [];
  return new Promise<Failure | undefined>((resolve) => {
    const send = (): void => socket.send(PROBE_QUERY);
    timers.push(setTimeout(() => resolve('silent'), PROBE.timeoutMs).unref());
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) =>
      resolve(REJECTION_CODES.includes(code) ? 'closed' : 'silent'),
    );
    socket.on('message', () => resolve(undefined));
    socket.on('connect', () => {
      timers.push(setInterval(send, PROBE.everyMs).unref());
      send();
    });
    socket.connect(53, server);
  }).finally(() => {
    for (const timer of timers) clearTimeout(timer);
    socket.close();
  });
};
