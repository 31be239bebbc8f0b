import { itemsIn } from '@quorate/core/config/address';
import { bindableHost, canListen } from '@quorate/host/bindable';
import type { Closer } from '@quorate/kit/closer';
import type { ClusterCa } from '@quorate/pki/api';
import { identifyByAny } from '@quorate/pki/ca-trust';
import { createAdminSocket } from '../api/admin-socket';
import type { TcpServer } from '../api/http/tcp-server';
import { createPublicServer } from '../api/http-server';
import type { LocalPort, NodesPort, RecoveryReplicaPort, ReplicaPort, RestoreReplicaPort } from '../api/ports';
import type { PeerCheck } from '../api/replica-access';
import type { CarePorts } from '../api/replica-care-routes';
import { createReplicaServer } from '../api/replica-server';
import type { AddressesRoom } from '../modules/cluster/addresses/service';
import { type PublicTls, readServerCertificate } from '../modules/cluster/certificates/public-tls';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import { parseListenAddress } from '../modules/cluster/supervisor/urls';
import type { ApiServices } from '../platform/rpc/services';
import type { ReplicaContext } from './replica-context';
import type { RunOptions } from './run-options';

/** What the listeners serve; filled in while the replica starts. */
export type Edges = {
  services: ApiServices | null;
  replica: ReplicaPort | null;
  nodes?: NodesPort;
  restore: RestoreReplicaPort | null;
  recovery: RecoveryReplicaPort | null;
  addresses: Pick<AddressesRoom, 'find'> | null;
};

/** What every listener needs. */
export type Door = {
  readonly options: RunOptions;
  readonly edges: Edges;
  readonly closer: Closer;
  /** Aborts when the run is to end: from then on the listeners take nothing new. */
  readonly signal: AbortSignal;
};

/** Opens the admin socket: first of all, so that commands on this host can watch a start that takes long or fails. */
export const openAdminSocket = async (
  { options, edges, closer }: Omit<Door, 'signal'>,
  local: LocalPort,
): Promise<void> => {
  const socket = await createAdminSocket({
    services: () => edges.services,
    local,
    logger: options.logger.child({ component: 'admin-socket' }),
  });
  closer.push('admin socket', () => socket.close());
  await socket.listen(options.paths.adminSocket);
};

type Listening = Pick<CarePorts, 'describeGeneration' | 'known'> & {
  readonly publicTls: PublicTls;
  readonly prepared: PreparedMember;
  readonly context: ReplicaContext;
};

/** Opens what others reach over the network: the public listener and the replica listener. */
export const openListeners = async (
  door: Door,
  { publicTls, prepared, context, ...care }: Listening,
): Promise<readonly TcpServer[]> => {
  const publicServer = await openPublicListener(door, { tls: publicTls, publicUrls: context.publicUrls });
  publicTls.follow(context.signal, () => publicServer.reloadTls());
  const replicaServer = await openReplicaListener(door, {
    ...care,
    pkiDir: prepared.pkiDir,
    ca: context.ca,
    trustPem: prepared.trust.pem,
    generation: prepared.identity.generation,
    endedAt: context.ended.endedAt,
    revocations: context.ended.revocations,
  });
  return [publicServer, replicaServer];
};

/** Whether both would get their ports. */
export const arePortsFree = async ({ listeners }: RunOptions['config']): Promise<boolean> => {
  const free = [listeners.public, listeners.replica].map(async ({ address }) => {
    const { host, port } = parseListenAddress(address);
    return canListen({ host: await bindableHost(host), port });
  });
  return (await Promise.all(free)).every(Boolean);
};

/** Opens the public listener. With TLS it needs the server certificate, so it opens after the member is prepared. */
const openPublicListener = async (
  { options, edges, closer, signal }: Door,
  given: { readonly tls: Pick<PublicTls, 'certificate'>; readonly publicUrls: () => readonly string[] },
): Promise<TcpServer> => {
  const { public: listener } = options.config.listeners;
  const server = await createPublicServer({
    services: () => edges.services,
    logger: options.logger.child({ component: 'public-listener' }),
    stopping: signal,
    certificate: given.tls.certificate,
    dashboardDir: options.dashboardDir,
    behindProxy: listener.behind_proxy,
    proxies: itemsIn(listener.proxies),
    publicUrls: given.publicUrls,
  });
  closer.push('public listener', () => server.close());
  await server.listen(parseListenAddress(listener.address));
  return server;
};

/** Opens the replica listener: TLS 1.3 with the cluster's certificates. */
const openReplicaListener = async (
  { options, edges, closer, signal }: Door,
  identity: Pick<CarePorts, 'describeGeneration' | 'known'> & {
    pkiDir: string;
    ca: () => ClusterCa;
    trustPem: string;
    generation: number;
    endedAt: PeerCheck['endedAt'];
    revocations: (signal: AbortSignal) => AsyncIterable<unknown>;
  },
): Promise<TcpServer> => {
  const server = await createReplicaServer({
    replica: () => edges.replica,
    nodes: () => edges.nodes ?? null,
    restore: () => edges.restore,
    recovery: () => edges.recovery,
    logger: options.logger.child({ component: 'replica-listener' }),
    stopping: signal,
    certificate: () => readServerCertificate(identity.pkiDir),
    identify: (chain) => identifyByAny(chain, identity.trustPem),
    endedAt: identity.endedAt,
    revocations: identity.revocations(signal),
    caCertPem: () => identity.trustPem,
    install: { programDir: options.programDir, caPem: () => identity.ca().certPem },
    clusterId: identity.ca().clusterId,
    generation: identity.generation,
    describeGeneration: identity.describeGeneration,
    known: identity.known,
  });
  closer.push('replica listener', () => server.close());
  await server.listen(parseListenAddress(options.config.listeners.replica.address));
  return server;
};
