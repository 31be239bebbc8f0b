/** Inspects the host's own network configuration for conflicts with overlay networks. */
import { toAppError } from '@quorate/core/errors/app-error';
import * as z from 'zod';
import { type Chain, filterHook } from './firewall/syntax';
import type { Host } from './host';
import { DEVICES, HOST_ADDRESS, RESOLVER_PORT } from './layout';

/** An address that is reserved for documentation (RFC 5737). */
const PROBE_ADDRESS = '203.0.113.254';
/** The chain or table names by which a firewall is recognized. */
const FIREWALLS = [
  { name: 'firewalld', pattern: /firewalld/, hooks: ['forward', 'input'] },
  { name: 'ufw', pattern: /ufw-/, hooks: ['forward', 'input'] },
  { name: 'Docker', pattern: /docker/i, hooks: ['forward'] },
];
const ChainSchema = z.object({ family: z.string(), table: z.string(), name: z.string(), hook: z.string().optional() });
const ChainListSchema = z.object({ nftables: z.array(z.object({ chain: ChainSchema.optional() })) });
const RoutesSchema = z.array(z.object({ dst: z.string(), dev: z.string().optional() }));

/** Responds to the probe with an unusual error after all other firewalls have accepted it. It never leaves the host. */
export const OUTBOUND_PROBE_CHAIN: Chain = {
  name: 'probe',
  hook: filterHook('forward', 10_000),
  rules: [`iifname "${DEVICES.host}" ip daddr ${PROBE_ADDRESS} reject with icmp type prot-unreachable`],
};

/** Opens test connections through the host and to its DNS forwarder. Returns what blocks them, or null. */
export const findOutboundBlocker = async (host: Host): Promise<string | null> => {
  const connect = (address: string, port: number): Promise<string | null> =>
    host.run('transit', ['timeout', '4', 'bash', '--norc', '-c', `: </dev/tcp/${address}/${port}`]).then(
      () => null,
      (error) => toAppError(error).message,
    );
  const hasRoute = (await host.run('host', ['ip', 'route', 'get', PROBE_ADDRESS]).catch(() => null)) !== null;
  const forwardError = hasRoute ? await connect(PROBE_ADDRESS, 443) : null;
  if (forwardError !== null && !forwardError.includes('Protocol not available'))
    return describeFirewall(host, 'forward');
  if ((await connect(HOST_ADDRESS, RESOLVER_PORT)) === null) return null;
  return `${await describeFirewall(host, 'input')}, for DNS queries to port ${RESOLVER_PORT} on ${DEVICES.host}`;
};

/** Returns the destinations of the host's IPv4 routes as CIDR blocks, without the default route and Quorate's own. */
export const listHostRoutes = async (host: Host): Promise<string[]> =>
  RoutesSchema.parse(JSON.parse(await host.run('host', ['ip', '-json', '-4', 'route'])))
    .filter(({ dst, dev }) => dst !== 'default' && dev !== DEVICES.host)
    .map(({ dst }) => (dst.includes('/') ? dst : `${dst}/32`));

const describeFirewall = async (host: Host, hook: 'forward' | 'input'): Promise<string> => {
  const listing = await host.run('host', ['nft', '--json', 'list chains']);
  const suspects = ChainListSchema.parse(JSON.parse(listing))
    .nftables.flatMap(({ chain }) => chain ?? [])
    .filter(
      (chain) => chain.hook === hook && ['ip', 'inet'].includes(chain.family) && !chain.table.startsWith('quorate'),
    )
    .map(({ family, table, name }) => `chain ${name} in table ${family} ${table}`);
  // nft does not show the rules of the legacy iptables backend.
  const legacy = suspects.length > 0 ? '' : await host.run('host', ['iptables-legacy-save']).catch(() => '');
  const names = FIREWALLS.filter(({ pattern, hooks }) => hooks.includes(hook) && pattern.test(listing + legacy));
  const firewall = names.map(({ name }) => name).join(' or ') || 'a host firewall';
  return `${firewall} (${suspects.join(', ') || `chain ${hook.toUpperCase()}`})`;
};
