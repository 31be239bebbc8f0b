import * as z from 'zod';
import { type Address, isLoopbackHost, isWildcardHost, parseAddress, parsePlainUrl, splitList } from '../text/address';
import { toPrivateClientUrl } from './client-url';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

/** Validates the `listeners` settings: addresses, advertised URLs, TLS, trusted proxies and port conflicts. */
export const checkListeners = (config: Config): RuleProblem[] => [
  ...checkAddresses(config),
  ...checkAdvertised(config),
  ...checkPublicTls(config),
  ...checkPublicFiles(config),
  ...checkProxies(config),
  ...checkPorts(config),
];

const LISTENERS = ['public', 'replica'] as const;
/** The optional path prefix under which a reverse proxy serves the replica, such as "/quorate". */
const PATH_PREFIX = /^(?:\/[\w.~-]+)*$/;

const checkAddresses = ({ listeners }: Config): RuleProblem[] =>
  LISTENERS.flatMap((name) => {
    const { address } = listeners[name];
    if (parseAddress(address)) return [];
    return [
      {
        key: `listeners.${name}.address`,
        value: address,
        rule: 'must be host:port, for example 0.0.0.0:8080 or [::]:8080',
        related: [],
      },
    ];
  });

const checkAdvertised = ({ listeners }: Config): RuleProblem[] =>
  LISTENERS.flatMap((name) => {
    const value = listeners[name].advertise_url;
    if (value === 'auto') return [];
    const key = `listeners.${name}.advertise_url`;
    const url = parsePlainUrl(value);
    const path = name === 'public' ? PATH_PREFIX : /^$/;
    const isPlainAllowed = name === 'public' && listeners.public.tls === 'off';
    const scheme = isPlainAllowed ? 'http(s)' : 'https';
    if (url === null || !path.test(url.rest) || url.port === 0) {
      const rest = name === 'public' ? 'with an optional path prefix for a reverse proxy' : 'without a path';
      return [{ key, value, rule: `must be auto or ${scheme}://host:port ${rest}`, related: [] }];
    }
    const related = name === 'public' ? ['listeners.public.tls'] : [];
    if (url.scheme !== 'https' && !(isPlainAllowed && url.scheme === 'http')) {
      const reason =
        name === 'public'
          ? `listeners.public.tls is ${listeners.public.tls}`
          : 'traffic between replicas always uses TLS';
      return [{ key, value, rule: `must use https, because ${reason}`, related }];
    }
    if (isWildcardHost(url.host))
      return [
        { key, value, rule: 'must be an address that other hosts can reach, not a wildcard address', related: [] },
      ];
    return [];
  });

const checkPublicTls = ({ listeners: { public: listener } }: Config): RuleProblem[] => {
  if (listener.tls !== 'off' || listener.behind_proxy) return [];
  const address = parseAddress(listener.address);
  if (!address || isLoopbackHost(address.host)) return [];
  const rule = `must be auto or files, because listeners.public.address ${listener.address} is reachable from other hosts and credentials would be sent unencrypted. If a reverse proxy terminates TLS, set listeners.public.behind_proxy: true`;
  return [
    {
      key: 'listeners.public.tls',
      value: listener.tls,
      rule,
      related: ['listeners.public.address', 'listeners.public.behind_proxy'],
    },
  ];
};

const ProxySchema = z.union([z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()]);

const checkProxies = ({ listeners: { public: listener } }: Config): RuleProblem[] => {
  const key = 'listeners.public.proxies';
  const invalidProxy = splitList(listener.proxies).find((proxy) => !ProxySchema.safeParse(proxy).success);
  if (invalidProxy !== undefined)
    return [
      {
        key,
        value: invalidProxy,
        rule: 'must be an IP address or CIDR range, for example 203.0.113.7 or 10.1.0.0/16',
        related: [],
      },
    ];
  if (listener.proxies === '' || listener.behind_proxy) return [];
  return [
    {
      key,
      value: listener.proxies,
      rule: 'cannot be set unless listeners.public.behind_proxy is true',
      related: ['listeners.public.behind_proxy'],
    },
  ];
};

const PUBLIC_FILES = ['cert_file', 'key_file'] as const;

const checkPublicFiles = ({ listeners: { public: listener } }: Config): RuleProblem[] => {
  const related = ['listeners.public.tls'];
  const publicKey = (name: (typeof PUBLIC_FILES)[number]): string => `listeners.public.${name}`;
  if (listener.tls !== 'files')
    return PUBLIC_FILES.filter((name) => listener[name] !== undefined).map((name) => ({
      key: publicKey(name),
      value: listener[name],
      rule: `cannot be set when listeners.public.tls is ${listener.tls}. To use this file, set listeners.public.tls: files`,
      related,
    }));
  const missing = PUBLIC_FILES.filter((name) => listener[name] === undefined).map((name) => ({
    key: publicKey(name),
    value: undefined,
    rule: 'is required when listeners.public.tls is files',
    related,
  }));
  if (missing.length > 0 || listener.cert_file !== listener.key_file) return missing;
  return [
    {
      key: publicKey('key_file'),
      value: listener.key_file,
      rule: 'must not be the same file as listeners.public.cert_file',
      related: [publicKey('cert_file')],
    },
  ];
};

/** A port that the replica listens on. `host` is null for "auto", because the routable address is not known here. */
type Port = { readonly key: string; readonly value: string; readonly host: string | null; readonly port: number };

const checkPorts = ({ etcd, listeners }: Config): RuleProblem[] => {
  const ports = [
    etcd.peer_url === 'auto'
      ? { key: 'etcd.peer_url', value: 'auto', host: null, port: 2380 }
      : toPort('etcd.peer_url', etcd.peer_url, parsePlainUrl(etcd.peer_url)),
    toPort('etcd.client_url', etcd.client_url, parsePlainUrl(toPrivateClientUrl(etcd.client_url))),
    ...LISTENERS.map((name) =>
      toPort(`listeners.${name}.address`, listeners[name].address, parseAddress(listeners[name].address)),
    ),
  ].filter((port) => port !== null);
  return ports.flatMap((port, index) =>
    ports
      .slice(0, index)
      .filter((earlier) => isConflict(earlier, port))
      .map((earlier) => ({
        key: port.key,
        value: port.value,
        rule: `must not use the same address and port as ${earlier.key} (${earlier.value})`,
        related: [earlier.key],
      })),
  );
};

const toPort = (key: string, value: string, address: Address | null): Port | null =>
  address && { key, value, host: address.host, port: address.port };

const isConflict = (a: Port, b: Port): boolean => {
  if (a.port !== b.port || a.port === 0) return false;
  if (a.host === null || b.host === null) return !isLoopbackHost(a.host ?? b.host ?? '');
  return a.host === b.host || isWildcardHost(a.host) || isWildcardHost(b.host);
};
