/** Keeps the load balancers and port forwards of a node equal to the desired state. See DESIGN.md. */
import { readFile } from 'node:fs/promises';
import { type BalancerReport, isPortInRanges } from '@quorate/core/compute/load-balancer';
import type { Overlay } from '@quorate/core/compute/network-state';
import { getProxyAddress } from '@quorate/core/compute/overlay-addresses';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Host } from '../host';
import { DEVICES } from '../layout';
import type { DesiredState, Failure } from '../protocol';
import { getBackendName, getServerName, listensOnHostPort, listPublishedAddresses, renderConfig } from './config';
import { openHaproxy } from './haproxy';
import { listForwards, probeTcpPort } from './host-ports';
import { createUdpForwards } from './udp-forwards';

type NetworkInput = { readonly state: DesiredState; readonly overlay: Overlay; readonly nodeIndex: number };

/** The user "nobody" and its group. */
const UNPRIVILEGED_ID = 65_534;
/** Marks the addresses of load balancers, so that they can be found again. */
const ADDRESS_LABEL = `${DEVICES.proxy}:lb`;
const MAX_ERROR_LENGTH = 500;

/** Creates the proxy of a node. Calls of `apply` must not overlap. */
export const createProxy = (host: Host) => {
  const applyUdpForwards = createUdpForwards(host);
  /** The result of the last `apply`. `addresses` describes what was assigned, or is null after a failure. */
  let networks: (NetworkInput & { readonly failures: readonly Failure[]; readonly addresses: string | null })[] = [];
  /** The first state was restored from disk. After a reboot, its addresses may belong to another node. */
  let firstRevision: string | undefined;

  const applyNetwork = async (input: NetworkInput, isRepair: boolean) => {
    const { overlay, nodeIndex } = input;
    const owned = overlay.balancers.filter(({ ownerIndex }) => ownerIndex === nodeIndex).map(({ address }) => address);
    const addresses = [host.getPid(`proxy-${overlay.vni}`), ...owned].join();
    const failures = await configureHaproxy(host, input).catch(toFailures);
    try {
      if (isRepair || !networks.some((network) => network.addresses === addresses))
        await assignAddresses(host, overlay.vni, {
          addresses: owned,
          announces: input.state.cluster?.revision !== firstRevision,
        });
      return { ...input, failures, addresses };
    } catch (error) {
      return { ...input, failures: [...failures, ...toFailures(error)], addresses: null };
    }
  };

  return {
    /** Configures the networks whose namespaces exist. A port that cannot be opened does not affect other ports. */
    apply: async (state: DesiredState, { isRepair }: { readonly isRepair: boolean }): Promise<Failure[]> => {
      const { overlays = [], nodeIndex = 0 } = state.cluster ?? {};
      firstRevision ??= state.cluster?.revision ?? '';
      const next: typeof networks = [];
      for (const overlay of overlays)
        if (host.listNamespaces().includes(`proxy-${overlay.vni}`))
          next.push(await applyNetwork({ state, overlay, nodeIndex }, isRepair));
      networks = next;
      return [
        ...next.flatMap(({ failures }) => failures),
        ...(await applyUdpForwards(state, isRepair).catch((error) => toFailures(error, listForwards(state, 'udp')))),
      ];
    },
    /** Returns the errors of the load balancers on this node, and the backend health of those that the node owns. */
    report: async (): Promise<BalancerReport[]> =>
      (await Promise.all(networks.map((network) => reportNetwork(host, network, network.failures)))).flat(),
  };
};

/** Returns a general failure, and one for each affected forward, so that the request that added the forward fails. */
const toFailures = (error: unknown, forwards: readonly { readonly hostPort: number }[] = []): Failure[] => {
  const failure = { message: toAppError(error).message, taps: [] };
  return [failure, ...forwards.map(({ hostPort }) => ({ ...failure, hostPort }))];
};

/** HAProxy does not start if it cannot open one of its ports, so such ports are left out and returned as failures. */
const configureHaproxy = async (host: Host, { state, overlay, nodeIndex }: NetworkInput): Promise<Failure[]> => {
  const { forwardAddress, publishablePorts = '1-65535' } = state;
  const haproxy = openHaproxy(host, overlay.vni);
  const running = (await haproxy.readConfig()) ?? '';
  const failures: Failure[] = [];
  const claimed = new Set<number>();
  const findProblem = async (port: number, addresses: readonly string[]): Promise<string | null> => {
    if (claimed.has(port)) return `port ${port} is used by two port forwards or load balancers`;
    const isPublished = overlay.balancers.some(({ published }) => published?.port === port);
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
  for (const forward of listForwards(state, 'tcp'))
    if (forward.vni === overlay.vni && (await claim(forward.hostPort, [forwardAddress]))) forwards.push(forward);
  const balancers = [];
  for (const { published, ...balancer } of overlay.balancers) {
    const canPublish =
      published !== null && (await claim(published.port, listPublishedAddresses(published, forwardAddress)));
    balancers.push({ ...balancer, published: canPublish ? published : null });
  }
  const hasOneUser = /^\s*\d+\s+\d+\s+1\s*$/.test(await readFile('/proc/self/uid_map', 'utf8'));
  const config = renderConfig({
    sourceAddress: getProxyAddress(overlay.vni, nodeIndex),
    nodeCount: overlay.nodeIndexes.length,
    userId: hasOneUser ? null : UNPRIVILEGED_ID,
    forwardAddress,
    nodeIndex,
    balancers,
    forwards,
  });
  const added = forwards.filter(({ hostPort }) => !listensOnHostPort(running, hostPort));
  await haproxy.configure(config).catch((error) => failures.push(...toFailures(error, added)));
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

const reportNetwork = async (host: Host, { overlay, nodeIndex }: NetworkInput, failures: readonly Failure[]) => {
  const served = overlay.balancers.filter(
    ({ ownerIndex, published }) => ownerIndex === nodeIndex || published !== null,
  );
  if (served.length === 0) return [];
  const servers = await openHaproxy(host, overlay.vni).readHealth();
  return served.map((balancer): BalancerReport => {
    const failure = failures.find(({ hostPort }) => hostPort === undefined || hostPort === balancer.published?.port);
    const backends = (balancer.ownerIndex === nodeIndex ? balancer.backends : []).flatMap((backend) => {
      const health = servers.get(`${getBackendName(balancer)}/${getServerName(backend)}`);
      return health === undefined ? [] : [{ address: backend.address, port: backend.port, ...health }];
    });
    return { id: balancer.id, error: failure?.message.slice(0, MAX_ERROR_LENGTH) ?? null, backends };
  });
};
