/**
 * The connections between etcd's members. Each member opens a stream to every other member, on which it only receives.
 * A member sends on the stream that the other member has opened, or without one on its own connection, the pipeline.
 *
 * Neither has a timeout once it is open, so after an outage they wait for TCP's next retransmission.
 */
import { readFileSync } from 'node:fs';
import { createServer, type TLSSocket } from 'node:tls';
import type { Socket } from '../../node/net';
import { connectTls } from '../../node/tls';
import type { Identity } from './data-files';
import type { Member } from './state';

export type PeerFiles = { readonly certFile: string; readonly caFile: string; readonly allowedCn: string };
export type ClusterInfo = { readonly clusterId: bigint; readonly members: readonly Member[] };

/** A member answers a `hello` with `welcome` or `removed`, and does not answer a member of another cluster. */
type Envelope<T> =
  | { readonly kind: 'hello'; readonly identity: Identity | null; readonly isStream?: boolean }
  | { readonly kind: 'heartbeat' }
  | { readonly kind: 'welcome'; readonly cluster: ClusterInfo }
  | { readonly kind: 'removed' }
  | { readonly kind: 'message'; readonly content: T };

type PeerOptions<T> = {
  readonly identity: Identity;
  readonly listenUrl: string;
  readonly files: PeerFiles;
  readonly listMembers: () => readonly Member[];
  readonly isRemoved: (id: bigint) => boolean;
  readonly onMessage: (content: T) => void;
  /** Called when another member reports that this one was removed. */
  readonly onRemoved: () => void;
};

type Link = { readonly socket: Socket; readonly url: string; activeSinceMs: number | null; answeredAtMs: number };

/** `ConnReadTimeout` and `DialTimeout` of etcd's rafthttp package. Only the listener applies the read timeout. */
const READ_TIMEOUT_MS = 5_000;
const DIAL_TIMEOUT_MS = 2_000;
const CHECK_EVERY_MS = 250;
/** The keep-alive of the connections that etcd opens. */
const KEEP_ALIVE = { delayMs: 30_000, probes: 9, everyMs: 15_000 };

export const toHostAndPort = (url: string) => ({
  host: new URL(url).hostname.replace(/^\[|]$/g, ''),
  port: Number(new URL(url).port),
});

/** etcd reads its certificate for each connection, but its CA only once. */
const dial = (url: string, certFile: string, ca: Buffer): Socket =>
  connectTls({ ...toHostAndPort(url), cert: readFileSync(certFile), ca }).on('error', () => undefined);

/** Asks a member for its cluster, as a joining member does. Returns null if the member does not answer. */
export const fetchCluster = (url: string, { certFile, caFile }: PeerFiles): Promise<ClusterInfo | null> =>
  new Promise((resolve) => {
    const socket = dial(url, certFile, readFileSync(caFile));
    socket.setTimeout(2 * READ_TIMEOUT_MS, () => socket.destroy()).once('close', () => resolve(null));
    socket.resume().sendMessage({ kind: 'hello', identity: null });
    socket.on('message', (envelope: Envelope<never>) => {
      if (envelope.kind !== 'welcome') return;
      resolve(envelope.cluster);
      socket.destroy();
    });
  });

