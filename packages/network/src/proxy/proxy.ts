/** Keeps the load balancers and TCP port forwards of one network equal to its state. See DESIGN.md. */
import { readFile } from 'node:fs/promises';
import { toAppError } from '@quorate/core/errors/app-error';
import { type BalancerReport, isPortInRanges } from '@quorate/core/networks/load-balancer';
import type { ResolvedBalancer } from '@quorate/core/networks/network-state';
import { getProxyAddresses } from '@quorate/core/networks/overlay-addresses';
import { deleteConnections } from '../firewall/filters';
import type { Host } from '../host';
import { DEVICES } from '../layout';
import type { Failure, NodeSettings } from '../protocol';
import {
  getBackendName,
  getServerName,
  keepsPublishedPorts,
  listensOnHostPort,
  listPublishedAddresses,
  renderConfig,
} from './config';
import { openHaproxy } from './haproxy';
import { type LocalForward, probeTcpPort } from './host-ports';
import { toAlias } from './source-addresses';

type ProxyInput = Pick<NodeSettings, 'forwardAddress' | 'publishablePorts'> & {
  readonly nodeIndex: number;
  /** The number of nodes that have the network. */
  readonly nodeCount: number;
  readonly balancers: readonly ResolvedBalancer[];
  readonly forwards: readonly LocalForward[];
};
type NetworkInput = ProxyInput & { readonly vni: number };

/** The user "nobody" and its group. */
const UNPRIVILEGED_ID = 65_534;
/** Marks the addresses of load balancers, so that they can be found again. */
const ADDRESS_LABEL = `${DEVICES.proxy}:lb`;
const MAX_ERROR_LENGTH = 500;

/** Creates the proxy of a network. Calls of `apply` must not overlap. */
export const createProxy = (host: Host, vni: number) => {
  let last: { readonly input: NetworkInput; readonly failures: readonly Failure[] } | null = null;
  /** The addresses that were assigned, or null if they are unknown. */
  let assigned: string | null = null;
  /** The aliases of the failed backends whose connections have been closed. */
  let closed: readonly string[] = [];
  return {
    /**
     * A port that cannot be opened does not affect other ports.
     *
     * @param options.announces - False for a state from disk, whose addresses may belong to another node after a
     * reboot.
     */
    apply: async (proxyInput: ProxyInput, options: { readonly isRepair: boolean; readonly announces: boolean }) => {
      const input = { ...proxyInput, vni };
      const failures = await configureHaproxy(host, input).catch((error): Failure[] => [
        { message: toAppError(error).message, taps: [], affectsRules: true },
      ]);
      const owned = input.balancers.filter(({ ownerIndex }) => ownerIndex === input.nodeIndex);
      const addresses = owned.map(({ address }) => address);
      try {
        if (options.isRepair || assigned !== addresses.join())
          await assignAddresses(host, vni, { addresses, announces: options.announces });
        assigned = addresses.join();
      } catch (error) {
        assigned = null;
        failures.push(...toFailures(error));
      }
      last = { input, failures };
      return failures;
    },
    /** Applies `closeConnections` to the processes from before a reload, which no longer check their backends. */
    closeFailedConnections: async (): Promise<void> => {
      const failed = await listFailedAliases(host, vni, last?.input.balancers ?? []);
      const added = failed.filter((alias) => !closed.includes(alias));
      closed = failed;
      for (const alias of added) await deleteConnections(host, `proxy-${vni}`, ['--orig-src', alias]);
    },
    /** Returns the errors of the load balancers, and the backend health of those that the node owns. */
    report: async (): Promise<BalancerReport[]> =>
      last === null ? [] : reportNetwork(host, last.input, last.failures),
  };
};

const listFailedAliases = async (host: Host, vni: number, balancers: readonly ResolvedBalancer[]) => {
  const closing = balancers.filter(({ healthCheck }) => healthCheck?.closeConnections);
  const haproxy = openHaproxy(host, vni);
  if (closing.length === 0 || !haproxy.hasOldProcesses()) return [];
  const servers = await haproxy.readHealth();
  return closing.flatMap((balancer) =>
    balancer.backends
      .filter(
        (backend) => servers.get(`${getBackendName(balancer)}/${getServerName(balancer, backend)}`)?.health === 'down',
      )
      .map(({ address }) => toAlias(address, balancer.address)),
  );
};

/** Returns a general failure, and one for each affected forward, so that the request that added the forward fails. */
const toFailures = (error: unknown, forwards: readonly { readonly hostPort: number }[] = []): Failure[] => {
  const failure = { message: toAppError(error).message, taps: [] };
  return [failure, ...forwards.map(({ hostPort }) => ({ ...failure, hostPort }))];
};

