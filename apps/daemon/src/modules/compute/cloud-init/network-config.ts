/** Checks a user's network configuration against a VM's NICs. Source: the cloud-init documentation, "Networking". */
import type { VmNic } from '@quorate/core/compute/vm';
import { asMapping, type Mapping, type Problem, parseYaml } from './problems';

/** How an entry selects its interface. `name` is set only if the entry depends on one exact interface name. */
type Selector = { readonly mac: string | null; readonly name: string | null };

const MATCH_HINT = 'To configure any NIC, use version 2 with match: {name: "e*"}.';

/** Returns the problems of a network configuration of version 1 or 2, with or without the top-level key `network`. */
export const checkNetworkConfig = (
  text: string,
  nics: readonly Pick<VmNic, 'mac' | 'address' | 'network'>[],
): Problem[] => {
  const { value, error } = parseYaml(text);
  if (error !== null) return [invalid(error)];
  const config = asMapping(asMapping(value)?.network ?? value) ?? {};
  if (config.config === 'disabled')
    return [warn('The network configuration disables networking in cloud-init, so the guest may get no address.')];
  if (config.version !== 1 && config.version !== 2) return [invalid('must have "version: 1" or "version: 2"')];

  const selectors = config.version === 1 ? getVersion1Selectors(config) : getVersion2Selectors(config);
  const macs = nics.map(({ mac }) => mac);
  const unmatched = selectors.filter(({ mac }) => nics.length === 0 || (mac !== null && !macs.includes(mac)));
  if (unmatched.length === selectors.length)
    return [invalid(`matches no NIC of the VM, so the guest would have no network. ${MATCH_HINT.slice(0, -1)}`)];

  const problems: Problem[] = [];
  if (unmatched.length > 0) problems.push(warn('The network configuration has a MAC that no NIC of the VM has.'));
  if (selectors.some(({ name }) => name !== null))
    problems.push(
      warn(
        `The network configuration selects a NIC only by its name. Images use different names, such as eth0, ens3 or enp1s0, and the NIC stays down if the name is wrong. ${MATCH_HINT}`,
      ),
    );
  const usesDhcp = /dhcp/.test(text);
  for (const { address, network, mac } of nics) {
    if (address === null || text.includes(address) || (network.type === 'overlay' && usesDhcp)) continue;
    const advice =
      network.type === 'overlay' ? 'Use DHCP on an overlay network.' : 'Give the NIC the address that you configure.';
    problems.push(warn(`The network configuration does not use ${address}, the address of NIC ${mac}. ${advice}`));
  }
  return problems;
};

const invalid = (problem: string): Problem => ({
  code: 'NETWORK_CONFIG_INVALID',
  message: `The network configuration ${problem}.`,
  isFatal: true,
});
const warn = (message: string): Problem => ({ code: 'NETWORK_CONFIG_MISMATCH', message });

/** YAML 1.1 reads an unquoted MAC such as 52:54:00:12:34:56 as a number, which then matches no NIC. */
const toMac = (value: unknown): string | null => (value === undefined ? null : String(value).toLowerCase());

const getVersion1Selectors = ({ config }: Mapping): Selector[] =>
  (Array.isArray(config) ? config : [])
    .map((entry) => asMapping(entry) ?? {})
    .filter(({ type }) => type === 'physical')
    .map(({ mac_address: mac, name }) => ({ mac: toMac(mac), name: mac === undefined ? String(name) : null }));

const getVersion2Selectors = ({ ethernets }: Mapping): Selector[] =>
  Object.entries(asMapping(ethernets) ?? {}).map(([id, entry]) => {
    const { macaddress, name } = asMapping(asMapping(entry)?.match) ?? { name: id };
    const isExactName = macaddress === undefined && typeof name === 'string' && !/[*?[]/.test(name);
    return { mac: toMac(macaddress), name: isExactName ? name : null };
  });
