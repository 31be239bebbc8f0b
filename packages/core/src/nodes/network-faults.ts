/** Decides from the nodes' pings which link between two hosts, or which host's own link, is faulty. */
import type { LinkPair } from '../cluster/partitions';
import type { QuorumMember } from '../cluster/quorum';
import { LINK_NETWORKS, type LinkFaultKind, type LinkNetwork, type NodeInfo } from './node';
import { isTrustedNode, type NodeTrust } from './node-trust';

export type NetworkFault = {
  /** Both networks if both are affected, as they are if Ceph uses the management addresses. */
  readonly networks: readonly LinkNetwork[];
  readonly fault: LinkFaultKind;
  /** The two ends of a link, sorted by name, or one host whose own link is at fault. */
  readonly hosts: readonly [string, string] | readonly [string];
};

export type ProbingNode = NodeTrust & Pick<NodeInfo, 'name' | 'isAlive' | 'linkFaults' | 'probedHosts'>;

type PingResult = LinkFaultKind | 'ok';
/** The ends of a `disputed` link disagree, usually because one report is still on its way. */
type LinkState = PingResult | 'disputed' | 'unknown';
type LinkMap = ReturnType<typeof buildLinkMap>;

const MILDEST_FIRST = ['large-frames', 'loss', 'down'] as const satisfies LinkFaultKind[];

/**
 * Returns the current faults, sorted by their hosts. A host that is silent on all networks is down, and has no network
 * fault. If a switch loses packets or drops large frames, the own link of every host is returned.
 *
 * @param nodes - All nodes, with their trust.
 */
export const findNetworkFaults = (nodes: readonly ProbingNode[]): NetworkFault[] => {
  const aliveNodes = nodes.filter(({ isAlive }) => isAlive);
  const reports = aliveNodes.flatMap(({ name, linkFaults = [] }) => linkFaults.map((it) => ({ ...it, name })));
  if (reports.length === 0) return [];
  const maps = { management: buildLinkMap(aliveNodes, 'management'), storage: buildLinkMap(aliveNodes, 'storage') };
  const faults = new Map<string, NetworkFault>();
  for (const network of LINK_NETWORKS) {
    const add = (hosts: NetworkFault['hosts'], fault: LinkFaultKind | null): void => {
      if (fault === null) return;
      const key = `${hosts.join(' ')} ${fault}`;
      faults.set(key, { networks: [...new Set(faults.get(key)?.networks).add(network)], fault, hosts });
    };
    const links = reports.filter((report) => report.network === network);
    for (const host of new Set(links.flatMap(({ name, host }) => [name, host]))) {
      const fault = findOwnFault(maps[network], host);
      if (fault !== 'down' || isRunningWithout(network, host, maps)) add([host], fault);
    }
    // If both ends were cut off from everything, so was the quorum, and the third host's report can be older than that.
    for (const { name, host } of links.filter((it) => [it.name, it.host].some(maps.management.hasSoundLink)))
      add(name < host ? [name, host] : [host, name], findLinkFault(maps[network], name, host));
  }
  return [...faults].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, fault]) => fault);
};

/** Returns true if a host is certainly on, because all trusted nodes that ping it on one network get replies. */
export const respondsToPings = (host: string, nodes: readonly ProbingNode[]): boolean => {
  const witnesses = nodes.filter((node) => node.isAlive && isTrustedNode(node));
  return LINK_NETWORKS.some((network) => {
    const results = witnesses.flatMap((node) => listPingResults(node, network).get(host) ?? []);
    return results.length > 0 && !results.includes('down');
  });
};

/** Returns the links between members that the nodes' pings show as unusable. etcd can take minutes to notice that. */
export const findFaultyLinks = (
  members: readonly Pick<QuorumMember, 'id' | 'name'>[],
  faults: readonly NetworkFault[],
): LinkPair[] =>
  faults.flatMap(({ fault, hosts, networks }): LinkPair[] => {
    const [a, b] = members.filter(({ name }) => hosts.includes(name));
    return a && b && fault !== 'loss' && networks.includes('management') ? [[a.id, b.id]] : [];
  });

