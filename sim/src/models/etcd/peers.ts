/** The connections between etcd's members. Each member sends on a TLS connection that it has opened itself. */
import { readFileSync } from 'node:fs';
import { createServer, type TLSSocket } from 'node:tls';
import type { Socket } from '../../node/net';
import { connectTls } from '../../node/tls';
import type { Identity } from './data-files';
import type { Member } from './state';

export type PeerFiles = { readonly certFile: string; readonly caFile: string; readonly allowedCn: string };
export type ClusterInfo = { readonly clusterId: bigint; readonly members: readonly Member[] };

/** A member answers a `hello` or `ping` with `welcome` or `removed`, and does not answer a member of another cluster. */
type Envelope<T> =
  | { readonly kind: 'hello'; readonly identity: Identity | null }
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

/** `ConnReadTimeout` and `DialTimeout` of etcd's rafthttp package. */
const READ_TIMEOUT_MS = 5_000;
const DIAL_TIMEOUT_MS = 2_000;
const CHECK_EVERY_MS = 250;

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

const listen = <T>(options: PeerOptions<T>, ca: Buffer): void => {
  const { identity, files } = options;
  const accept = (socket: Socket & TLSSocket): void => {
    if (socket.getPeerCertificate().subject.CN !== files.allowedCn) return void socket.destroy();
    let sender: Identity | null = null;
    socket.resume().on('message', (envelope: Envelope<T>) => {
      if (envelope.kind === 'hello') sender = envelope.identity;
      if (sender !== null && sender.clusterId !== identity.clusterId) socket.destroy();
      else if (sender !== null && options.isRemoved(sender.memberId)) socket.sendMessage({ kind: 'removed' });
      else if (envelope.kind === 'message') options.onMessage(envelope.content);
      else
        socket.sendMessage({
          kind: 'welcome',
          cluster: { clusterId: identity.clusterId, members: options.listMembers() },
        });
    });
  };
  const server = createServer({ requestCert: true, rejectUnauthorized: true });
  server.prependListener('connection', () => server.setSecureContext({ cert: readFileSync(files.certFile), ca }));
  server.on('secureConnection', accept).listen(toHostAndPort(options.listenUrl));
};

/** Listens for the other members, and keeps a connection to each of them. */
export const startPeers = <T>(options: PeerOptions<T>) => {
  const { identity, files } = options;
  const ca = readFileSync(files.caFile);
  const links = new Map<bigint, Link>();
  const open = ({ id, peerUrl: url }: Member): void => {
    const socket = dial(url, files.certFile, ca);
    const link: Link = { socket, url, activeSinceMs: null, answeredAtMs: performance.now() };
    links.set(id, link);
    socket
      .resume()
      .once('close', () => links.delete(id))
      .sendMessage({ kind: 'hello', identity });
    socket.on('message', ({ kind }: Envelope<T>) => {
      if (kind === 'removed') options.onRemoved();
      if (kind !== 'welcome') return;
      link.answeredAtMs = performance.now();
      link.activeSinceMs ??= link.answeredAtMs;
      setTimeout(() => socket.sendMessage({ kind: 'hello', identity }), READ_TIMEOUT_MS / 3);
    });
  };
  const check = (): void => {
    const members = options.listMembers().filter(({ id }) => id !== identity.memberId);
    for (const member of members) if (!links.has(member.id)) open(member);
    for (const [id, { socket, url, activeSinceMs, answeredAtMs }] of links) {
      const isSilent = performance.now() - answeredAtMs > (activeSinceMs === null ? DIAL_TIMEOUT_MS : READ_TIMEOUT_MS);
      if (isSilent || members.find((member) => member.id === id)?.peerUrl !== url) socket.destroy();
    }
  };
  listen(options, ca);
  check();
  setInterval(check, CHECK_EVERY_MS);
  return {
    /** Drops the message if there is no connection. */
    send: (to: bigint, content: T): void => {
      const link = links.get(to);
      if (link?.activeSinceMs != null) link.socket.sendMessage({ kind: 'message', content });
    },
    /** Returns for how long a member has been connected, or null if it is not. */
    getConnectedMs: (id: bigint): number | null => {
      const sinceMs = id === identity.memberId ? Number.NEGATIVE_INFINITY : links.get(id)?.activeSinceMs;
      return sinceMs == null ? null : performance.now() - sinceMs;
    },
  };
};
