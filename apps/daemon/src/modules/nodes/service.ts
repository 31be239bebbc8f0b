/**
 * The node service. It accepts the links from agents to this replica, keeps the node records, and tracks whether nodes
 * are alive. Other services send their own messages over these links. See DESIGN.md.
 */

import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { createLinks, type NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { MAX_REVOKED_SERIALS, nodeCalls, nodeRequests } from '@quorate/core/nodes/node-wire';
import { canonicalAddress } from '@quorate/core/text/address';
import { QUORATE_VERSION } from '@quorate/core/version';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { lazy } from '@quorate/kit/lazy';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { Wire } from '@quorate/kit/wire';
import type { ServiceContext } from '../../platform/context';
import type { CertificatesService } from '../certificates/service';
import { createNodesStore, type NodeRecord, type NodesStore } from '../resources/definitions/node';
import {
  type AdmissionContext,
  type ClientCertificate,
  checkCaller,
  createAdmission,
  identifyCaller,
  type NodeCaller,
  NodeCallerSchema,
  type VerifyToken,
} from './admission';
import { toNodeInfoWithTrust } from './info';
import { type PresenceContext, startPresence } from './presence';

type NodesContext = AdmissionContext &
  PresenceContext &
  Pick<ServiceContext, 'client' | 'replicaUrls' | 'resources'> & {
    readonly isReplacingCa: () => boolean;
    readonly revokedCertificates: {
      readonly serials: () => readonly string[];
      readonly revocations: (signal: AbortSignal) => AsyncIterable<unknown>;
    };
  };

type NodesServiceDeps = {
  readonly verifyToken: VerifyToken;
  readonly trusted: CertificatesService['ca']['trusted'];
};

const CLUSTER_INFO_TIMEOUT_MS = 10_000;

/** Creates the function that sends the cluster configuration to a node. If that fails, it closes the link. */
const createClusterInfoSender = (context: NodesContext, deps: NodesServiceDeps) => {
  const { signal } = context;
  return async (node: string, wire: Wire): Promise<void> => {
    try {
      const trustPem = (await deps.trusted(signal)).certificates.map(({ certPem }) => certPem).join('');
      const input = {
        replicaUrls: context.replicaUrls(),
        trustPem,
        caPem: context.ca().certPem,
        generationSinceMs: context.generationSinceMs,
        revokedSerials: context.revokedCertificates.serials().slice(-MAX_REVOKED_SERIALS),
      };
      await wire.request(
        { name: nodeCalls.brief.name, input },
        { signal: withTimeout(signal, CLUSTER_INFO_TIMEOUT_MS) },
      );
    } catch (error) {
      // The agent reconnects and then gets the configuration again.
      context.logger.debug({ node, err: error }, 'failed to send the cluster configuration to a node');
      wire.close();
    }
  };
};

const fingerprintCluster = (context: NodesContext): string =>
  JSON.stringify([
    context.replicaUrls(),
    context.isReplacingCa(),
    context.ca().fingerprint,
    context.revokedCertificates.serials().length,
  ]);

/** Connects a node to a replica that the node cannot reach. Throws `NOT_FOUND` unless that replica responds to this one. */
const relayLink = ({ client, observer }: NodesContext, url: string, caller: NodeCaller): Promise<Duplex> => {
  const member = observer.feed.get().members.find(({ isSelf, replicaUrl }) => !isSelf && replicaUrl === url);
  if (member === undefined || !observer.isResponding(member.id))
    throw new AppError('NOT_FOUND', { message: `no control plane host at ${url} responds to this host` });
  return client().relayLink(url, caller);
};

type RequestDeps = Pick<ReturnType<typeof createAdmission>, 'issueCertificate'> & {
  readonly links: NodeLinks;
  readonly presence: ReturnType<typeof startPresence>;
  readonly callers: ReadonlyMap<string, NodeCaller>;
};

const serveNodeRequests = (
  context: NodesContext,
  { links, presence, callers, issueCertificate }: RequestDeps,
): void => {
  const requireCaller = (node: string): NodeCaller => {
    const caller = callers.get(node);
    if (caller === undefined)
      throw new AppError('NODE_UNREACHABLE', { message: `the connection to host ${node} was closed` });
    return caller;
  };
  links.handle(nodeRequests.heartbeat, ({ facts }, requester) =>
    presence.heartbeat(requireCaller(requester.node), facts, requester.signal),
  );
  links.handle(nodeRequests.renew, async (_input, { node }) => {
    const { publicKeyPem } = requireCaller(node);
    if (publicKeyPem === null)
      throw new AppError('FORBIDDEN', {
        message: 'a replica renews its own certificates and cannot request a node certificate',
      });
    // With a certificate of the current generation but no record, the node could not connect again.
    if (!presence.getKnown()?.records.has(node))
      throw new AppError('STARTING', { message: `host ${node} is not registered yet` });
    return issueCertificate(node, publicKeyPem);
  });

  links.handle(nodeRequests.relay, async ({ url }, { node }) => relayLink(context, url, requireCaller(node)));
};

/** Exposes the cache behind `all`. It is empty before the first call of `all`, and its listeners must not throw. */
export const createNodeCache = (store: NodesStore, generation: number) => ({
  get: (name: string): NodeInfo | undefined => {
    const record = store.cache.get(name)?.value;
    return record && toNodeInfoWithTrust(record, generation);
  },
  subscribe: (listener: () => void): (() => void) => store.subscribe(listener),
});
export type NodeCache = ReturnType<typeof createNodeCache>;

/** Creates the node service. Other services use `links` and `all`, and the replica listener uses `endpoints`. */
export const startNodesService = (context: NodesContext, deps: NodesServiceDeps) => {
  const { signal } = context;
  const store = createNodesStore(context.etcd, context.resources);
  const { links, attach } = createLinks(
    context,
    (node): boolean => presence.getKnown()?.records.get(node)?.value.isAlive ?? false,
    (): Iterable<string> => presence.getKnown()?.records.keys() ?? [],
  );
  /** Each placement reads all nodes, so a cached record is converted only once. */
  const getNodeInfo = memoizeByObject((record: NodeRecord) => toNodeInfoWithTrust(record, context.generation));
  const linked = new Map<Wire, NodeCaller>();
  /** The identity of each node's latest link. All links of one node have the same key. */
  const callers = new Map<string, NodeCaller>();
  const linkAddresses = new Map<string, string | null>();
  const getRejection = (caller: NodeCaller): AppError | null => checkCaller(context, presence.getKnown(), caller);
  const closeRejectedLinks = (): void => {
    for (const [wire, caller] of linked) if (getRejection(caller) !== null) wire.close();
  };
  const presence = startPresence(context, { store, links, onChange: closeRejectedLinks });
  const { issueCertificate, join } = createAdmission(context, { store, verifyToken: deps.verifyToken });

  const sendClusterInfo = createClusterInfoSender(context, deps);
  const watchCluster = lazy(async (): Promise<void> => {
    let lastSent = fingerprintCluster(context);
    const follow = async (changes: AsyncIterable<unknown>): Promise<void> => {
      for await (const _ of changes) {
        closeRejectedLinks();
        if (lastSent === fingerprintCluster(context)) continue;
        lastSent = fingerprintCluster(context);
        for (const [wire, { name }] of linked) void sendClusterInfo(name, wire);
      }
    };
    await Promise.all([
      follow(context.observer.feed.watch(signal)),
      follow(context.revokedCertificates.revocations(signal)),
    ]);
  });

  serveNodeRequests(context, { links, presence, callers, issueCertificate });

  /** Admits an agent, and returns the function that takes over its socket. Throws if the agent is rejected. */
  const link = (caller: NodeCaller, { isRelayed = false } = {}): ((socket: Duplex) => void) => {
    const isDuplicate = (callers.get(caller.name) ?? caller).publicKeyPem !== caller.publicKeyPem;
    const rejection =
      getRejection(caller) ??
      (isDuplicate
        ? new AppError('CONFLICT', { message: `another host is already connected as ${caller.name}` })
        : null);
    if (rejection !== null) throw rejection;
    return (socket) => {
      const wire = attach(caller.name, socket, () => getRejection(caller));
      linked.set(wire, caller);
      callers.set(caller.name, caller);
      if (!isRelayed && socket instanceof Socket)
        linkAddresses.set(caller.name, canonicalAddress(socket.remoteAddress ?? ''));
      const end = (): void => {
        wire.close();
        linked.delete(wire);
        if (![...linked.values()].some(({ name }) => name === caller.name)) callers.delete(caller.name);
      };
      context.gate.during(signal, (externalPass) => raceAbort(wire.closed, externalPass)).then(end, end);
      void watchCluster();
      void sendClusterInfo(caller.name, wire);
    };
  };

  return {
    links,
    /** Returns the IP address from which a node last connected to this replica, or null. */
    getLinkAddress: (node: string): string | null => linkAddresses.get(node) ?? null,
    /** Returns all nodes, sorted by name. The result includes every acknowledged write, and costs one small read. */
    all: async (readSignal: AbortSignal): Promise<readonly NodeInfo[]> =>
      (await store.list(readSignal)).map(getNodeInfo),
    /** Returns the nodes from the watch cache, sorted by name, or null if the cache is not filled yet. */
    last: () => {
      const records = presence.getKnown()?.records;
      const all = records && [...records].sort(([a], [b]) => (a < b ? -1 : 1));
      return all?.map(([, { value }]) => getNodeInfo(value)) ?? null;
    },
    endpoints: {
      generation: async () => ({ generation: context.generation, quorateVersion: QUORATE_VERSION }),
      join,
      link: (certificate: ClientCertificate) => link(identifyCaller(context, certificate)),
      relayedLink: (header: string) => link(NodeCallerSchema.parse(JSON.parse(header)), { isRelayed: true }),
    },
    store,
  };
};
export type NodesService = ReturnType<typeof startNodesService>;
