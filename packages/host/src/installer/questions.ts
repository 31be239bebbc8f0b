/**
 * Asks for the settings of an installation, and describes the result. The questions are plain lines, which work on every
 * serial console and with screen readers.
 */
import { PASSWORD_LENGTH } from '@quorate/core/access/password';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { findInterface, listGateways } from '@quorate/core/hosts/network/config';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { listGatewayWarnings } from '@quorate/core/hosts/network/validate';
import { parseInvitation } from '@quorate/core/join/invitation';
import { formatBytes } from '@quorate/core/text/format';
import { planPartitions, type TargetDisk } from './disks';
import {
  type Hardware,
  HostNameSchema,
  type Installation,
  InvitationTextSchema,
  LAN_BRIDGE,
  type NetworkSettings,
  NetworkSettingsSchema,
  parseSetting,
  planInstallation,
  planNetwork,
  RootPasswordSchema,
  SshKeySchema,
  selectDisks,
  selectNics,
} from './settings';

export type Terminal = {
  readonly print: (text: string) => void;
  /** Returns the entered line. Throws AppError `CANCELLED` on Ctrl-C. */
  readonly readLine: (prompt: string, options: { readonly isSecret: boolean }) => Promise<string>;
};

type Ask = <T>(prompt: string, parse: (text: string) => T | Promise<T>, options?: { isSecret: boolean }) => Promise<T>;
type Dialog = { readonly ask: Ask; readonly terminal: Terminal };

/**
 * Asks all questions, shows the summary, and returns after the user has confirmed it. A wrong entry is asked for again.
 *
 * @throws AppError `CANCELLED`, or `UNSUPPORTED` if the host has no usable disk or no NIC.
 */
export const askForInstallation = async (terminal: Terminal, hardware: Hardware): Promise<Installation> => {
  const dialog = { ask: createAsk(terminal), terminal };
  terminal.print('\nNo disk is changed before you confirm the summary. Press Ctrl-C to start over.');
  const disks = await askForDisks(dialog, hardware.disks);
  const hostname = await dialog.ask('\nHost name: ', (text) => parseSetting(HostNameSchema, text, 'the host name'));
  const network = await askForNetwork(dialog, hardware.links);
  const root = await askForRootLogin(dialog);
  terminal.print('\nTo join a cluster, paste its invitation. You can also do that later in the browser.');
  const invitation = await dialog.ask('Invitation (optional): ', (text) =>
    text === '' ? undefined : parseSetting(InvitationTextSchema, text, ''),
  );
  const erase = disks.flatMap(({ confirmation }) => confirmation ?? []);
  const settings = { disks: disks.map(({ device }) => device.kname), erase, hostname, network, root, invitation };
  const installation = planInstallation(settings, hardware);
  terminal.print(describeInstallation(installation, hardware.disks));
  for (const { confirmation, device } of disks)
    if (confirmation !== null) await confirm(dialog, confirmation, `to destroy the data on ${device.kname}`);
  await confirm(dialog, 'install', 'to erase the disks and install Quorate');
  return installation;
};

