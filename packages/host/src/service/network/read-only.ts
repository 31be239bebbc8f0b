/** Detects the hosts on which Quorate must not, or cannot, change the network. */
import { readdir, readFile } from 'node:fs/promises';
import type { HostNetworkReport } from '@quorate/core/hosts/network/report';
import { exec } from '@quorate/kit/exec';
import { listNetworkdLinks } from './links';
import { TOOL_OPTIONS } from './tools';

const OTHER_MANAGERS = ['NetworkManager', 'connman', 'wicked', 'dhcpcd'];
const UNITS = [...OTHER_MANAGERS, 'systemd-networkd', 'systemd-resolved', 'systemd-timesyncd'];

/** Returns the reasons, as sentences for display. */
export const findReadOnlyReasons = async (): Promise<HostNetworkReport['readOnly']> => {
  const active = await listActiveUnits();
  return {
    network: await findNetworkReason(active),
    dns: active.includes('systemd-resolved')
      ? null
      : 'DNS settings require systemd-resolved, which is not running on this host',
    ntp: active.includes('systemd-timesyncd')
      ? null
      : 'NTP settings require systemd-timesyncd, which is not running on this host',
  };
};

const listActiveUnits = async (): Promise<string[]> => {
  const result = await exec('systemctl', ['is-active', ...UNITS], TOOL_OPTIONS).catch(() => null);
  const states = result?.stdout.split('\n') ?? [];
  return UNITS.filter((_, index) => states[index] === 'active' || states[index] === 'reloading');
};

const findNetworkReason = async (active: readonly string[]): Promise<string | null> => {
  const manager = OTHER_MANAGERS.find((name) => active.includes(name)) ?? (await findFileBasedManager());
  if (manager !== null) return `${manager} manages the network of this host, and Quorate requires systemd-networkd`;
  if (!active.includes('systemd-networkd')) return 'systemd-networkd is not running on this host';
  const enabled = await exec('systemctl', ['is-enabled', 'systemd-networkd'], TOOL_OPTIONS);
  if (enabled.stdout.trim() !== 'enabled') return 'systemd-networkd is not enabled, so it would not start at boot';
  if ((await listNetworkdLinks()) === null) return 'networkctl cannot reach systemd-networkd: install the package dbus';
  const ping = await exec('ping', ['-V'], TOOL_OPTIONS).catch(() => null);
  return ping?.code === 0 ? null : 'network changes are verified with ping: install the package iputils-ping';
};

const findFileBasedManager = async (): Promise<string | null> => {
  const generated = await readdir('/run/systemd/network').catch(() => []);
  if (generated.some((name) => name.includes('-netplan-'))) return 'Netplan';
  // ifupdown and ifupdown2 record the interfaces that they have brought up.
  const states = await Promise.all(
    ['ifstate', 'ifstatenew'].map((name) => readFile(`/run/network/${name}`, 'latin1').catch(() => '')),
  );
  const [ifupdown = '', ifupdown2 = ''] = states;
  return ifupdown2 !== '' || /^(?!lo=)./m.test(ifupdown) ? 'ifupdown' : null;
};
