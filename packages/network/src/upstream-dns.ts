/**
 * Tracks the host's resolver configuration, and which name servers respond.
 *
 * dnsmasq queries its servers strictly in order, but passes over a silent server only when the guest repeats its query.
 * Every lookup would then take seconds, and a third server would never be reached. A server that does not respond to
 * a probe is therefore listed last until it responds again.
 */
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { createHostResolverReader } from './host-resolver';

export type UpstreamDns = ReturnType<typeof createUpstreamDns>;

/** Servers that respond are probed only in every fifth call of `probe`. */
const CALLS_PER_FULL_PROBE = 5;
/** The default timeout of the C library. The probe is repeated within this time, in case a packet is lost. */
const PROBE = { timeoutMs: 5_000, everyMs: 1_000 };
/** A query for the address of `localhost` without recursion, so that the response depends on no other server. */
const PROBE_QUERY = Buffer.from('\x51\x52\0\0\0\x01\0\0\0\0\0\0\x09localhost\0\0\x01\0\x01', 'latin1');

/** Creates the tracker. `onChange` is called when `order` starts to return another result. */
export const createUpstreamDns = (onChange: () => void) => {
  const silent = new Set<string>();
  const probing = new Set<string>();
  let known = new Set<string>();
  let calls = 0;
  const probeServer = async (server: string): Promise<void> => {
    probing.add(server);
    const isSilent = !(await isResponding(server));
    probing.delete(server);
    if (isSilent === silent.has(server)) return;
    if (isSilent) silent.add(server);
    else silent.delete(server);
    onChange();
  };
  return {
    readHost: createHostResolverReader(),
    /** Returns the servers in their order, except that those that do not respond come last. */
    order: (servers: readonly string[]): string[] =>
      servers.toSorted((a, b) => Number(silent.has(a)) - Number(silent.has(b))),
    /** Starts the probes that are due. The last server of a list has no successor, and is not probed. */
    probe: (lists: readonly (readonly string[])[]): void => {
      const servers = new Set(lists.flatMap((list) => list.slice(0, -1)));
      calls += 1;
      for (const server of silent) if (!servers.has(server) && silent.delete(server)) onChange();
      for (const server of servers) {
        const isDue = calls % CALLS_PER_FULL_PROBE === 0 || silent.has(server) || !known.has(server);
        if (isDue && !probing.has(server)) void probeServer(server);
      }
      known = servers;
    },
  };
};

/** Any response counts, even an error, because dnsmasq itself passes over a server that responds with an error. */
const isResponding = (server: string): Promise<boolean> => {
  const socket = createSocket(isIPv6(server) ? 'udp6' : 'udp4').unref();
  const timers: NodeJS.Timeout[] = [];
  return new Promise<boolean>((resolve) => {
    const send = (): void => socket.send(PROBE_QUERY);
    timers.push(setTimeout(() => resolve(false), PROBE.timeoutMs).unref());
    socket.on('error', () => resolve(false));
    socket.on('message', () => resolve(true));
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
