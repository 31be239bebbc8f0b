/** Forwards UDP ports with the kernel's NAT, because HAProxy does not carry UDP. See DESIGN.md. */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { getProxyAddress } from '@quorate/core/compute/overlay-addresses';
import { deleteConnections } from '../firewall/filters';
import { createRuleset, type Ruleset } from '../firewall/ruleset';
import type { Chain } from '../firewall/syntax';
import type { Host } from '../host';
import { DEVICES, getUplinkAddress, HOST_ADDRESS, type Namespace, TRANSIT_ADDRESS } from '../layout';
import type { DesiredState, Failure } from '../protocol';
import { describeListenError, type LocalForward, listForwards } from './host-ports';

const TABLE = 'quorate_udp';

const natChain = (hook: 'output' | 'postrouting' | 'prerouting', rules: readonly string[]): Chain => ({
  name: hook,
  hook: `type nat hook ${hook} priority ${hook === 'postrouting' ? 90 : -100}`,
  rules,
});

/** Each namespace translates a datagram to the next one: from the host to transit, to the network, and to the guest. */
const renderChains = (namespace: Namespace, all: readonly LocalForward[], forwardAddress: string): Chain[] => {
  const forwards = namespace.startsWith('network-') ? all.filter(({ vni }) => namespace === `network-${vni}`) : all;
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

/** Returns the function that applies the UDP forwards of a state. Its calls must not overlap. */
export const createUdpForwards = (host: Host) => {
  /** The rulesets by the PID of their namespace. */
  let rulesets = new Map<number, Ruleset>();
  /** Sockets that receive nothing, by "ADDRESS:PORT". They keep other programs from using a forwarded port. */
  const reservations = new Map<string, Socket>();
  let applied: readonly LocalForward[] = [];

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

  return async (state: DesiredState, isRepair: boolean): Promise<Failure[]> => {
    const requested = listForwards(state, 'udp');
    const failures = await reservePorts(requested, state.forwardAddress);
    const forwards = requested.filter(({ hostPort }) => !failures.some((failure) => failure.hostPort === hostPort));
    const changed = [...subtract(forwards, applied), ...subtract(applied, forwards)];
    // Clients on the host itself can have a loopback address.
    if (forwards.length > 0) await writeFile(`/proc/sys/net/ipv4/conf/${DEVICES.host}/route_localnet`, '1');
    const previous = rulesets;
    rulesets = new Map();
    for (const namespace of [...host.listNamespaces().filter((name) => !name.startsWith('proxy-')), 'host' as const]) {
      const pid = host.getPid(namespace);
      const ruleset =
        previous.get(pid) ?? createRuleset((command, input) => host.run(namespace, command, input), TABLE);
      rulesets.set(pid, ruleset);
      const chains = renderChains(namespace, forwards, state.forwardAddress);
      await ruleset.apply(chains.length === 0 ? [] : [{ family: 'ip', name: TABLE, chains }]);
      if (isRepair) await ruleset.repair();
      // A client that keeps sending would keep its old translation.
      for (const { hostPort } of changed)
        for (const filter of listConnectionFilters(namespace, state.forwardAddress))
          await deleteConnections(host, namespace, ['--proto', 'udp', '--dport', String(hostPort), ...filter]);
    }
    applied = forwards;
    return failures;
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
