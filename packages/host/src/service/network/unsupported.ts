/**
 * Names the kernel's settings that a configuration cannot express. One rule covers devices, ports, addresses, routes and
 * policy rules: an attribute is named unless the configuration has it, it only reports a state, or it has its default.
 */
import { MAX_UNSUPPORTED } from '@quorate/core/hosts/network/report';
import { formatRoute } from '@quorate/core/hosts/network/text';
import { isIpv6 } from '@quorate/core/text/ip-ranges';
import { type Attributes, type IpLink, isVlanAware, type KernelState } from './ip-output';

/** `known` matches the attributes that are expressed or only report a state. A default is zero unless it is listed. */
type Rule = { readonly known: RegExp; readonly defaults: Attributes };

const RULES: Readonly<Record<string, Rule>> = {
  bond: {
    known:
      /^(mode|xmit_hash_policy|miimon|(up|down)delay|arp_(interval|ip_target)|primary|min_links|ad_(lacp_rate|info)|active_slave)$/,
    defaults: {
      ...{ use_carrier: 1, arp_all_targets: 'any', arp_missed_max: 2, primary_reselect: 'always', resend_igmp: 1 },
      ...{ num_peer_notif: 1, lp_interval: 1, packets_per_slave: 1, tlb_dynamic_lb: 1, coupled_control: 1 },
      ...{ ad_lacp_active: 1, ad_select: 'stable', ad_actor_sys_prio: 65_535, ad_actor_system: '00:00:00:00:00:00' },
    },
  },
  'bond port': {
    known: /^(state|mii_status|link_failure_count|perm_hwaddr|ad_.*)$/,
    defaults: { actor_port_prio: 255 },
  },
  bridge: {
    known: /^(stp_state|vlan_filtering|root_.*|topology_.*|fdb_n_learned)$|_(id|timer|intvl)$/,
    defaults: {
      ...{ forward_delay: 1500, hello_time: 200, max_age: 2000, ageing_time: 30_000, priority: 32_768 },
      ...{ vlan_protocol: '802.1Q', vlan_default_pvid: 1, group_addr: '01:80:c2:00:00:00' },
      ...{ mcast_snooping: 1, mcast_router: 1, mcast_hash_elasticity: 16, mcast_hash_max: 4096 },
      ...{ mcast_last_member_cnt: 2, mcast_startup_query_cnt: 2, mcast_igmp_version: 2, mcast_mld_version: 1 },
    },
  },
  // The default cost depends on the port's speed.
  'bridge port': {
    known: /^(state|cost|id|no|designated_.*|topology_.*|config_pending)$|_(id|timer|str)$/,
    defaults: { priority: 32, learning: 1, flood: 1, mcast_flood: 1, bcast_flood: 1, multicast_router: 1 },
  },
  vlan: { known: /^id$/, defaults: { protocol: '802.1Q', flags: 'REORDER_HDR' } },
  address: {
    known: /^(family|local|address|prefixlen|broadcast|label|secondary|tentative|dadfailed|protocol|.*_life_time)$/,
    defaults: { scope: 'global' },
  },
  route: {
    known: /^(dst|dev|gateway|via|metric|scope|flags|protocol)$/,
    defaults: { type: 'unicast', table: 'main', pref: 'medium', weight: 1 },
  },
  rule: { known: /^protocol$/, defaults: { src: 'all' } },
};
const ZERO = ['', '0', 'false', 'off', 'none', 'null'];
const MANUAL_FLAGS = ['NOARP', 'PROMISC', 'ALLMULTI'];
/** The rules that every kernel has, as priority and table. */
const DEFAULT_RULES = ['0 local', '32766 main', '32767 default'];
const DEFAULT_DHCP_METRIC = 1024;
/** Generated link-local addresses are longer. */
const MANUAL_LINK_LOCAL = /^fe80::[0-9a-f]{1,4}$/;

export const isStaticRoute = ({ protocol }: KernelState['routes'][number]): boolean =>
  protocol === 'boot' || protocol === 'static';

