/** Forwards ports with the kernel's NAT: UDP ports, and TCP ports that preserve the client's address. See DESIGN.md. */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { getProxyAddresses, listUnpreservableRanges } from '@quorate/core/networks/overlay-addresses';
import { shareNextRun } from '@quorate/kit/mutex';
import { deleteConnections } from '../firewall/filters';
import type { Rulesets } from '../firewall/rulesets';
import { type Chain, matchAny } from '../firewall/syntax';
import type { Host } from '../host';
import { DEVICES, getUplinkAddress, HOST_ADDRESS, type Namespace, TRANSIT_ADDRESS } from '../layout';
import type { Failure } from '../protocol';
import { describeListenError, type LocalForward } from './host-ports';

/** The NAT forwards of all networks, the address on which they listen, and the addresses and blocks of all nodes. */
type NodeForwards = {
  readonly forwards: readonly LocalForward[];
  readonly forwardAddress: string;
  readonly nodeAddresses: readonly string[];
};
type NatDeps = {
  readonly host: Host;
  readonly rulesets: Rulesets;
  readonly listAll: () => NodeForwards;
  /** Called if the tables on the host or in the transit namespace may have been changed. */
  readonly onDrift: () => void;
};
type NetworkPass = { readonly forwards: readonly LocalForward[]; readonly isRepair: boolean };
export type NatForwards = ReturnType<typeof createNatForwards>;

const TABLE = 'quorate_forwards';
/** Stands for a client between the host and the network. With `persistent`, the kernel selects an address by a hash. */
const CLIENT_RANGE = '169.254.112.0-169.254.127.255';

const natChain = (hook: 'output' | 'postrouting' | 'prerouting', rules: readonly string[]): Chain => ({
  name: hook,
  hook: `type nat hook ${hook} priority ${hook === 'postrouting' ? 90 : -100}`,
  rules,
});

/** Each namespace translates a packet to the next one: from the host to transit, to the network, and to the guest. */
const renderChains = (namespace: Namespace, { forwards, forwardAddress, nodeAddresses }: NodeForwards): Chain[] => {
  const [first] = forwards;
  if (first === undefined) return [];
  const matchPort = ({ protocol, hostPort }: LocalForward): string => `${protocol} dport ${hostPort}`;
  const translate = (match: string, getTarget: (forward: LocalForward) => string): string[] =>
    forwards.map((forward) => `${match} ${matchPort(forward)} dnat to ${getTarget(forward)}`);
  if (namespace === 'host') {
    const match = forwardAddress === '0.0.0.0' ? 'fib daddr type local' : `ip daddr ${forwardAddress}`;
    const rules = translate(match, () => TRANSIT_ADDRESS);
    // NAT precedes the kernel's check that packets for a loopback address come from this host.
    const fromOutside = [`ip daddr { 127.0.0.0/8, ${HOST_ADDRESS} } return`, ...rules];
    const toTransit = `oifname "${DEVICES.host}" ct status dnat`;
    const preserved = forwards
      .filter(({ clientAddress }) => clientAddress === 'preserve')
      .map((forward) => {
        const sources = listUnpreservableRanges(forward.cidr).map((range) => `ip saddr != ${range}`);
        return `${toTransit} ${matchPort(forward)} ${sources.join(' ')} return`;
      });
    const substitute = `snat to ${CLIENT_RANGE} persistent`;
    // A guest of any project has the address of its node, which a security group may allow as part of the LAN.
    const fromNodes = preserved.length === 0 ? [] : matchAny(`${toTransit} ip saddr`, nodeAddresses, substitute);
    const setSource = natChain('postrouting', [...fromNodes, ...preserved, `${toTransit} ${substitute}`]);
    return [natChain('prerouting', fromOutside), natChain('output', rules), setSource];
  }
  const fromUplink = `iifname "${DEVICES.uplink}" ip daddr`;
  if (namespace === 'transit') {
    const toNetwork = translate(`${fromUplink} ${TRANSIT_ADDRESS}`, ({ vni }) => getUplinkAddress(vni));
    return [natChain('prerouting', toNetwork)];
  }
  const fromTransit = `${fromUplink} ${getUplinkAddress(first.vni)}`;
  const toGuest = translate(fromTransit, ({ address, guestPort }) => `${address}:${guestPort}`);
  // No node has the index 0, so replies go to the gateway. Security groups still recognize a proxy address.
  const { clients } = getProxyAddresses(first.vni, 0);
  const setSource = `ct status dnat ip saddr ${CLIENT_RANGE} snat to ${clients.first}-${clients.last} persistent`;
  return [natChain('prerouting', toGuest), natChain('postrouting', [setSource])];
};

