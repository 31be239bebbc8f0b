/** Forwards UDP ports with the kernel's NAT, because HAProxy does not carry UDP. See DESIGN.md. */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { getProxyAddress } from '@quorate/core/compute/overlay-addresses';
import { shareNextRun } from '@quorate/kit/mutex';
import { deleteConnections } from '../firewall/filters';
import type { Rulesets } from '../firewall/rulesets';
import type { Chain } from '../firewall/syntax';
import type { Host } from '../host';
import { DEVICES, getUplinkAddress, HOST_ADDRESS, type Namespace, TRANSIT_ADDRESS } from '../layout';
import type { Failure } from '../protocol';
import { describeListenError, type LocalForward } from './host-ports';

type UdpDeps = {
  readonly host: Host;
  readonly rulesets: Rulesets;
  /** Returns the UDP forwards of all networks, and the address on which they listen. */
  readonly listAll: () => { readonly forwards: readonly LocalForward[]; readonly forwardAddress: string };
  /** Called if the tables on the host or in the transit namespace may have been changed. */
  readonly onDrift: () => void;
};
type NetworkPass = { readonly forwards: readonly LocalForward[]; readonly isRepair: boolean };
export type UdpForwards = ReturnType<typeof createUdpForwards>;

const TABLE = 'quorate_udp';

const natChain = (hook: 'output' | 'postrouting' | 'prerouting', rules: readonly string[]): Chain => ({
  name: hook,
  hook: `type nat hook ${hook} priority ${hook === 'postrouting' ? 90 : -100}`,
  rules,
});

/** Each namespace translates a datagram to the next one: from the host to transit, to the network, and to the guest. */
const renderChains = (namespace: Namespace, forwards: readonly LocalForward[], forwardAddress: string): Chain[] => {
  const [first] = forwards;
  if (first === undefined) return [];
  const translate = (match: string, getTarget: (forward: LocalForward) => string): string[] =>
    forwards.map((forward) => `${match} udp dport ${forward.hostPort} dnat to ${getTarget(forward)}`);
  const setSource = (device: string, address: string): Chain =>
    natChain('postrouting', [`oifname "${device}" meta l4proto udp ct status dnat snat to ${address}`]);
  if (namespace === 'host') {
    const match = forwardAddress === '0.0.0.0' ? 'fib daddr type local' : `ip daddr ${forwardAddress}`;
    const rules = translate(match, () => TRANSIT_ADDRESS);
    // NAT precedes the kernel's check that packets for a loopback address come from this host.
    const fromOutside = [`ip daddr { 127.0.0.0/8, ${HOST_ADDRESS} } return`, ...rules];
    return [natChain('prerouting', fromOutside), natChain('output', rules), setSource(DEVICES.host, HOST_ADDRESS)];
  }
  const fromHost = `iifname "${DEVICES.uplink}" ip saddr ${HOST_ADDRESS}`;
  if (namespace === 'transit')
    return [
      natChain(
        'prerouting',
        translate(fromHost, ({ vni }) => getUplinkAddress(vni)),
      ),
    ];
  const toGuest = translate(fromHost, ({ address, guestPort }) => `${address}:${guestPort}`);
  // No node has the index 0, so replies go to the gateway. Security groups still recognize a proxy address.
  return [natChain('prerouting', toGuest), setSource(DEVICES.bridge, getProxyAddress(first.vni, 0))];
};

/** Creates the UDP forwards of a node. Only the networks that have such forwards wait for each other. */
export const createUdpForwards = ({ host, rulesets, listAll, onDrift }: UdpDeps) => {
  /** Sockets that receive nothing, by "ADDRESS:PORT". They keep other programs from using a forwarded port. */
  const reservations = new Map<string, Socket>();
  let needsRepair = false;

  const reservePorts = async (forwards: readonly LocalForward[], address: string): Promise<Failure[]> => {
    const desired = new Map(forwards.map(({ hostPort }) => [`${address}:${hostPort}`, hostPort]));
    for (const [key, socket] of reservations) if (!desired.has(key) && reservations.delete(key)) socket.close();
    const failures: Failure[] = [];
    for (const [key, hostPort] of desired) {
      if (reservations.has(key)) continue;
      const socket = createSocket('udp4').unref();
      try {
        await once(socket.bind(hostPort, address), 'listening');
        reservations.set(key, socket);
      } catch (error) {
        socket.close();
        failures.push({ message: describeListenError(`${key}/udp`, error), taps: [], hostPort });
      }
    }
    return failures;
  };

  const load = (target: { namespace: Namespace; onDrift: () => void }, { forwards, isRepair }: NetworkPass) => {
    const chains = renderChains(target.namespace, forwards, listAll().forwardAddress);
    const tables = chains.length === 0 ? [] : [{ family: 'ip' as const, name: TABLE, chains }];
    return rulesets.apply({ ...target, prefix: TABLE }, tables, { isRepair });
  };
  const loadShared = shareNextRun(async (): Promise<Failure[]> => {
    const isRepair = needsRepair;
    needsRepair = false;
    const hasTransit = host.listNamespaces().includes('transit');
    const { forwards: requested, forwardAddress } = listAll();
    const failures = await reservePorts(hasTransit ? requested : [], forwardAddress);
    const forwards = requested.filter(({ hostPort }) => reservations.has(`${forwardAddress}:${hostPort}`));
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
        // A client that keeps sending would keep its old translation.
        for (const { hostPort } of [...subtract(forwards, applied), ...subtract(applied, forwards)])
          for (const step of [namespace, 'transit', 'host'] as const)
            for (const filter of listConnectionFilters(step, listAll().forwardAddress))
              await deleteConnections(host, step, ['--proto', 'udp', '--dport', String(hostPort), ...filter]);
        applied = forwards;
        return failures;
      };
    },
  };
};

/** The filters exclude outbound connections that have the same destination port as a forward. */
const listConnectionFilters = (namespace: Namespace, forwardAddress: string): string[][] => {
  if (namespace !== 'host') return [['--orig-src', HOST_ADDRESS]];
  if (forwardAddress !== '0.0.0.0') return [['--orig-dst', forwardAddress]];
  const addresses = Object.values(networkInterfaces()).flatMap((entries = []) => entries);
  return addresses.filter(({ family }) => family === 'IPv4').map(({ address }) => ['--orig-dst', address]);
};

const subtract = (forwards: readonly LocalForward[], others: readonly LocalForward[]): LocalForward[] =>
  forwards.filter((forward) => !others.some((other) => isDeepStrictEqual(forward, other)));