/** Returns phrases for display, with the names that `ip -details -json` uses. */
export const listUnsupported = (link: IpLink, kernel: KernelState): string[] => {
  const { info_kind: kind = '', info_data, info_slave_kind, info_slave_data } = link.linkinfo;
  const master = kernel.links.find(({ ifname }) => ifname === link.master);
  const found = [
    ...describe(`the ${kind} options`, listOther(kind, info_data)),
    ...describe('the port options', listOther(`${info_slave_kind} port`, info_slave_data)),
    ...describe(
      'the flags',
      link.flags.filter((flag) => MANUAL_FLAGS.includes(flag)),
    ),
    ...(master !== undefined && master.mtu !== link.mtu ? [`the MTU ${link.mtu}, unlike ${master.ifname}`] : []),
    ...(isVlanAware(link) || isVlanAware(master) ? listBridgeVlans(link, kernel) : []),
    ...link.addr_info.flatMap((entry) => {
      const { local, prefixlen, scope, dynamic, label = link.ifname } = entry;
      if (dynamic || (scope === 'link' && isIpv6(local) && !MANUAL_LINK_LOCAL.test(local))) return [];
      const labels = label === link.ifname ? [] : [`label ${label}`];
      return describe(`the address ${local}/${prefixlen}`, [...listOther('address', entry), ...labels]);
    }),
    ...listRouting(link, kernel),
    ...kernel.links
      .filter((other) => (other.link ?? other.linkinfo.info_data?.['link']) === link.ifname)
      .flatMap(({ ifname, linkinfo: { info_kind: upper } }) =>
        upper === 'vlan' || upper === 'veth' ? [] : `the device ${ifname} (${upper})`,
      ),
  ].map((text) => text.slice(0, 256));
  if (found.length <= MAX_UNSUPPORTED) return found;
  return [...found.slice(0, MAX_UNSUPPORTED - 1), `${found.length - MAX_UNSUPPORTED + 1} more`];
};

/** The file of any interface with an address can be the source of a policy rule, or of a route without a device. */
const listRouting = ({ ifname, addr_info }: IpLink, { routes, rules }: KernelState): string[] => {
  const hasAddress = addr_info.some(({ scope }) => scope === 'global');
  const own = routes.filter(({ dev, type, protocol }) => {
    if (protocol === 'kernel' || type === 'multicast') return false;
    return dev === ifname || (hasAddress && type !== 'unicast' && (dev ?? 'lo') === 'lo');
  });
  const routeTexts = own.flatMap((route) => {
    const { protocol, table, metric = DEFAULT_DHCP_METRIC } = route;
    const subject = `the route to ${formatRoute({ to: route.to, via: route.via })}`;
    if (isStaticRoute(route)) return describe(subject, listOther('route', route.attributes));
    // Routing daemons add their routes again.
    if (protocol !== 'dhcp' && protocol !== 'ra') return [];
    return describe(`${subject} from ${protocol.toUpperCase()}`, [
      ...(table === 'main' ? [] : [`table ${table}`]),
      ...(protocol === 'dhcp' && metric !== DEFAULT_DHCP_METRIC ? [`metric ${metric}`] : []),
    ]);
  });
  const ruleTexts = rules
    .filter((rule) => hasAddress && !DEFAULT_RULES.includes(`${rule['priority']} ${rule['table']}`))
    // iproute2 prints a flag of a rule, such as `not`, as null.
    .map((rule) => Object.fromEntries(Object.entries(rule).map(([key, value]) => [key, value ?? true])))
    .flatMap((rule) => describe('the policy rule', listOther('rule', rule)));
  return [...new Set([...ruleTexts, ...routeTexts])];
};

/** In a configuration, VLAN 1 is the only untagged VLAN, and a bridge filters VLANs only if it has tagged ones. */
const listBridgeVlans = (link: IpLink, { bridgePorts, links }: KernelState): string[] => {
  const listVlans = (name: string) => bridgePorts.find(({ ifname }) => ifname === name)?.vlans ?? [];
  const native = listVlans(link.ifname)
    .filter(({ flags }) => flags.length > 0)
    .map(({ vlan, flags }) => `${vlan} ${flags.join(' ')}`)
    .join(', ');
  const hasTagged = links
    .filter(({ master, linkinfo }) => master === link.ifname && linkinfo.info_kind !== 'tun')
    .some(({ ifname }) => listVlans(ifname).some(({ vlan, vlanEnd = vlan }) => vlanEnd > 1));
  return [
    ...(native === '1 PVID Egress Untagged' ? [] : [`the untagged VLANs (${native || 'none'})`]),
    ...(isVlanAware(link) && !hasTagged ? ['VLAN filtering without tagged VLANs'] : []),
  ];
};

const describe = (subject: string, details: readonly string[]): string[] =>
  details.length === 0 ? [] : [`${subject} (${details.join(', ')})`];

const listOther = (kind: string, attributes: Attributes = {}): string[] => {
  const rule = RULES[kind];
  if (rule === undefined) return [];
  return Object.entries(attributes).flatMap(([key, value]) => {
    const text = JSON.stringify(value ?? null).replace(/["[\]{}]/g, '');
    const normalized = text === 'true' || text === 'on' ? '1' : text;
    const isDefault = key in rule.defaults ? normalized === String(rule.defaults[key]) : ZERO.includes(text);
    if (isDefault || rule.known.test(key)) return [];
    return value === true ? key : `${key} ${text}`;
  });
};
