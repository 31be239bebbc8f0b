/** Reads how the host resolves names, so that guests can get the same results. See resolv.conf(5) and hosts(5). */
import { statSync } from 'node:fs';
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { SearchDomainSchema } from '@quorate/core/vms/vm';
import { readFileIfExists } from '@quorate/kit/atomic-file';

type HostsEntry = { readonly address: string; readonly names: readonly string[] };
export type HostResolver = {
  /** In the order in which the host queries them. The list is never empty. */
  readonly servers: readonly string[];
  readonly searchDomains: readonly string[];
  /** The entries of /etc/hosts, without those whose address has another meaning in a guest. */
  readonly hosts: readonly HostsEntry[];
};

const FILES = ['/etc/resolv.conf', '/etc/hosts', '/etc/nsswitch.conf', '/run/systemd/resolve/stub-resolv.conf'];
/** The C library ignores further servers. */
const MAX_SERVERS = 3;
/** Loopback, link-local and multicast addresses, and the other reserved entries that Debian's /etc/hosts has. */
const LOCAL_ADDRESS = /^(127\.|::1$|f[ef][0-9a-f]{2}:)/i;

/** Returns a function that reads the host's files if they have changed. An unchanged result stays the same object. */
export const createHostResolverReader = (): (() => Promise<HostResolver>) => {
  let last: { readonly versions: string; readonly resolver: HostResolver } | undefined;
  // The kernel has these entries in its cache, so that a round trip to another thread would cost more than the call.
  const readVersion = (file: string) => {
    try {
      const stats = statSync(file, { throwIfNoEntry: false });
      return [stats?.ino, stats?.size, stats?.ctimeMs];
    } catch {
      return null;
    }
  };
  return async () => {
    const versions = JSON.stringify(FILES.map(readVersion));
    if (last?.versions === versions) return last.resolver;
    const texts = await Promise.all(FILES.map(async (file) => (await readFileIfExists(file).catch(() => null)) ?? ''));
    const [resolvConf = '', hosts = '', nsswitch = '', stubConf = ''] = texts;
    const resolver = parseHostResolver({ resolvConf, hosts, nsswitch, stubConf });
    last = { versions, resolver: last && isDeepStrictEqual(last.resolver, resolver) ? last.resolver : resolver };
    return last.resolver;
  };
};

/** Parses the host's files, and skips invalid values. `stubConf` is the resolv.conf that systemd-resolved maintains. */
export const parseHostResolver = (
  files: Readonly<Record<'resolvConf' | 'hosts' | 'nsswitch' | 'stubConf', string>>,
): HostResolver => {
  // With nss-resolve, the host's programs query systemd-resolved first, whatever /etc/resolv.conf lists.
  const usesResolved = splitLines(files.nsswitch).some((words) => words[0] === 'hosts:' && words.includes('resolve'));
  const configs = [...(usesResolved ? [files.stubConf] : []), files.resolvConf].map(parseResolvConf);
  const servers = [...new Set(configs.flatMap((config) => config.servers))];
  return {
    servers: servers.length > 0 ? servers : ['127.0.0.1'],
    searchDomains: [...new Set(configs.flatMap((config) => config.searchDomains))],
    hosts: splitLines(files.hosts)
      .map(([address = '', ...names]) => ({
        address,
        names: names.map(normalizeName).filter((name) => /^\w[\w.-]{0,252}$/.test(name)),
      }))
      .filter(({ address, names }) => isIP(address) !== 0 && !LOCAL_ADDRESS.test(address) && names.length > 0),
  };
};

const parseResolvConf = (text: string) => {
  const lines = splitLines(text);
  const [, ...domains] = lines.findLast(([keyword]) => keyword === 'search' || keyword === 'domain') ?? [];
  return {
    servers: lines
      .flatMap(([keyword, server = '']) => (keyword === 'nameserver' && isIP(server) !== 0 ? [server] : []))
      .map((server) => (server === '0.0.0.0' ? '127.0.0.1' : server))
      .slice(0, MAX_SERVERS),
    searchDomains: domains.map(normalizeName).filter((domain) => SearchDomainSchema.safeParse(domain).success),
  };
};

const normalizeName = (name: string): string => name.toLowerCase().replace(/\.$/, '');

const splitLines = (text: string): string[][] =>
  text.split('\n').map((line) => line.replace(/[#;].*/s, '').match(/\S+/g) ?? []);
