/** Pings the replicas and the storage hosts, and supplies the facts `probedHosts` and `linkFaults`. See DESIGN.md. */
import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { BlockList, connect, isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import type { LinkNetwork, NodeFacts } from '@quorate/core/nodes/node';
import { nodeRequests, type ProbeTarget } from '@quorate/core/nodes/node-wire';
import { CEPH_PORTS } from '@quorate/core/storage/ceph';
import { withTimeout } from '@quorate/kit/abort';
import { createFeed } from '@quorate/kit/feed';
import { runLoop } from '@quorate/kit/loop';
import type { AgentContext } from '../context';
import { addSample, createLinkHistory, getLinkResult, type LinkHistory, updateFaults } from './link-history';
import { startPing } from './ping';

type ProbesContext = Pick<AgentContext, 'callReplica' | 'clock' | 'logger' | 'searchPath' | 'signal'>;
export type LinkFacts = Required<Pick<NodeFacts, 'linkFaults' | 'probedHosts'>>;
type Link = ReturnType<typeof startLink>;

const SAMPLE_INTERVAL_MS = 2_000;
/** Totals that arrive later are read with the next sample. */
const TOTALS_WAIT_MS = 100;
const TARGETS_INTERVAL_MS = 10_000;
const SMALL_PINGS = { intervalMs: 200, packetBytes: 84 };
const LARGE_PING_INTERVAL_MS = 1_000;
const NO_PACKETS = { sent: 0, received: 0, lost: 0 };

/** Starts the probes, and returns the feed of their facts. */
export const startLinkProbes = (context: ProbesContext) => {
  const { clock, logger, signal } = context;
  /** The links by IP address. Both networks share a link if Ceph uses the management address. */
  const links = new Map<string, Link>();
  let targets: readonly ProbeTarget[] = [];
  let isProbed = false;
  const linkCount = createFeed(0);
  const facts = createFeed(toFacts(targets, links));

  const updateLinks = async (runSignal: AbortSignal): Promise<void> => {
    // Without a quorum, or with replicas of version 0.5.0, the previous targets remain.
    const response = await context
      .callReplica(nodeRequests.probeTargets, {}, withTimeout(runSignal, TARGETS_INTERVAL_MS))
      .catch(() => ({ targets, isProbed }));
    targets = await Promise.all(response.targets.map((target) => resolveTarget(target, targets)));
    isProbed = response.isProbed;
    const addresses = new Set(
      targets.flatMap(({ address }) => (address === null || isLoopback(address) ? [] : address)),
    );
    for (const address of new Set([...links.keys(), ...addresses])) {
      const link = links.get(address);
      // An interface without a carrier is not listed.
      const mtu = (await findMtu(address)) ?? link?.mtu ?? null;
      runSignal.throwIfAborted();
      if (addresses.has(address) && link?.isRunning() && link.mtu === mtu) continue;
      link?.stop();
      // `ping` can exit in each outage of a flapping link, if the host loses its route with the carrier.
      const history = link?.history ?? createLinkHistory();
      if (addresses.has(address)) links.set(address, startLink(context, { address, mtu, history }));
      else links.delete(address);
    }
    linkCount.set(links.size);
  };

  const sample = async (runSignal: AbortSignal): Promise<void> => {
    for (const link of links.values()) link.requestTotals();
    await clock.sleep(TOTALS_WAIT_MS, runSignal);
    const cephAddresses = targets.flatMap(({ network, address }) => (network === 'storage' ? address : []));
    for (const [address, link] of links) link.addSample(cephAddresses.includes(address));
    const histories = [...links.values()].map(({ history }) => history);
    updateFaults(histories, isProbed);
    const next = toFacts(targets, links);
    if (!isDeepStrictEqual(next, facts.get())) facts.set(next);
  };

  const pause = { until: linkCount, unless: () => links.size > 0 };
  runLoop({ name: 'link-probes', everyMs: SAMPLE_INTERVAL_MS, pause, clock, logger, signal, run: sample });
  runLoop({ name: 'link-targets', everyMs: TARGETS_INTERVAL_MS, clock, logger, signal, run: updateLinks });
  signal.addEventListener('abort', () => {
    for (const link of links.values()) link.stop();
  });
  return facts;
};

/** Pings one address with small packets, and with packets of the size `mtu` unless that is null. */
const startLink = (
  { logger, searchPath }: ProbesContext,
  { address, mtu, history }: { address: string; mtu: number | null; history: LinkHistory },
) => {
  let isRunning = true;
  const onExit = (stderr: string | null): void => {
    if (isRunning) logger.debug({ address, stderr }, 'ping exited');
    isRunning = false;
  };
  const small = startPing(address, { searchPath, onExit, ...SMALL_PINGS });
  const large =
    mtu === null
      ? null
      : startPing(address, { searchPath, onExit, intervalMs: LARGE_PING_INTERVAL_MS, packetBytes: mtu });
  const port = createPortProbe(address);
  return {
    history,
    mtu,
    isRunning: () => isRunning,
    requestTotals: (): void => {
      small.requestTotals();
      large?.requestTotals();
    },
    addSample: (hasCeph: boolean): void => {
      const counts = small.read();
      const isFiltered = port.finish();
      if (hasCeph) port.start();
      // A `ping` that gets no CPU time sends nothing, which says nothing about the link.
      if (counts.sent > 0) addSample(history, { small: counts, large: large?.read() ?? NO_PACKETS, isFiltered });
    },
    stop: (): void => {
      isRunning = false;
      port.finish();
      small.stop();
      large?.stop();
    },
  };
};

/** Connects to the last of Ceph's ports. Usually nothing listens there, and the refusal shows that the link passes TCP. */
const createPortProbe = (host: string) => {
  let attempt: { readonly socket: ReturnType<typeof connect>; hasResponse: boolean } | null = null;
  let hasWorked = false;
  return {
    start: (): void => {
      const socket = connect({ host, port: CEPH_PORTS.last });
      const current = { socket, hasResponse: false };
      socket.on('connect', () => {
        current.hasResponse = true;
      });
      socket.on('error', (error: NodeJS.ErrnoException) => {
        current.hasResponse = error.code === 'ECONNREFUSED';
      });
      attempt = current;
    },
    /** Ends the attempt. Returns true if it got no response, although an earlier one did. */
    finish: (): boolean => {
      const isSilent = attempt?.hasResponse === false;
      hasWorked ||= attempt?.hasResponse === true;
      attempt?.socket.destroy();
      attempt = null;
      return isSilent && hasWorked;
    },
  };
};

const toFacts = (targets: readonly ProbeTarget[], links: ReadonlyMap<string, Link>): LinkFacts => {
  const results = targets.flatMap(({ host, network, address }) => {
    const link = links.get(address ?? '');
    const result = link?.isRunning() ? getLinkResult(link.history) : null;
    return result === null ? [] : { host, network, result };
  });
  const listHosts = (network: LinkNetwork) => results.filter((it) => it.network === network).map(({ host }) => host);
  return {
    probedHosts: { management: listHosts('management'), storage: listHosts('storage') },
    linkFaults: results.flatMap(({ result, ...link }) => (result === 'ok' ? [] : { ...link, fault: result })),
  };
};

/** Replaces a host name with its IP address. If that is unknown now, the previous one remains. */
const resolveTarget = async (target: ProbeTarget, previous: readonly ProbeTarget[]): Promise<ProbeTarget> => {
  const found = target.address === null ? null : await lookup(target.address).catch(() => null);
  const known = found ?? previous.find(({ host, network }) => host === target.host && network === target.network);
  return { ...target, address: known?.address ?? null };
};

const isLoopback = (address: string): boolean => address.startsWith('127.') || address === '::1';

/** Returns the MTU of the interface in an address's subnet. A routed path has none, because it may have a smaller MTU. */
const findMtu = async (address: string): Promise<number | null> => {
  const toFamily = (ip: string) => (isIPv6(ip) ? 'ipv6' : 'ipv4');
  const contains = ({ cidr }: { readonly cidr: string | null }): boolean => {
    const [base, prefixLength] = cidr?.split('/') ?? [];
    const subnet = new BlockList();
    if (base !== undefined) subnet.addSubnet(base, Number(prefixLength), toFamily(base));
    return subnet.check(address, toFamily(address));
  };
  const [name] = Object.entries(networkInterfaces()).find(([, entries]) => entries?.some(contains)) ?? [];
  return name === undefined ? null : readFile(`/sys/class/net/${name}/mtu`, 'utf8').then(Number, () => null);
};