/** Combines the reports about one network. Only trusted nodes and the `suspects` of a fault are believed. */
const buildLinkMap = (aliveNodes: readonly ProbingNode[], network: LinkNetwork) => {
  const results = new Map(aliveNodes.map((node) => [node.name, listPingResults(node, network)]));
  const trusted = new Set(aliveNodes.filter(isTrustedNode).map(({ name }) => name));
  const listTargets = (host: string) => [...(results.get(host)?.keys() ?? [])];
  const hosts = [...new Set([...trusted].flatMap((name) => [name, ...listTargets(name)]))];
  const ignoresPings = (host: string): boolean => {
    const seen = [...trusted].flatMap((name) => results.get(name)?.get(host) ?? []);
    return seen.length > 0 && !seen.includes('ok') && [...(results.get(host)?.values() ?? [])].includes('ok');
  };
  const ignoring = new Set(hosts.filter(ignoresPings));
  // If a host fails soon after another outage, the link that both have interrupted looks as if it flaps.
  const isLost = (host: string): boolean =>
    !results.has(host) && [...trusted].some((name) => results.get(name)?.get(host) === 'down');
  for (const host of hosts.filter(isLost))
    for (const seen of results.values()) if (seen.get(host) === 'loss') seen.set(host, 'down');

  const getState = (a: string, b: string, suspects: readonly string[] = []): LinkState => {
    const getResult = (from: string, to: string) =>
      (trusted.has(from) || suspects.includes(from)) && !ignoring.has(to) ? (results.get(from)?.get(to) ?? []) : [];
    const ends = [getResult(a, b), getResult(b, a)].flat();
    if (ends.includes('ok')) return ends.every((result) => result === 'ok') ? 'ok' : 'disputed';
    return findMildest(ends) ?? 'unknown';
  };
  const isReached = (host: string, suspects: readonly string[] = []): boolean =>
    hosts.some((other) => !['down', 'unknown'].includes(getState(host, other, suspects)));
  const isAlive = (host: string): boolean => results.has(host);
  const hasSoundLink = (host: string): boolean => {
    const seen = [...(results.get(host)?.values() ?? [])];
    return seen.length === 0 || seen.includes('ok');
  };
  return { getState, isAlive, hasSoundLink, isReached, reachedHosts: hosts.filter((host) => isReached(host)) };
};

const listPingResults = ({ name, probedHosts, linkFaults = [] }: ProbingNode, network: LinkNetwork) => {
  const getResult = (host: string): PingResult =>
    linkFaults.find((it) => it.host === host && it.network === network)?.fault ?? 'ok';
  return new Map(probedHosts?.[network].filter((host) => host !== name).map((host) => [host, getResult(host)]));
};

const findMildest = (states: readonly LinkState[]): LinkFaultKind | null =>
  MILDEST_FIRST.find((fault) => states.includes(fault)) ?? null;

/** Returns the fault that all links of a host have. A single link does not show which of its ends is at fault. */
const findOwnFault = (map: LinkMap, host: string): LinkFaultKind | null => {
  const states = map.reachedHosts.map((peer) => map.getState(host, peer, [host])).filter((it) => it !== 'unknown');
  return states.length < 2 || states.includes('ok') || states.includes('disputed') ? null : findMildest(states);
};

/** Returns the fault of a link, if a third host has undisputed links to both ends. */
const findLinkFault = (map: LinkMap, a: string, b: string): LinkFaultKind | null => {
  const reachesBoth = (third: string) => [a, b].every((end) => map.getState(end, third, [a, b]) === 'ok');
  const isConfirmed = map.isAlive(a) && map.isAlive(b) && map.reachedHosts.some(reachesBoth);
  return isConfirmed ? findMildest([map.getState(a, b, [a, b])]) : null;
};

/** Returns true if a host that is silent on `network` is neither off nor merely blocking all pings. */
const isRunningWithout = (network: LinkNetwork, host: string, maps: Record<LinkNetwork, LinkMap>): boolean => {
  const { management, storage } = maps;
  if (network === 'management') return storage.isReached(host, [host]);
  return management.isAlive(host) && (management.isReached(host, [host]) || management.reachedHosts.length === 0);
};
