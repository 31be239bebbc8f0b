/** Connects the transit namespace to the host, and lets the host forward the guests' traffic but no other traffic. */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { HOST_MSS_RULES } from './firewall/mss';
import { filterHook, formatSet, matchAny, type Table } from './firewall/syntax';
import type { Host } from './host';
import { OUTBOUND_PROBE_CHAIN } from './host-checks';
import { DEVICES, HOST_ADDRESS, RESOLVER_PORT, TRANSIT_ADDRESS } from './layout';
import { configureLinks, deleteDevice, ensureVeth, listLinks, setParameters } from './links';

/** The prefix of the tables that translate addresses. */
export const NAT_TABLE = 'quorate_nat';
const SOURCE_NAT_HOOK = 'type nat hook postrouting priority 100';

/** Translates the source address of packets that leave a namespace toward the host. */
export const UPLINK_NAT: Table = {
  family: 'ip',
  name: NAT_TABLE,
  chains: [{ name: 'outbound', hook: SOURCE_NAT_HOOK, rules: [`oifname "${DEVICES.uplink}" masquerade`] }],
};

/** Creates the link between the host and the transit namespace. */
export const applyUplink = async (host: Host): Promise<void> => {
  await setParameters(host, 'transit', { 'ipv4/ip_forward': 1, 'ipv6/conf/default/disable_ipv6': 1 });
  await ensureVeth(host, ['host', DEVICES.host], ['transit', DEVICES.uplink]);
  await configureLinks(host, 'host', [{ name: DEVICES.host, addresses: [`${HOST_ADDRESS}/30`] }]);
  await configureLinks(host, 'transit', [
    { name: DEVICES.uplink, addresses: [`${TRANSIT_ADDRESS}/30`], routes: [`default via ${HOST_ADDRESS}`] },
  ]);
};

/**
 * Loads the host's table and enables forwarding for each device. `net.ipv4.ip_forward` is never changed, so it still
 * shows whether the administrator or another program wants the host to be a router. While it is off, the devices on
 * which this function enabled forwarding can forward only to the guests.
 */
export const applyHostForwarding = async (host: Host, loadTable: (table: Table) => Promise<void>): Promise<void> => {
  const links = await listLinks(host, 'host');
  const enabled = new Set(await readEnabledDevices(host));
  for (const { ifname, addr_info } of links) {
    const isCandidate = ifname !== 'lo' && ifname !== DEVICES.host && addr_info.some(({ family }) => family === 'inet');
    if (isCandidate && !(await isForwarding('all')) && !(await isForwarding(ifname))) enabled.add(ifname);
  }
  const guarded = links.filter(({ ifname }) => enabled.has(ifname));
  const names = guarded.map(({ ifname }) => ifname);
  await writeFile(getRecordFile(host), names.join('\n'));
  const selectNames = (isBridge: boolean) =>
    guarded
      .filter(({ linkinfo }) => (linkinfo?.info_kind === 'bridge') === isBridge)
      .map(({ ifname }) => `"${ifname}"`);
  const macs = links.flatMap(({ address = '' }) => (/^(\w\w:){5}\w\w$/.test(address) ? [address] : []));
  const forward = [
    ...HOST_MSS_RULES,
    `oifname "${DEVICES.host}" ct state established,related accept`,
    // These packets belong to port forwards.
    `oifname "${DEVICES.host}" ct status dnat accept`,
    `oifname "${DEVICES.host}" drop`,
    ...matchAny('iifname', selectNames(false), 'drop'),
    // With br_netfilter, bridged packets pass this hook too. Routed packets are addressed to one of the host's devices.
    ...matchAny('iifname', selectNames(true), `ether daddr ${formatSet(macs)} drop`),
  ];
  const toResolver = `ip daddr ${HOST_ADDRESS} meta l4proto { tcp, udp } th dport ${RESOLVER_PORT}`;
  const chains = [
    { name: 'outbound', hook: SOURCE_NAT_HOOK, rules: [`ip saddr ${TRANSIT_ADDRESS} masquerade`] },
    { name: 'forward', hook: filterHook('forward', 0), rules: forward },
    OUTBOUND_PROBE_CHAIN,
    { name: 'input', hook: filterHook('input', 0), rules: [`${toResolver} iifname != "${DEVICES.host}" drop`] },
  ];
  await loadTable({ family: 'ip', name: NAT_TABLE, chains });
  for (const name of [DEVICES.host, ...names]) await writeFile(getForwardingFile(name), '1');
};

/** Deletes the link, and disables forwarding where `applyHostForwarding` enabled it. */
export const removeUplink = async (host: Host): Promise<void> => {
  await deleteDevice(host, ['host', DEVICES.host]);
  for (const name of await readEnabledDevices(host))
    if (await isForwarding(name)) await writeFile(getForwardingFile(name), '0');
  await rm(getRecordFile(host), { force: true });
};

const getRecordFile = (host: Host): string => join(host.runDir, 'forwarding');
const getForwardingFile = (device: string): string => `/proc/sys/net/ipv4/conf/${device}/forwarding`;
const isForwarding = async (device: string): Promise<boolean> =>
  (await readFile(getForwardingFile(device), 'utf8').catch(() => '')) === '1\n';

/** Returns the devices that forward packets only because of this service. */
const readEnabledDevices = async (host: Host): Promise<string[]> =>
  (await isForwarding('all')) ? [] : ((await readFileIfExists(getRecordFile(host))) ?? '').split('\n').filter(Boolean);