/** Opens a socket that receives nothing, but keeps other programs from using a forwarded port. */
const reservePort = async ({ protocol, hostPort }: LocalForward, address: string): Promise<Socket | Server> => {
  const socket =
    protocol === 'udp'
      ? createSocket('udp4').bind(hostPort, address)
      : createServer((connection) => connection.destroy()).listen(hostPort, address);
  try {
    await once(socket.unref(), 'listening');
    return socket;
  } catch (error) {
    socket.close();
    throw error;
  }
};
const formatEndpoint = ({ protocol, hostPort }: LocalForward, address: string): string =>
  `${address}:${hostPort}/${protocol}`;

/** Creates the NAT forwards of a node. Only the networks that have such forwards wait for each other. */
export const createNatForwards = ({ host, rulesets, listAll, onDrift }: NatDeps) => {
  const reservations = new Map<string, Socket | Server>();
  let needsRepair = false;

  const reservePorts = async (forwards: readonly LocalForward[], address: string): Promise<Failure[]> => {
    const desired = new Map(forwards.map((forward) => [formatEndpoint(forward, address), forward]));
    for (const [key, socket] of reservations) if (!desired.has(key) && reservations.delete(key)) socket.close();
    const failures: Failure[] = [];
    for (const [key, forward] of desired) {
      if (reservations.has(key)) continue;
      try {
        reservations.set(key, await reservePort(forward, address));
      } catch (error) {
        failures.push({ message: describeListenError(key, error), taps: [], hostPort: forward.hostPort });
      }
    }
    return failures;
  };

  const load = (target: { namespace: Namespace; onDrift: () => void }, { forwards, isRepair }: NetworkPass) => {
    const chains = renderChains(target.namespace, { ...listAll(), forwards });
    const tables = chains.length === 0 ? [] : [{ family: 'ip' as const, name: TABLE, chains }];
    return rulesets.apply({ ...target, prefix: TABLE }, tables, { isRepair });
  };
  const loadShared = shareNextRun(async (): Promise<Failure[]> => {
    const isRepair = needsRepair;
    needsRepair = false;
    const hasTransit = host.listNamespaces().includes('transit');
    const { forwards: requested, forwardAddress } = listAll();
    const failures = await reservePorts(hasTransit ? requested : [], forwardAddress);
    const forwards = requested.filter((forward) => reservations.has(formatEndpoint(forward, forwardAddress)));
    // Clients on the host itself can have a loopback address.
    if (forwards.length > 0) await writeFile(`/proc/sys/net/ipv4/conf/${DEVICES.host}/route_localnet`, '1');
    if (hasTransit) await load({ namespace: 'transit', onDrift }, { forwards, isRepair });
    await load({ namespace: 'host', onDrift }, { forwards, isRepair });
    return failures;
  });

  return {
    /** Applies the tables on the host and in the transit namespace. A port that is in use is left out. */
    applyShared: async (isRepair: boolean): Promise<void> => {
      needsRepair ||= isRepair;
      await loadShared();
    },
    /** Returns the function that applies the forwards of one network, and returns those that are in use as failures. */
    forNetwork: (vni: number, onNetworkDrift: () => void) => {
      const namespace = `network-${vni}` as const;
      let applied: readonly LocalForward[] = [];
      return async (pass: NetworkPass): Promise<Failure[]> => {
        await load({ namespace, onDrift: onNetworkDrift }, pass);
        if (pass.forwards.length + applied.length === 0) return [];
        const failures = (await loadShared()).filter((failure) =>
          pass.forwards.some(({ hostPort }) => hostPort === failure.hostPort),
        );
        const forwards = pass.forwards.filter(({ hostPort }) => !failures.some((entry) => entry.hostPort === hostPort));
        // A UDP client that keeps sending would keep its old translation. TCP connections stay open.
        const changed = [...subtract(forwards, applied), ...subtract(applied, forwards)];
        for (const { hostPort } of changed.filter(({ protocol }) => protocol === 'udp'))
          for (const step of [namespace, 'transit', 'host'] as const)
            for (const filter of listConnectionFilters(step, vni, listAll().forwardAddress))
              await deleteConnections(host, step, ['--proto', 'udp', '--dport', String(hostPort), ...filter]);
        applied = forwards;
        return failures;
      };
    },
  };
};

/** The filters exclude outbound connections that have the same destination port as a forward. */
const listConnectionFilters = (namespace: Namespace, vni: number, forwardAddress: string): string[][] => {
  if (namespace !== 'host') return [['--orig-dst', namespace === 'transit' ? TRANSIT_ADDRESS : getUplinkAddress(vni)]];
  if (forwardAddress !== '0.0.0.0') return [['--orig-dst', forwardAddress]];
  const addresses = Object.values(networkInterfaces()).flatMap((entries = []) => entries);
  return addresses.filter(({ family }) => family === 'IPv4').map(({ address }) => ['--orig-dst', address]);
};

const subtract = (forwards: readonly LocalForward[], others: readonly LocalForward[]): LocalForward[] =>
  forwards.filter((forward) => !others.some((other) => isDeepStrictEqual(forward, other)));
