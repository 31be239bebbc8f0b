import type { Config } from '@quorate/core/config/schema';
import { virtualAddresses } from '@quorate/core/config/virtual';
import { AppError } from '@quorate/core/errors/app-error';

/** The addresses of a replica, resolved: what it listens on and what it tells others. */
export type ReplicaUrls = {
  /** https://host:2380 */
  readonly peer: string;
  /** Where etcd listens for peers: an IP address, as etcd wants it. */
  readonly listenPeer: string;
  readonly client: string;
  readonly replica: string;
  readonly public: string | null;
  /** The public listener under the addresses of the whole cluster. */
  readonly virtual: readonly string[];
};

/** Port etcd has for peers (IANA 2380). */
const PEER_PORT = 2380;

/** What the host says of its addresses. */
export type HostAddresses = {
  /** For "auto". */
  readonly routable: string;
  /** Tells literals from names. */
  readonly isIp: (host: string) => boolean;
  /** Whether this host has the address now. */
  readonly isHere: (address: string) => boolean;
  /** What etcd listens on to take connections to every address: "::", or 0.0.0.0 where there is no IPv6. */
  readonly everyAddress: string;
};

/** Resolves "auto" with the addresses of this host. */
export const resolveUrls = (config: Config, host: HostAddresses): ReplicaUrls => {
  const isAuto = config.etcd.peer_url === 'auto';
  const peer = isAuto ? `https://${bracket(host.routable)}:${PEER_PORT}` : config.etcd.peer_url;
  const peerHost = hostOf(peer);
  const { public: publicListener, replica } = config.listeners;
  const publicScheme = publicListener.tls === 'off' ? 'http' : 'https';
  // etcd binds to addresses only, and to those that are there. Otherwise it listens everywhere, also on what comes later, and mutual TLS decides who gets in.
  const isBound = !isAuto && host.isIp(peerHost) && host.isHere(peerHost);
  return {
    peer,
    listenPeer: isBound ? peer : `https://${bracket(host.everyAddress)}:${new URL(peer).port || PEER_PORT}`,
    client: config.etcd.client_url,
    replica:
      replica.advertise_url === 'auto'
        ? `https://${bracket(advertisedHost(replica.address, peerHost))}:${portOf(replica.address)}`
        : replica.advertise_url,
    public:
      publicListener.advertise_url === 'auto'
        ? `${publicScheme}://${bracket(advertisedHost(publicListener.address, peerHost))}:${portOf(publicListener.address)}`
        : publicListener.advertise_url,
    virtual: virtualAddresses(config.virtual_ip).map(
      (address) => `${publicScheme}://${bracket(address)}:${portOf(publicListener.address)}`,
    ),
  };
};

/** Whether everything that is advertised under the address of "auto" listens on IPv6, too. */
export const listensOnIpv6 = ({ listeners }: Config): boolean =>
  [listeners.public, listeners.replica].every(
    (listener) => listener.advertise_url !== 'auto' || parseListenAddress(listener.address).host !== '0.0.0.0',
  );

/** "host:port" or "[::1]:port" as a listener wants it. Throws CONFIG_INVALID. */
export const parseListenAddress = (address: string): { readonly host: string; readonly port: number } => {
  const match = /^\[?([^\]]+?)\]?:(\d{1,5})$/.exec(address);
  const port = Number(match?.[2]);
  if (!match?.[1] || port > 65_535)
    throw new AppError('CONFIG_INVALID', { message: `"${address}" is not a valid host:port address` });
  return { host: match[1], port };
};

const portOf = (address: string): number => parseListenAddress(address).port;
const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, '');
const bracket = (host: string): string => (host.includes(':') ? `[${host}]` : host);
/** A listener on all addresses is reached where the peer is. */
const advertisedHost = (address: string, peerHost: string): string => {
  const { host } = parseListenAddress(address);
  return host === '0.0.0.0' || host === '::' ? peerHost : host;
};
