/**
 * Building blocks for nftables tables. Their chains keep the policy `accept` and end with an explicit `drop`, which
 * `ruleset.ts` relies on to replace the rules atomically.
 */

/** A chain. `hook` is the declaration of a base chain, such as `type filter hook input priority 0`. */
export type Chain = { readonly name: string; readonly hook?: string; readonly rules: readonly string[] };
export type Table = {
  readonly family: 'bridge' | 'inet' | 'ip';
  readonly name: string;
  readonly chains: readonly Chain[];
  /** The types of the named sets, by name. Their elements are loaded separately. */
  readonly sets?: ReadonlyMap<string, 'ipv4_addr' | 'ipv6_addr'>;
  /** The sets of IPv4 addresses that the rules fill themselves, with their maximum numbers of elements. */
  readonly dynamicSets?: readonly { readonly name: string; readonly size: number }[];
};

/** Returns the declaration of a base chain that filters. */
export const filterHook = (hook: string, priority: number): string => `type filter hook ${hook} priority ${priority}`;

/** Formats an anonymous set, which must not be empty. */
export const formatSet = (values: readonly (string | number)[]): string => `{ ${[...new Set(values)].join(', ')} }`;

/** Returns the rule `KEY { VALUES } ACTION`, or no rule if there are no values to match. */
export const matchAny = (key: string, values: readonly (string | number)[], action: string): string[] =>
  values.length === 0 ? [] : [`${key} ${formatSet(values)} ${action}`];

/** Formats a range of ports or addresses that includes both ends. */
export const formatRange = <T>(first: T, last: T): string => (first === last ? `${first}` : `${first}-${last}`);

/** Returns the quoted name of a port's TAP device. */
export const quoteTap = ({ tap }: { readonly tap: string }): string => `"${tap}"`;

/** Formats a table as input for `nft -f`. */
export const formatTable = ({ family, name, chains, sets, dynamicSets = [] }: Table): string => {
  const declarations = [
    ...[...(sets ?? [])].map(([set, type]) => `set ${set} { type ${type}; }`),
    ...dynamicSets.map((set) => `set ${set.name} { type ipv4_addr; flags dynamic; size ${set.size}; }`),
  ];
  const lines = chains.flatMap(({ name: chain, hook, rules }) => [
    `chain ${chain} {`,
    ...(hook === undefined ? [] : [`${hook}; policy accept;`]),
    ...rules,
    '}',
  ]);
  return [`table ${family} ${name} {`, ...declarations, ...lines, '}\n'].join('\n');
};
