/**
 * Renders the HAProxy configuration of one network. It works with HAProxy 2.6 and newer.
 * See https://docs.haproxy.org/2.6/configuration.html.
 */
import { ipv4ToNumber } from '@quorate/core/networks/network';
import type { ResolvedBalancer } from '@quorate/core/networks/network-state';
import type { ProxyAddresses } from '@quorate/core/networks/overlay-addresses';
import { getLocalName } from '@quorate/core/resources/names';
import type { LocalForward } from './host-ports';
import { toAlias } from './source-addresses';

/** The paths in the configuration, relative to HAProxy's working directory. */
export const HAPROXY_FILES = { socket: 'admin.sock', health: 'health.state', chroot: 'empty' } as const;
/**
 * HAProxy inherits the host's network namespace as descriptor 9. It looks up names in /run/netns, where the service is
 * not allowed to mount anything.
 */
const HOST_NAMESPACE = '../../proc/self/fd/9';

type Backend = ResolvedBalancer['backends'][number];
type ProxyPlan = {
  /** The addresses that guests see in place of the clients' addresses. */
  readonly clientAddresses: ProxyAddresses['clients'];
  readonly forwardAddress: string;
  readonly nodeIndex: number;
  /** The number of nodes that have the network. */
  readonly nodeCount: number;
  /** The user and group ID of HAProxy, or null in a user namespace that has only one user. */
  readonly userId: number | null;
  readonly balancers: readonly ResolvedBalancer[];
  readonly forwards: readonly LocalForward[];
};

const MAX_CONNECTIONS = 16_000;
/** One client address can use half of a port's connections, and a quarter of the network's. */
const LIMIT_CLIENT = [
  'tcp-request connection track-sc0 src table clients',
  `tcp-request connection reject if { sc0_conn_cur gt ${MAX_CONNECTIONS / 4} }`,
];
/** Every node checks the backends of a published port. In a large cluster, only the owner keeps the full rate. */
const MAX_CHECKS_PER_SECOND = 20;

/** Returns the name of a load balancer in HAProxy's statistics. */
export const getBackendName = ({ id }: Pick<ResolvedBalancer, 'id'>): string => `balancer_${id}`;
/** The name includes the ports, because a state file would restore the old ports of a server that keeps its name. */
export const getServerName = ({ healthCheck }: ResolvedBalancer, { address, port }: Backend): string =>
  `${address}_${port}_${healthCheck?.port ?? port}`;
/** Returns the line that listens on a port of the host. `transparent` permits an address that is not assigned yet. */
const formatHostBind = (address: string, port: number): string =>
  `bind ${address}:${port} transparent namespace ${HOST_NAMESPACE}`;

/** Returns true if a configuration listens on a port of the host, on any address. */
export const listensOnHostPort = (config: string, port: number): boolean =>
  config.includes(`:${port} transparent namespace `);

/** Returns true if `next` publishes every port of `running` in the same way, including its allowed sources. */
export const keepsPublishedPorts = (running: string, next: string): boolean =>
  (running.match(/^frontend published_.*\n( {2}.*\n)*/gm) ?? []).every((section) => next.includes(section));

/** Returns the host addresses on which a published port listens. */
export const listPublishedAddresses = (
  { virtualIps = [] }: NonNullable<ResolvedBalancer['published']>,
  forwardAddress: string,
): string[] => (forwardAddress === '0.0.0.0' ? [forwardAddress] : [...new Set([forwardAddress, ...virtualIps])]);

const formatSection = (title: string, lines: readonly string[]): string => `${[title, ...lines].join('\n  ')}\n`;

const renderSettings = ({ userId }: ProxyPlan): string[] => [
  formatSection('global', [
    `stats socket unix@${HAPROXY_FILES.socket} mode 600 level admin expose-fd listeners`,
    `server-state-file ${HAPROXY_FILES.health}`,
    `chroot ${HAPROXY_FILES.chroot}`,
    ...(userId === null ? [] : [`uid ${userId}`, `gid ${userId}`]),
    'nbthread 2',
    `maxconn ${MAX_CONNECTIONS}`,
    'no strict-limits',
    'max-spread-checks 1s',
    // Each reload leaves a process behind until its connections have closed.
    'hard-stop-after 24h',
  ]),
  formatSection('defaults', [
    'mode tcp',
    // One port must not use up the connections of all other ports.
    `maxconn ${MAX_CONNECTIONS / 2}`,
    'timeout client 24h',
    'timeout server 24h',
    'option tcpka',
    'clitcpka-idle 5m',
    // An idle connection closes if the guest does not respond for 50 seconds. A guest that responds is never affected.
    'srvtcpka-idle 10s',
    'srvtcpka-intvl 10s',
    'srvtcpka-cnt 4',
  ]),
  formatSection('backend clients', [`stick-table type ip size ${2 * MAX_CONNECTIONS} expire 1s store conn_cur`]),
];

