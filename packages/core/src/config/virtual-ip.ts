/** The schema and validation rules of `virtual_ip`, the address that fails over between replicas. */
import * as z from 'zod';
import {
  canonicalAddress,
  isLoopbackHost,
  isWildcardHost,
  parseAddress,
  parsePlainUrl,
  splitList,
} from '../text/address';
import type { RuleProblem } from './rule-problem';

/** The value of `virtual_ip.interface` that selects the interface by its subnet. */
export const AUTO_INTERFACE = 'auto';

export const VirtualIpConfigSchema = z.strictObject({
  address: z
    .string()
    .max(128)
    .describe(
      'The virtual IP, or one IPv4 and one IPv6 address separated by a comma. A prefix length such as /24 is accepted but ignored.',
    ),
  interface: z
    .string()
    .regex(
      /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,14}$/,
      'must be an interface name of at most 15 letters, digits, ".", "_" or "-"',
    )
    .optional()
    .describe(
      'Network interface to which the active replica adds the virtual IP. "auto" selects the interface whose subnet contains the address, which can differ between hosts.',
    ),
  script: z
    .string()
    .startsWith('/', 'must be the absolute path of an executable')
    .optional()
    .describe(
      'Script that Quorate runs to add or remove the virtual IP, instead of configuring the interface itself. Its arguments are "add" or "remove", the interface and one address.',
    ),
  load_balanced: z
    .boolean()
    .default(false)
    .describe(
      'Set to true if an external load balancer owns the virtual IP and uses /v1/health/active to find the active replica.',
    ),
});
export type VirtualIpConfig = z.infer<typeof VirtualIpConfigSchema>;

/**
 * Returns the configured virtual IP addresses in canonical notation, without prefix lengths. Invalid items are skipped,
 * so the configuration must have been validated.
 */
export const getVirtualIpAddresses = (virtualIp: VirtualIpConfig | undefined): readonly string[] =>
  splitList(virtualIp?.address ?? '').flatMap((item) => parseIpAddress(item) ?? []);

const parseIpAddress = (item: string): string | null => {
  const bare = item.replace(/\/\d{1,3}$/, '');
  return z.union([z.ipv4(), z.ipv6()]).safeParse(bare).success ? canonicalAddress(bare) : null;
};

type RelevantConfig = {
  readonly virtual_ip?: VirtualIpConfig | undefined;
  readonly etcd: { readonly peer_url: string };
  readonly listeners: { readonly public: { readonly address: string } };
};

/**
 * Validates the `virtual_ip` settings, and checks that they are consistent with the peer URL and the public listener.
 */
export const checkVirtualIp = ({ virtual_ip: virtualIp, etcd, listeners }: RelevantConfig): RuleProblem[] => {
  if (virtualIp === undefined) return [];
  const problem = (key: keyof VirtualIpConfig, rule: string, related: readonly string[] = []): RuleProblem[] => [
    { key: `virtual_ip.${key}`, value: virtualIp[key], rule, related: [...related] },
  ];
  const addresses = getVirtualIpAddresses(virtualIp);
  const families = new Set(addresses.map((address) => address.includes(':')));
  if (
    addresses.length === 0 ||
    families.size !== splitList(virtualIp.address).length ||
    addresses.some((address) => isLoopbackHost(address) || isWildcardHost(address))
  )
    return problem(
      'address',
      'must be an IP address that other hosts can reach, or one IPv4 and one IPv6 address separated by a comma',
    );
  if (addresses.includes(canonicalAddress(parsePlainUrl(etcd.peer_url)?.host ?? '') ?? ''))
    return problem(
      'address',
      'must differ from the address in etcd.peer_url, because the virtual IP moves between hosts',
      ['etcd.peer_url'],
    );
  if (virtualIp.load_balanced)
    return virtualIp.interface === undefined && virtualIp.script === undefined
      ? []
      : problem(
          'load_balanced',
          'cannot be set together with virtual_ip.interface or virtual_ip.script, because the load balancer owns the address',
          ['virtual_ip.interface', 'virtual_ip.script'],
        );
  if (virtualIp.interface === undefined)
    return problem('interface', 'is required unless virtual_ip.load_balanced is true', ['virtual_ip.load_balanced']);
  const listensOn = parseAddress(listeners.public.address)?.host ?? '::';
  const isListening =
    virtualIp.script !== undefined || listensOn === '::' || (listensOn === '0.0.0.0' && !families.has(true));
  return isListening
    ? []
    : problem('address', 'requires listeners.public.address to listen on all addresses, for example "[::]:8080"', [
        'listeners.public.address',
      ]);
};
