// Opens the three listeners of a replica: the admin socket, the public listener and the replica listener.
// `runReplica` opens them before etcd is ready, so that a replica can report why it is not serving.

import { splitList } from '@quorate/core/text/address';
import { bindableHost, canListen } from '@quorate/host/bindable';
import type { Closer } from '@quorate/kit/closer';
import { identifyPeerWithTrustBundle } from '@quorate/pki/ca-trust';
import type { ClusterCa } from '@quorate/pki/types';
import { createAdminSocket } from '../api/admin-socket';
import type { TcpServer } from '../api/http/tcp-server';
import { createPublicServer, type PublicServerDeps } from '../api/http-server';
import type { LocalPort, NodesPort, RecoveryReplicaPort, ReplicaPort, RestoreReplicaPort } from '../api/ports';
import type { PeerCheck } from '../api/replica-access';
import type { LifecyclePorts } from '../api/replica-lifecycle-routes';
import { createReplicaServer } from '../api/replica-server';
import { type PublicTls, readServerCertificate } from '../modules/certificates/public-tls';
import type { AddressesService } from '../modules/cluster/addresses/service';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import { parseListenAddress } from '../modules/cluster/supervisor/urls';
import { isUnfinalized } from '../modules/cluster-restore/restore/journal-status';
import type { ApiServices } from '../platform/rpc/services';
import type { ReplicaContext } from './replica-context';
import type { RunOptions } from './run-options';

/** The handlers behind the listeners. Each field is set during startup, when its handler becomes available. */
export type ListenerHandlers = {
  services: ApiServices | null;
  replica: ReplicaPort | null;
  nodes?: NodesPort;
  restore: RestoreReplicaPort | null;
  recovery: RecoveryReplicaPort | null;
  addresses: Pick<AddressesService, 'find'> | null;
};

/** The dependencies that all listeners share. */
export type ListenerDeps = {
  readonly options: RunOptions;
  readonly handlers: ListenerHandlers;
  readonly closer: Closer;
  /** Aborts when the run is stopping. The listeners accept no new requests after that. */
  readonly signal: AbortSignal;
};

/**
 * Opens the admin socket. It opens before the other listeners, so that local commands can observe a slow or failing
 * start.
 */
export const openAdminSocket = async (
  { options, handlers, closer }: Omit<ListenerDeps, 'signal'>,
  local: LocalPort,
): Promise<void> => {
  const socket = await createAdminSocket({
    services: () => handlers.services,
    local,
    logger: options.logger.child({ component: 'admin-socket' }),
  });
  closer.push('admin socket', () => socket.close());
  await socket.listen(options.paths.adminSocket);
};

type RecoveryHandlers = Pick<LifecyclePorts, 'describeGeneration' | 'describeMember' | 'reportNewerGeneration'>;
type NetworkListenerOptions = RecoveryHandlers & {
  readonly publicTls: PublicTls;
  readonly prepared: PreparedMember;
  readonly context: ReplicaContext;
};

/** Opens the network listeners: the public listener and the replica listener. */
export const openListeners = async (
  deps: ListenerDeps,
  { publicTls, prepared, context, ...recoveryHandlers }: NetworkListenerOptions,
): Promise<readonly TcpServer[]> => {
  const publicServer = await openPublicListener(deps, {
    tls: publicTls,
    selectCertificate: context.acmeCertificate.select,
    publicUrls: context.publicUrls,
  });
  publicTls.follow(context.signal, () => publicServer.reloadTls());
  const replicaServer = await openReplicaListener(deps, {
    ...recoveryHandlers,
    pkiDir: prepared.pkiDir,
    admitsNodes: () => !isUnfinalized(context.journal.current()),
    ca: context.ca,
    trustPem: prepared.trust.pem,
    generation: prepared.identity.generation,
    revokedAt: context.revokedCertificates.revokedAt,
    revocations: context.revokedCertificates.revocations,
  });
  return [publicServer, replicaServer];
};

/** Returns true if the ports of both network listeners are available. */
export const arePortsFree = async ({ listeners }: RunOptions['config']): Promise<boolean> => {
  const checks = [listeners.public, listeners.replica].map(async ({ address }) => {
    const { host, port } = parseListenAddress(address);
    return canListen({ host: await bindableHost(host), port });
  });
  return (await Promise.all(checks)).every(Boolean);
};

/** Opens the public listener. With TLS it needs the server certificate, so it opens after the member is prepared. */
const openPublicListener = async (
  { options, handlers, closer, signal }: ListenerDeps,
  publicOptions: { readonly tls: Pick<PublicTls, 'certificate'> } & Required<
    Pick<PublicServerDeps, 'publicUrls' | 'selectCertificate'>
  >,
): Promise<TcpServer> => {
  const { public: listener } = options.config.listeners;
  const server = await createPublicServer({
    services: () => handlers.services,
    logger: options.logger.child({ component: 'public-listener' }),
    stopping: signal,
    certificate: publicOptions.tls.certificate,
    selectCertificate: publicOptions.selectCertificate,
    dashboardDir: options.dashboardDir,
    downloadsDir: options.downloadsDir,
    behindProxy: listener.behind_proxy,
    proxies: splitList(listener.proxies),
    publicUrls: publicOptions.publicUrls,
  });
  closer.push('public listener', () => server.close());
  await server.listen(parseListenAddress(listener.address));
  return server;
};

/** Opens the replica listener: TLS 1.3 with the cluster's certificates. */
const openReplicaListener = async (
  { options, handlers, closer, signal }: ListenerDeps,
  replicaOptions: RecoveryHandlers & {
    pkiDir: string;
    /** Nodes must not receive the filters of restored data before its review exists. */
    admitsNodes: () => boolean;
    ca: () => ClusterCa;
    trustPem: string;
    generation: number;
    revokedAt: PeerCheck['revokedAt'];
    revocations: (signal: AbortSignal) => AsyncIterable<unknown>;
  },
): Promise<TcpServer> => {
  const server = await createReplicaServer({
    replica: () => handlers.replica,
    nodes: () => (replicaOptions.admitsNodes() ? (handlers.nodes ?? null) : null),
    restore: () => handlers.restore,
    recovery: () => handlers.recovery,
    logger: options.logger.child({ component: 'replica-listener' }),
    stopping: signal,
    certificate: () => readServerCertificate(replicaOptions.pkiDir),
    identify: (chain) => identifyPeerWithTrustBundle(chain, replicaOptions.trustPem),
    revokedAt: replicaOptions.revokedAt,
    revocations: replicaOptions.revocations(signal),
    caCertPem: () => replicaOptions.trustPem,
    install: { programDir: options.programDir, caPem: () => replicaOptions.ca().certPem },
    clusterId: replicaOptions.ca().clusterId,
    generation: replicaOptions.generation,
    describeGeneration: replicaOptions.describeGeneration,
    reportNewerGeneration: replicaOptions.reportNewerGeneration,
    describeMember: replicaOptions.describeMember,
  });
  closer.push('replica listener', () => server.close());
  await server.listen(parseListenAddress(options.config.listeners.replica.address));
  return server;
};