/**
 * Returns the rules of a backend, and the address and options of its servers, that give each client a source address.
 * The address of a server becomes the source (see source-addresses.ts), and 0.0.0.0 stands for the result of `set-dst`.
 * A PROXY header would contain that result, so the clients of a guest that receives the header share one address.
 */
const planSource = ({ clientAddresses: { first, count } }: ProxyPlan, sendsHeader: boolean) => ({
  rules: sendsHeader ? [] : [`tcp-request content set-dst src,hex,hex2i,mod(${count}),add(${ipv4ToNumber(first)})`],
  formatTarget: (alias: string, port: number): string =>
    `${sendsHeader ? first : '0.0.0.0'}:${port} source ${alias}${sendsHeader ? ' send-proxy-v2' : ''}`,
});

const renderBackend = (balancer: ResolvedBalancer, plan: ProxyPlan): string => {
  const { nodeIndex, nodeCount } = plan;
  const { proxyProtocol = false } = balancer;
  const { httpPath, intervalSeconds = 2, port: checkPort, tls, closeConnections } = balancer.healthCheck ?? {};
  const { rules, formatTarget } = planSource(plan, proxyProtocol);
  const minSeconds = balancer.ownerIndex === nodeIndex ? 0 : Math.ceil(nodeCount / MAX_CHECKS_PER_SECOND);
  const servers = balancer.backends.map((backend) => {
    const { address, port } = backend;
    const check = [
      `addr ${address} port ${checkPort ?? port}`,
      ...(tls ? ['check-ssl verify none'] : []),
      ...(proxyProtocol && (checkPort ?? port) === port ? ['check-send-proxy'] : []),
      ...(closeConnections ? ['on-marked-down shutdown-sessions'] : []),
    ];
    return `server ${getServerName(balancer, backend)} ${formatTarget(toAlias(address, balancer.address), port)} ${check.join(' ')}`;
  });
  return formatSection(`backend ${getBackendName(balancer)}`, [
    ...rules,
    'balance roundrobin',
    'retries 3',
    'option redispatch 1',
    'timeout connect 3s',
    'timeout check 5s',
    'load-server-state-from-file global',
    ...(httpPath === undefined
      ? []
      : ['option httpchk', `http-check send meth GET uri ${httpPath} hdr Host ${getLocalName(balancer.name)}`]),
    `default-server check inter ${Math.max(intervalSeconds, minSeconds)}s fastinter ${intervalSeconds}s fall 3 rise 2`,
    // Adopted VMs can have the same address.
    ...new Set(servers),
  ]);
};

const renderBalancer = (balancer: ResolvedBalancer, plan: ProxyPlan): string[] => {
  const { id, address, port, published } = balancer;
  const useBackend = `default_backend ${getBackendName(balancer)}`;
  const frontends: string[] = [];
  if (balancer.ownerIndex === plan.nodeIndex)
    frontends.push(
      formatSection(`frontend internal_${id}`, [`bind ${address}:${port} transparent`, ...LIMIT_CLIENT, useBackend]),
    );
  if (published !== null) {
    const { allowedSources } = published;
    const hosts = listPublishedAddresses(published, plan.forwardAddress);
    frontends.push(
      formatSection(`frontend published_${id}`, [
        ...hosts.map((host) => formatHostBind(host, published.port)),
        ...allowedSources.map((range) => `acl allowed src ${range}`),
        ...(allowedSources.length === 0 ? [] : ['tcp-request connection reject unless allowed']),
        ...LIMIT_CLIENT,
        useBackend,
      ]),
    );
  }
  return frontends.length === 0 ? [] : [...frontends, renderBackend(balancer, plan)];
};

const renderForward = ({ hostPort, address, guestPort, clientAddress }: LocalForward, plan: ProxyPlan): string => {
  const { rules, formatTarget } = planSource(plan, clientAddress === 'proxy-protocol');
  return formatSection(`listen forward_${hostPort}`, [
    formatHostBind(plan.forwardAddress, hostPort),
    ...LIMIT_CLIENT,
    ...rules,
    'retries 0',
    'timeout connect 30s',
    `server guest ${formatTarget(toAlias(address), guestPort)}`,
  ]);
};

/** Returns the configuration file, or null if the node has no port to listen on. */
export const renderConfig = (plan: ProxyPlan): string | null => {
  const sections = [
    ...plan.balancers.flatMap((balancer) => renderBalancer(balancer, plan)),
    ...plan.forwards.map((forward) => renderForward(forward, plan)),
  ];
  return sections.length === 0 ? null : [...renderSettings(plan), ...sections].join('\n');
};