/** Returns the summary that is shown before the disks are erased. It contains no secret. */
export const describeInstallation = (installation: Installation, allDisks: readonly TargetDisk[]): string => {
  const { disks, hostname, network, root, invitation, serialConsole } = installation;
  const bridge = findInterface(network, LAN_BRIDGE);
  const [, , system, state, vms] = planPartitions(disks).map(({ sizeMiB }) => formatBytes(sizeMiB * 2 ** 20));
  const login = ['password (console only)', ...(root.sshKeys.length === 0 ? [] : ['SSH key'])];
  const rows = {
    'Host name': hostname,
    Network: network.interfaces
      .map((entry) => (entry.type === 'bond' ? `${entry.name} (${entry.mode})` : entry.name))
      .join(', '),
    Address: bridge?.dhcp ? 'DHCP' : bridge?.addresses.join(),
    Gateway: listGateways(bridge?.routes ?? []).join(),
    MTU: bridge?.mtu,
    'DNS servers': bridge?.dns.join(', '),
    'NTP servers': bridge?.ntp.join(', '),
    Clock: `${new Date().toISOString().slice(0, 16).replace('T', ' ')} UTC (certificates require the correct time)`,
    'Root login': root.password === null ? 'SSH key only, so you cannot log in on the console' : login.join(' and '),
    'Serial port': serialConsole,
    Cluster: invitation === null ? 'choose in the browser' : `join ${parseInvitation(invitation).urls[0]}`,
    Layout: `${disks.length > 1 ? 'mirror (RAID 1)' : 'one disk'}: ${system} system, ${state} cluster data, ${vms} VMs`,
  };
  const others = allDisks.filter((disk) => disk.hasInstallation && !disks.includes(disk));
  return [
    '\nSummary',
    ...Object.entries(rows).flatMap(([name, value]) => (value ? [`  ${`${name}:`.padEnd(13)} ${value}`] : [])),
    ...(bridge === undefined ? [] : listGatewayWarnings(bridge, [])).map((warning) => `\nWarning: ${warning}`),
    '\nALL DATA ON THESE DISKS WILL BE ERASED. No other disk is changed.',
    ...disks.map((disk) => `  ${describeDisk(disk, 2)}`),
    ...others.map(
      ({ device }) => `\nWarning: ${device.kname} has another installation, which the firmware may boot first.`,
    ),
    '',
  ].join('\n');
};

const createAsk =
  ({ print, readLine }: Terminal): Ask =>
  async (prompt, parse, options = { isSecret: false }) => {
    for (;;) {
      const text = await readLine(prompt, options);
      try {
        return await parse(options.isSecret ? text : text.trim());
      } catch (error) {
        if (!isAppError(error) || error.code === 'CANCELLED') throw error;
        print(`Error: ${error.message}.`);
      }
    }
  };

const confirm = ({ ask }: Dialog, expected: string, purpose: string): Promise<void> =>
  ask(`Type "${expected}" ${purpose}: `, (text) => {
    if (text !== expected) throw rejection(`that is not "${expected}". Press Ctrl-C to cancel`);
  });

const rejection = (message: string): AppError => new AppError('INVALID_INPUT', { message });

const splitList = (text: string): string[] => text.split(/[\s,]+/).filter((item) => item !== '');

/** Replaces the numbers of a printed list with the names of its entries. */
const resolveNumbers = (text: string, names: readonly string[]): string[] =>
  splitList(text).map((item) => (/^[1-9]\d*$/.test(item) ? (names[Number(item) - 1] ?? item) : item));

/** Labels and models come from the disks, so they could contain a terminal's control sequences. */
const describeDisk = ({ device, contents, problem }: TargetDisk, indent: number): string => {
  const identity = [device.kname, formatBytes(device.size ?? 0), device.model, `ID ${device.id}`];
  const use = contents.length === 0 ? 'is blank' : `contains ${contents.join(', ')}`;
  return [identity.filter(Boolean).join('  '), problem === null ? use : `cannot be used: it ${problem}`]
    .map((line) => line.replace(/\p{Cc}/gu, '?'))
    .join(`\n${' '.repeat(indent + 2)}`);
};

const askForDisks = ({ ask, terminal }: Dialog, disks: readonly TargetDisk[]): Promise<TargetDisk[]> => {
  const usable = disks.filter(({ problem }) => problem === null);
  const lines = [
    ...usable.map((disk, index) => `  ${index + 1}. ${describeDisk(disk, 5)}`),
    ...disks.flatMap((disk) => (usable.includes(disk) ? [] : [`  -  ${describeDisk(disk, 5)}`])),
  ];
  terminal.print(`\nDisks\n${lines.join('\n')}`);
  if (usable.length === 0)
    throw new AppError('UNSUPPORTED', {
      message: 'the host has no usable disk of at least 32 GB',
      hint: 'Connect a disk. If the disks are behind a RAID controller, create a volume or select its HBA mode.',
    });
  terminal.print('Replicated storage requires a further disk, which you add later in the browser.');
  const paths = usable.map(({ device }) => device.kname);
  return ask('System disk, or two disks for a mirror (such as "1" or "1 2"): ', (text) =>
    selectDisks(resolveNumbers(text, paths), disks),
  );
};