/** HAProxy does not start if it cannot open one of its ports, so such ports are left out and returned as failures. */
const configureHaproxy = async (host: Host, input: NetworkInput): Promise<Failure[]> => {
  const { vni, nodeIndex, nodeCount, forwardAddress, publishablePorts = '1-65535' } = input;
  const haproxy = openHaproxy(host, vni);
  const running = (await haproxy.readConfig()) ?? '';
  const failures: Failure[] = [];
  const claimed = new Set<number>();
  const findProblem = async (port: number, addresses: readonly string[]): Promise<string | null> => {
    if (claimed.has(port)) return `port ${port} is used by two port forwards or load balancers`;
    const isPublished = input.balancers.some(({ published }) => published?.port === port);
    if (isPublished && !isPortInRanges(port, publishablePorts))
      return `node.forward_ports does not include port ${port}`;
    if (listensOnHostPort(running, port)) return null;
    const problems = await Promise.all(addresses.map((address) => probeTcpPort(address, port)));
    return problems.find((problem) => problem !== null) ?? null;
  };
  const claim = async (hostPort: number, addresses: readonly string[]): Promise<boolean> => {
    const message = await findProblem(hostPort, addresses);
    if (message === null) claimed.add(hostPort);
    else failures.push({ message, taps: [], hostPort });
    return message === null;
  };
  const forwards = [];
  for (const forward of input.forwards) if (await claim(forward.hostPort, [forwardAddress])) forwards.push(forward);
  const balancers = [];
  for (const { published, ...balancer } of input.balancers) {
    const canPublish =
      published !== null && (await claim(published.port, listPublishedAddresses(published, forwardAddress)));
    balancers.push({ ...balancer, published: canPublish ? published : null });
  }
  const hasOneUser = /^\s*\d+\s+\d+\s+1\s*$/.test(await readFile('/proc/self/uid_map', 'utf8'));
  const config = renderConfig({
    clientAddresses: getProxyAddresses(vni, nodeIndex).clients,
    nodeCount,
    userId: hasOneUser ? null : UNPRIVILEGED_ID,
    forwardAddress,
    nodeIndex,
    balancers,
    forwards,
  });
  const added = forwards.filter(({ hostPort }) => !listensOnHostPort(running, hostPort));
  try {
    await haproxy.configure(config);
  } catch (error) {
    const affectsRules = input.balancers.length > 0;
    failures.push(...toFailures(error, added).map((failure) => ({ ...failure, affectsRules })));
    // The old process would keep admitting clients that are no longer allowed.
    if (!keepsPublishedPorts(running, config ?? '')) await haproxy.configure(null);
  }
  return failures;
};

/** Sets the load balancer addresses of a proxy namespace. `announces` sends gratuitous ARP for the new ones. */
const assignAddresses = async (
  host: Host,
  vni: number,
  { addresses, announces }: { readonly addresses: readonly string[]; readonly announces: boolean },
): Promise<void> => {
  const device = `dev ${DEVICES.proxy}`;
  const listing = await host.run(`proxy-${vni}`, ['ip', '-4', 'address', 'show', 'label', ADDRESS_LABEL]);
  const current: readonly string[] = listing.match(/(?<=inet )[\d.]+/g) ?? [];
  const commands = [
    ...current
      .filter((address) => !addresses.includes(address))
      .map((address) => `address delete ${address}/32 ${device}`),
    ...addresses
      .filter((address) => !current.includes(address))
      .flatMap((address) => [
        `address replace ${address}/32 ${device} label ${ADDRESS_LABEL}`,
        // Resolving its own address makes the kernel send three gratuitous ARP requests, one per second.
        ...(announces ? [`neighbour flush to ${address} ${device}`, `neighbour replace ${address} ${device} use`] : []),
      ]),
  ];
  if (commands.length > 0) await host.run(`proxy-${vni}`, ['ip', '-batch', '-'], `${commands.join('\n')}\n`);
};

const reportNetwork = async (host: Host, { vni, balancers, nodeIndex }: NetworkInput, failures: readonly Failure[]) => {
  const served = balancers.filter(({ ownerIndex, published }) => ownerIndex === nodeIndex || published !== null);
  if (served.length === 0) return [];
  const servers = await openHaproxy(host, vni).readHealth();
  return served.map((balancer): BalancerReport => {
    const failure = failures.find(({ hostPort }) => hostPort === undefined || hostPort === balancer.published?.port);
    const backends = (balancer.ownerIndex === nodeIndex ? balancer.backends : []).flatMap((backend) => {
      const health = servers.get(`${getBackendName(balancer)}/${getServerName(balancer, backend)}`);
      return health === undefined ? [] : [{ address: backend.address, port: backend.port, ...health }];
    });
    return { id: balancer.id, error: failure?.message.slice(0, MAX_ERROR_LENGTH) ?? null, backends };
  });
};