/** Accepts the other members' connections, and adds their streams to `writers`. */
const listen = <T>(options: PeerOptions<T>, ca: Buffer, writers: Map<bigint, Socket>): void => {
  const { identity, files } = options;
  const attachWriter = (id: bigint, socket: Socket): void => {
    writers.get(id)?.destroy();
    writers.set(id, socket.setTimeout(0));
    const heartbeat = setInterval(() => socket.sendMessage({ kind: 'heartbeat' }), READ_TIMEOUT_MS / 3);
    socket.once('close', () => {
      clearInterval(heartbeat);
      if (writers.get(id) === socket) writers.delete(id);
    });
  };
  const accept = (socket: Socket & TLSSocket): void => {
    if (socket.getPeerCertificate().subject.CN !== files.allowedCn) return void socket.destroy();
    let sender: Identity | null = null;
    socket.setTimeout(READ_TIMEOUT_MS, () => socket.destroy());
    socket.resume().on('message', (envelope: Envelope<T>) => {
      if (envelope.kind === 'hello') sender = envelope.identity;
      if (sender !== null && sender.clusterId !== identity.clusterId) socket.destroy();
      else if (sender !== null && options.isRemoved(sender.memberId)) socket.sendMessage({ kind: 'removed' });
      else if (envelope.kind === 'message') options.onMessage(envelope.content);
      else if (envelope.kind === 'hello') {
        const cluster = { clusterId: identity.clusterId, members: options.listMembers() };
        socket.sendMessage({ kind: 'welcome', cluster });
        if (sender !== null && envelope.isStream) attachWriter(sender.memberId, socket);
      }
    });
  };
  const server = createServer({ requestCert: true, rejectUnauthorized: true });
  server.prependListener('connection', () => server.setSecureContext({ cert: readFileSync(files.certFile), ca }));
  server.on('secureConnection', accept).listen(toHostAndPort(options.listenUrl));
};

/** Listens for the other members, and keeps a stream from each of them. */
export const startPeers = <T>(options: PeerOptions<T>) => {
  const { identity, files } = options;
  const ca = readFileSync(files.caFile);
  const readers = new Map<bigint, Link>();
  const pipelines = new Map<bigint, Link>();
  const writers = new Map<bigint, Socket>();
  const isSilent = ({ answeredAtMs }: Link, limitMs: number): boolean => performance.now() - answeredAtMs > limitMs;
  const open = (links: Map<bigint, Link>, id: bigint, url: string): Link => {
    const socket = dial(url, files.certFile, ca);
    const link: Link = { socket, url, activeSinceMs: null, answeredAtMs: performance.now() };
    links.set(id, link);
    socket.endpoint.setKeepAlive(KEEP_ALIVE.delayMs, KEEP_ALIVE);
    socket
      .resume()
      .once('close', () => links.delete(id))
      .sendMessage({ kind: 'hello', identity, isStream: links === readers });
    socket.on('message', (envelope: Envelope<T>) => {
      if (envelope.kind === 'removed') return options.onRemoved();
      if (link.activeSinceMs === null || isSilent(link, READ_TIMEOUT_MS)) link.activeSinceMs = performance.now();
      link.answeredAtMs = performance.now();
      if (envelope.kind === 'message') options.onMessage(envelope.content);
    });
    return link;
  };
  const check = (): void => {
    const members = options.listMembers().filter(({ id }) => id !== identity.memberId);
    for (const { id, peerUrl } of members) if (!readers.has(id)) open(readers, id, peerUrl);
    for (const [id, link] of [...readers, ...pipelines]) {
      const isDialOverdue = link.activeSinceMs === null && isSilent(link, DIAL_TIMEOUT_MS);
      if (isDialOverdue || members.find((member) => member.id === id)?.peerUrl !== link.url) link.socket.destroy();
    }
    for (const [id, socket] of writers) if (options.isRemoved(id)) socket.destroy();
  };
  const findSocket = (to: bigint): Socket | undefined => {
    const known = writers.get(to) ?? pipelines.get(to)?.socket;
    const reader = readers.get(to);
    // A dial for each message to a member that is down would only cost time.
    return known ?? (reader?.activeSinceMs == null ? undefined : open(pipelines, to, reader.url).socket);
  };
  listen(options, ca, writers);
  check();
  setInterval(check, CHECK_EVERY_MS);
  return {
    /** Drops the message if there is no connection. */
    send: (to: bigint, content: T): void => findSocket(to)?.sendMessage({ kind: 'message', content }),
    /**
     * Returns for how long a member has been connected, or null if it is not. Unlike etcd, the model counts a member as
     * disconnected while its stream is silent.
     */
    getConnectedMs: (id: bigint): number | null => {
      if (id === identity.memberId) return Number.POSITIVE_INFINITY;
      const link = readers.get(id);
      if (link?.activeSinceMs == null || isSilent(link, READ_TIMEOUT_MS)) return null;
      return performance.now() - link.activeSinceMs;
    },
  };
};