const askForNetwork = async (dialog: Dialog, links: readonly HostLink[]): Promise<NetworkSettings> => {
  const { ask, terminal } = dialog;
  if (links.length === 0)
    throw new AppError('UNSUPPORTED', {
      message: 'the host has no wired NIC that Linux supports',
      hint: 'Enable a NIC in the firmware settings, or add a NIC.',
    });
  const describeLink = ({ name, macAddress, driver, state }: HostLink, index: number) =>
    `  ${index + 1}. ${name}  ${macAddress}  ${driver ?? ''}  ${state === 'up' ? 'connected' : 'no link'}`;
  terminal.print(`\nNICs\n${links.map(describeLink).join('\n')}`);
  const { shape } = NetworkSettingsSchema;
  const names = links.map(({ name }) => name);
  const suggested = links.findIndex(({ state }) => state === 'up') + 1 || 1;
  const interfaces = await ask(`NIC, or several NICs for a bond [${suggested}]: `, (text) =>
    selectNics(parseSetting(shape.interfaces, resolveNumbers(text || `${suggested}`, names), 'the list'), links),
  );
  const bond =
    interfaces.length > 1 &&
    (await ask('Bond mode, such as "802.3ad" for LACP [active-backup]: ', (text) => ({
      bond_mode: parseSetting(shape.bond_mode, text || undefined, 'the bond mode'),
    })));
  const vlan = await ask('VLAN ID (optional): ', (text) =>
    parseSetting(shape.vlan, text === '' ? undefined : Number(text), 'the VLAN ID'),
  );
  const checked = (settings: NetworkSettings): NetworkSettings => {
    planNetwork(settings, links);
    return settings;
  };
  const withMtu = await ask('MTU [1500]: ', (text) => {
    const mtu = parseSetting(shape.mtu, text === '' ? undefined : Number(text), 'the MTU');
    return checked({ interfaces, ...bond, vlan, mtu, address: 'dhcp', dns: [] });
  });
  const withAddress = await ask('Address with prefix length, such as 192.0.2.11/24 [dhcp]: ', (text) => {
    const address = parseSetting(shape.address, text.toLowerCase() || 'dhcp', 'the address');
    return checked({ ...withMtu, address });
  });
  if (withAddress.address === 'dhcp') return withAddress;
  const withGateway = await ask('Gateway (optional): ', (text) =>
    checked({ ...withAddress, gateway: parseSetting(shape.gateway, text || undefined, 'the gateway') }),
  );
  const { gateway = '' } = withGateway;
  return ask(`DNS servers ${gateway === '' ? '(optional)' : `[${gateway}]`}: `, (text) =>
    checked({ ...withGateway, dns: parseSetting(shape.dns, splitList(text || gateway), 'each DNS server') }),
  );
};

const askForRootLogin = async ({ ask, terminal }: Dialog) => {
  terminal.print('\nRoot needs a password, an SSH key or both. The password works only on the console.');
  terminal.print(`A password needs ${PASSWORD_LENGTH.min} characters or more. An attached keyboard has the US layout.`);
  const parsePassword = async (text: string) => {
    if (text === '') return undefined;
    parseSetting(RootPasswordSchema, text, 'the password');
    if ((await terminal.readLine('Retype the password: ', { isSecret: true })) === text) return text;
    throw rejection('the passwords do not match');
  };
  for (;;) {
    const password = await ask('Root password (optional): ', parsePassword, { isSecret: true });
    const keys = await ask('SSH public key (optional): ', (text) =>
      text === '' ? [] : [parseSetting(SshKeySchema, text, 'the entry')],
    );
    if (password !== undefined || keys.length > 0) return { password, ssh_keys: keys };
    terminal.print('Error: root could not log in without a password or a key.');
  }
};
