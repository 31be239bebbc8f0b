// Computes the URLs that a replica listens on and advertises, from its configuration and the host's addresses.

import { toPrivateClientUrl } from '@quorate/core/config/client-url';
import type { Config } from '@quorate/core/config/schema';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { AppError } from '@quorate/core/errors/app-error';

/** The resolved URLs that a replica listens on and advertises. */
export type ReplicaUrls = {
  /** The advertised etcd peer URL, such as `https://host:2380`. */
  readonly peer: string;
  /** The URL on which etcd listens for peers. etcd requires an IP address here. */
  readonly listenPeer: string;
  readonly client: string;
  readonly replica: string;
  readonly public: string | null;
  /** The URLs of the public listener at the virtual IPs of the host's configuration. */
  readonly virtual: readonly string[];
};

/** The IANA port for etcd peer traffic. */
const PEER_PORT = 2380;

/** Information about the network addresses of this host. */
export type HostAddresses = {
  /** The address to use for settings with the value "auto". */
  readonly routable: string;
  /** Returns whether `host` is an IP address and not a host name. */
  readonly isIp: (host: string) => boolean;
  /** Returns whether the address is currently assigned to this host. */
  readonly isLocal: (address: string) => boolean;
  /** The wildcard listen address: "::", or "0.0.0.0" if the host has no IPv6. */
  readonly wildcardAddress: string;
};

/** Computes the replica's URLs, and replaces "auto" settings with the addresses of this host. */
export const resolveUrls = (config: Config, host: HostAddresses): ReplicaUrls => {
  const isAuto = config.etcd.peer_url === 'auto';
  const peer = isAuto ? `https://${bracketIpv6(host.routable)}:${PEER_PORT}` : config.etcd.peer_url;
  const peerHost = parseHost(peer);
  const { public: publicListener, replica } = config.listeners;
  const publicScheme = publicListener.tls === 'off' ? 'http' : 'https';
  // etcd can bind only to an IP address that the host has. In all other cases it listens on all addresses, including
  // those that are added later, and mutual TLS controls access.
  const isBound = !isAuto && host.isIp(peerHost) && host.isLocal(peerHost);
  return {
    peer,
    listenPeer: isBound ? peer : `https://${bracketIpv6(host.wildcardAddress)}:${new URL(peer).port || PEER_PORT}`,
    client: toPrivateClientUrl(config.etcd.client_url),
    replica:
      replica.advertise_url === 'auto'
        ? `https://${bracketIpv6(advertisedHost(replica.address, peerHost))}:${parsePort(replica.address)}`
        : replica.advertise_url,
    public:
      publicListener.advertise_url === 'auto'
        ? `${publicScheme}://${bracketIpv6(advertisedHost(publicListener.address, peerHost))}:${parsePort(publicListener.address)}`
        : publicListener.advertise_url,
    virtual: listVirtualUrls(config),
  };
};

/** Returns the URLs of the public listener at the virtual IPs. */
export const listVirtualUrls = ({ virtual_ip: virtualIp, listeners: { public: listener } }: Config): string[] =>
  getVirtualIpAddresses(virtualIp).map(
    (address) =>
      `${listener.tls === 'off' ? 'http' : 'https'}://${bracketIpv6(address)}:${parsePort(listener.address)}`,
  );

/** Returns the dashboard URL of another replica, assuming that its public listener is configured like this host's. */
export const guessDashboardUrl = ({ listeners: { public: listener } }: Config, replicaUrl: string): string =>
  `${listener.tls === 'off' ? 'http' : 'https'}://${new URL(replicaUrl).hostname}:${parsePort(listener.address)}`;

/** Returns whether all listeners whose advertise URL is "auto" can also accept IPv6 connections. */
export const listensOnIpv6 = ({ listeners }: Config): boolean =>
  [listeners.public, listeners.replica].every(
    (listener) => listener.advertise_url !== 'auto' || parseListenAddress(listener.address).host !== '0.0.0.0',
  );

/**
 * Parses a listen address of the form "host:port" or "[::1]:port".
 *
 * @throws AppError `CONFIG_INVALID` if the address is malformed.
 */
export const parseListenAddress = (address: string): { readonly host: string; readonly port: number } => {
  const match = /^\[?([^\]]+?)\]?:(\d{1,5})$/.exec(address);
  const port = Number(match?.[2]);
  if (!match?.[1] || port > 65_535)
    throw new AppError('CONFIG_INVALID', { message: `"${address}" is not a valid host:port address` });
  return { host: match[1], port };
};

const parsePort = (address: string): number => parseListenAddress(address).port;
const parseHost = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, '');
const bracketIpv6 = (host: string): string => (host.includes(':') ? `[${host}]` : host);
/** Returns the host to advertise for a listener. A listener on all addresses uses the host of the peer URL. */
const advertisedHost = (address: string, peerHost: string): string => {
  const { host } = parseListenAddress(address);
  return host === '0.0.0.0' || host === '::' ? peerHost : host;
};
