/** The optional settings of a bond, which have the same names in a configuration and in a report. */
import type { HostInterface } from './config';
import type { HostLink } from './report';

type Bond = Extract<HostInterface, { type: 'bond' }>;

/** Unlike in the kernel, link monitoring is on, because a bond otherwise never notices an unplugged cable. */
export const BOND_DEFAULTS = {
  lacpRate: 'slow',
  minLinks: 0,
  primary: '',
  monitorIntervalMs: 100,
  upDelayMs: 0,
  downDelayMs: 0,
  arpTargets: [],
} as const;

/** The other modes use all ports alike. */
export const MODES_WITH_PRIMARY: readonly string[] = ['active-backup', 'balance-tlb', 'balance-alb'];
/** The kernel always monitors the carrier in these modes. */
const MODES_WITH_CARRIER: readonly string[] = ['802.3ad', 'balance-tlb', 'balance-alb'];
const OPTIONS = Object.keys(BOND_DEFAULTS) as (keyof typeof BOND_DEFAULTS)[];

/** Returns the options that differ from their defaults. */
export const pickBondOptions = (source: Readonly<Record<string, unknown>> = {}): Record<string, unknown> =>
  Object.fromEntries(
    OPTIONS.filter((option) => differs(source[option], BOND_DEFAULTS[option])).map((option) => [
      option,
      source[option],
    ]),
  );

/**
 * Returns true if the kernel's bond must change. An option that neither `entry` nor `previous` sets is not compared,
 * because a drop-in can set it.
 */
export const hasOtherBondSettings = (
  entry: Bond,
  actual: HostLink['bond'],
  previous: Readonly<Record<string, unknown>> = entry,
): boolean =>
  entry.mode !== actual?.mode ||
  entry.hashPolicy !== actual.hashPolicy ||
  OPTIONS.some(
    (option) =>
      differs(entry[option], actual[option]) ||
      differs(entry[option] ?? BOND_DEFAULTS[option], previous[option] ?? BOND_DEFAULTS[option]),
  );

/** Lists the combinations of options that the kernel would reject, ignore or round. */
export const checkBondOptions = (bond: Bond): string[] => {
  const { name, mode, primary, monitorIntervalMs = BOND_DEFAULTS.monitorIntervalMs } = bond;
  const usesArp = Boolean(bond.arpTargets?.length);
  const usesCarrier = !usesArp && monitorIntervalMs > 0;
  const delays = [bond.upDelayMs, bond.downDelayMs].flatMap((delay) => delay || []);
  return [
    bond.lacpRate === 'fast' && mode !== '802.3ad' && `the LACP rate of ${name} requires the mode 802.3ad`,
    primary !== undefined && !bond.ports.includes(primary) && `the primary port ${primary} is not a port of ${name}`,
    primary !== undefined && !MODES_WITH_PRIMARY.includes(mode) && `${name} has no primary port in the mode ${mode}`,
    usesArp && monitorIntervalMs === 0 && `the ARP targets of ${name} require a monitoring interval`,
    !usesCarrier &&
      MODES_WITH_CARRIER.includes(mode) &&
      `in the mode ${mode}, ${name} requires a monitoring interval and no ARP targets`,
    delays.some((delay) => !usesCarrier || delay % monitorIntervalMs !== 0) &&
      `the delays of ${name} must be multiples of its monitoring interval, and cannot be combined with ARP targets`,
  ].filter((problem) => problem !== false);
};

/** An absent value differs from no other value. The order of a list is ignored. */
const differs = (a: unknown, b: unknown): boolean =>
  a !== undefined && b !== undefined && [a].flat().toSorted().join() !== [b].flat().toSorted().join();
