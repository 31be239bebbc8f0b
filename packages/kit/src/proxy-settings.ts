/**
 * Reads HTTP_PROXY, HTTPS_PROXY and NO_PROXY, and chooses the proxy for a URL. No standard defines these variables.
 * NO_PROXY and the exception for loopback follow Go (golang.org/x/net/http/httpproxy). The lowercase name has
 * precedence, as in curl. Traffic inside the cluster never uses these settings.
 */
import { BlockList, isIP, isIPv6 } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { canonicalAddress, isLoopbackHost, parseAddress } from '@quorate/core/text/address';

type Variables = Readonly<Record<string, string | undefined>>;
type Variable = { readonly name: string; readonly value: string };

export type ForwardProxy = {
  /** Scheme, host and port. It holds no credentials and may be logged. */
  readonly origin: string;
  /** The environment variable that names this proxy, spelled as it was set. */
  readonly variable: string;
  /** The Proxy-Authorization header, or no header if the proxy URL has no credentials. */
  readonly authorization: Readonly<Record<string, string>>;
};

export type ProxySettings = {
  /**
   * @returns The proxy for a request to `url`, or null for a direct connection.
   * @throws AppError `HOST_UNREACHABLE` if the variable for this URL is invalid. The request must not be sent directly.
   */
  readonly proxyFor: (url: URL) => ForwardProxy | null;
  /** The variables in effect, without credentials, for the log. Empty if no proxy is set. */
  readonly summary: Readonly<Record<string, string>>;
  /** One message for each invalid variable. */
  readonly problems: readonly string[];
};

/** Every request connects directly. */
export const DIRECT: ProxySettings = { proxyFor: () => null, summary: {}, problems: [] };

/** Parses the proxy variables of an environment. It never throws, because a bad value must not stop a replica. */
export const parseProxySettings = (environment: Variables): ProxySettings => {
  const http = findVariable(environment, 'http_proxy');
  const https = findVariable(environment, 'https_proxy');
  const configured = [http, https].filter((variable) => variable !== null);
  if (configured.length === 0) return DIRECT;
  const noProxy = findVariable(environment, 'no_proxy');
  const exceptions = (noProxy?.value ?? '').toLowerCase().split(/[\s,]+/);
  const origins = configured.map((variable) => [variable.name, parseProxy(variable)?.origin ?? 'invalid']);
  return {
    proxyFor: (url) => {
      const variable = url.protocol === 'https:' ? https : http;
      const host = canonicalAddress(url.hostname) ?? url.hostname.replace(/\.$/, '');
      const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80));
      if (
        variable === null ||
        isLoopbackHost(host) ||
        exceptions.some((entry) => matchesException(entry, { host, port }))
      )
        return null;
      const proxy = parseProxy(variable);
      if (proxy !== null) return proxy;
      const hint = `Correct ${variable.name} in the environment of quorated and restart the replica.`;
      throw new AppError('HOST_UNREACHABLE', {
        message: describeInvalid(variable),
        hint,
        data: { proxyVariable: variable.name },
      });
    },
    summary: Object.fromEntries(noProxy === null ? origins : [...origins, [noProxy.name, noProxy.value]]),
    problems: configured.filter((variable) => parseProxy(variable) === null).map(describeInvalid),
  };
};

/** Names a proxy in a message, for example `the proxy http://proxy.example.com:3128 (HTTPS_PROXY)`. */
export const describeProxy = ({ origin, variable }: ForwardProxy): string => `the proxy ${origin} (${variable})`;

const findVariable = (environment: Variables, lowercaseName: string): Variable | null => {
  for (const name of [lowercaseName, lowercaseName.toUpperCase()]) {
    const value = environment[name]?.trim() ?? '';
    if (value !== '') return { name, value };
  }
  return null;
};

/** The message leaves out the value, which can hold a password. */
const describeInvalid = ({ name }: Variable): string =>
  `${name} is not a valid proxy URL: use http://[USER:PASSWORD@]HOST:PORT or https://…, with special characters in the credentials percent-encoded`;

const parseProxy = ({ name, value }: Variable): ForwardProxy | null => {
  try {
    const url = new URL(value.includes('://') ? value : `http://${value}`);
    // An unencoded "/", "?" or "#" in a password ends the authority early, so the user name would be parsed as the
    // host.
    if (!/^https?:$/.test(url.protocol) || url.pathname !== '/' || url.search !== '' || url.hash !== '') return null;
    const credentials = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`;
    const header = { 'proxy-authorization': `Basic ${Buffer.from(credentials).toString('base64')}` };
    return { origin: url.origin, variable: name, authorization: credentials === ':' ? {} : header };
  } catch {
    return null;
  }
};

/** An entry is `*`, a CIDR block, or an IP address or domain with an optional port. Names are not resolved. */
const matchesException = (entry: string, target: { readonly host: string; readonly port: number }): boolean => {
  if (entry === '*') return true;
  if (entry.includes('/')) return isInBlock(target.host, entry);
  const bare = entry.replace(/^\*?\./, '');
  const withPort = parseAddress(bare);
  if (withPort !== null && withPort.port !== target.port) return false;
  const host = (withPort?.host ?? bare).replace(/\.$/, '');
  if (isIP(target.host) !== 0) return canonicalAddress(host) === target.host;
  return host !== '' && (target.host === host || target.host.endsWith(`.${host}`));
};

const isInBlock = (host: string, block: string): boolean => {
  const [network = '', bits = ''] = block.split('/');
  const maxBits = isIPv6(network) ? 128 : 32;
  if (isIP(host) === 0 || isIP(network) === 0 || !/^\d+$/.test(bits) || Number(bits) > maxBits) return false;
  const list = new BlockList();
  list.addSubnet(network, Number(bits), isIPv6(network) ? 'ipv6' : 'ipv4');
  return list.check(host, isIPv6(host) ? 'ipv6' : 'ipv4');
};
