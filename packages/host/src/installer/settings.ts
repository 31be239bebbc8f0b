/**
 * The settings of an installation, which come from an answer file or from the questions. `planInstallation` checks them
 * against the host, so that every mistake is found before a disk is changed.
 */
import { checkPassword } from '@quorate/core/access/password';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import {
  BOND_HASH_POLICIES,
  BOND_MODES,
  type HostNetworkConfig,
  HostNetworkConfigSchema,
  LACP_RATES,
  toGatewayRoutes,
} from '@quorate/core/hosts/network/config';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { requireValidNetwork } from '@quorate/core/hosts/network/validate';
import { parseInvitation } from '@quorate/core/join/invitation';
import { describeIssue } from '@quorate/core/text/validation';
import { findKeyProblem, splitKeyLines } from '@quorate/core/vms/authorized-keys';
import * as z from 'zod';
import { findSystemDiskProblem, type TargetDisk } from './disks';

export const LAN_BRIDGE = 'br0';
const BOND = 'bond0';

/** YAML reads a serial number that has only digits as a number, and would drop its leading zeros. */
const DiskNameSchema = z.string('must be text; put a serial number that consists of digits in quotes').min(1);
const IpSchema = z.union([z.ipv4(), z.ipv6()], 'must be an IP address');

/** The name is also that of the replica and the node, so it is one label of RFC 1123. */
export const HostNameSchema = z
  .string()
  .regex(
    /^(?!localhost$|\d+$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/,
    'must be 1 to 63 lowercase letters, digits and hyphens, without a domain, and must not be "localhost" or a number',
  );

export const NetworkSettingsSchema = z.strictObject({
  interfaces: z.array(z.string()).min(1, 'must name at least one NIC').max(4, 'must name at most four NICs'),
  bond_mode: z.enum(BOND_MODES).optional(),
  bond_hash_policy: z.enum(BOND_HASH_POLICIES).optional(),
  bond_lacp_rate: z.enum(LACP_RATES).optional(),
  mtu: z
    .int('must be a number from 1280 to 9216')
    .min(1280, 'must be at least 1280')
    .max(9216, 'must be at most 9216')
    .optional(),
  vlan: z
    .int('must be a number from 1 to 4094')
    .min(1, 'must be at least 1')
    .max(4094, 'must be at most 4094')
    .optional(),
  address: z.union(
    [z.literal('dhcp'), z.cidrv4(), z.cidrv6()],
    'must be "dhcp" or an IP address with a prefix length, such as 192.0.2.11/24',
  ),
  gateway: IpSchema.optional(),
  dns: z.array(IpSchema).max(8).default([]),
  ntp: z.array(z.string()).max(8).optional(),
});
export type NetworkSettings = z.output<typeof NetworkSettingsSchema>;

const withProblem = (findProblem: (text: string) => string | null) =>
  z.string().superRefine((text, context) => {
    const message = findProblem(text);
    if (message !== null) context.addIssue({ code: 'custom', message });
  });

export const RootPasswordSchema = withProblem((text) => {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: a console cannot type them, and chpasswd reads lines.
  if (/[\x00-\x1f\x7f]/.test(text)) return 'must not contain control characters';
  const verdict = checkPassword(text, { userName: '' });
  return verdict.ok ? null : verdict.reason;
});
export const SshKeySchema = withProblem(findKeyProblem);
export const InvitationTextSchema = withProblem((text) => {
  try {
    parseInvitation(text);
    return null;
  } catch (error) {
    if (isAppError(error)) return error.message;
    throw error;
  }
});

/** The complete hashes of yescrypt and SHA-512, as crypt(5) defines them. */
const PASSWORD_HASH =
  /^(\$y\$[./A-Za-z0-9]+\$[./A-Za-z0-9]{0,86}\$[./A-Za-z0-9]{43}|\$6\$(rounds=[1-9]\d+\$)?[^$:\s]{1,16}\$[./A-Za-z0-9]{86})$/;

const SettingsSchema = z.strictObject({
  disks: z.array(DiskNameSchema).min(1, 'must name one or two disks').max(2, 'must name one or two disks'),
  erase: z.array(DiskNameSchema).max(64).default([]),
  hostname: HostNameSchema,
  network: NetworkSettingsSchema,
  root: z
    .strictObject({
      password: RootPasswordSchema.optional(),
      password_hash: z
        .string()
        .regex(PASSWORD_HASH, 'must be the output of "openssl passwd -6" or "mkpasswd"')
        .optional(),
      ssh_keys: z.array(SshKeySchema).max(32).default([]),
    })
    .refine((root) => !(root.password && root.password_hash), 'must not have both password and password_hash')
    .refine(
      (root) => root.password || root.password_hash || root.ssh_keys.length > 0,
      'must have a password, a password_hash or ssh_keys',
    ),
  invitation: InvitationTextSchema.optional(),
  serial_console: z.enum(['ttyS0', 'ttyS1', 'none']).optional(),
  finish: z.enum(['reboot', 'poweroff']).default('reboot'),
});

/** What the installer has found on the host. */
export type Hardware = {
  readonly disks: readonly TargetDisk[];
  readonly links: readonly HostLink[];
  /** The serial port that gets a login prompt unless the settings name one, or null. */
  readonly serialConsole: string | null;
};

export type Installation = {
  readonly disks: readonly TargetDisk[];
  readonly hostname: string;
  readonly network: HostNetworkConfig;
  readonly links: readonly HostLink[];
  readonly root: {
    readonly password: { readonly text: string; readonly isHash: boolean } | null;
    readonly sshKeys: readonly string[];
  };
  readonly invitation: string | null;
  readonly serialConsole: string | null;
  readonly finish: 'reboot' | 'poweroff';
};

/**
 * Checks the content of an answer file, or the same structure from the questions.
 *
 * @throws AppError `INVALID_INPUT`, `HOST_NETWORK_INVALID`, or `CONFIRMATION_REQUIRED` if a disk has data and `erase`
 *   does not list it. No message contains a secret.
 */
export const planInstallation = (input: unknown, hardware: Hardware): Installation => {
  const { disks: names, erase, hostname, network, root, ...settings } = parseSetting(SettingsSchema, input, '');
  const disks = selectDisks(names, hardware.disks);
  const config = planNetwork(network, hardware.links);
  for (const disk of disks) requireEraseConfirmation(disk, erase);
  const password = root.password_hash ?? root.password;
  const serialConsole = settings.serial_console ?? hardware.serialConsole;
  return {
    disks,
    hostname,
    network: config,
    links: hardware.links,
    root: {
      password: password === undefined ? null : { text: password, isHash: root.password_hash !== undefined },
      sshKeys: root.ssh_keys.flatMap(splitKeyLines),
    },
    invitation: settings.invitation?.replace(/\s+/g, '') ?? null,
    serialConsole: serialConsole === 'none' ? null : serialConsole,
    finish: settings.finish,
  };
};

/**
 * Parses a value, and reports all of its problems in one error.
 *
 * @param subject - What the message calls the value. If it is empty, the message uses the path of each field.
 * @throws AppError `INVALID_INPUT`.
 */
export const parseSetting = <Schema extends z.ZodType>(schema: Schema, input: unknown, subject: string) => {
  const result = schema.safeParse(input, { error: (issue) => (issue.input === undefined ? 'is missing' : undefined) });
  if (result.success) return result.data;
  const problems = result.error.issues.map(({ path, message }) => describeIssue(subject || path.join('.'), message));
  throw invalid(problems.join('; '));
};

/**
 * Finds the disks by their serial number, WWN or device path.
 *
 * @throws AppError `INVALID_INPUT` if a disk does not exist or cannot hold the system.
 */
export const selectDisks = (names: readonly string[], available: readonly TargetDisk[]): TargetDisk[] => {
  const disks = names.map((name) => {
    const [disk, ...others] = available.filter(({ device }) => [device.id, device.wwn, device.kname].includes(name));
    if (disk !== undefined && others.length === 0) return disk;
    const ids = available.map(({ device }) => `${device.id} (${device.kname})`).join(', ');
    throw invalid(
      `the host has ${disk === undefined ? 'no' : 'more than one'} disk "${name}"; its disks are: ${ids || 'none'}`,
    );
  });
  const problem = findSystemDiskProblem(disks);
  if (problem !== null) throw invalid(problem);
  return disks;
};

/**
 * Converts the network settings to a bridge with the host's address, on top of an optional bond and an optional VLAN.
 *
 * @throws AppError `INVALID_INPUT` or `HOST_NETWORK_INVALID`.
 */
export const planNetwork = (settings: NetworkSettings, links: readonly HostLink[]): HostNetworkConfig => {
  const { address, gateway, dns, ntp, vlan, mtu } = settings;
  const bond = { mode: settings.bond_mode, hashPolicy: settings.bond_hash_policy, lacpRate: settings.bond_lacp_rate };
  const nics = selectNics(settings.interfaces, links);
  const isDhcp = address === 'dhcp';
  if (isDhcp && gateway !== undefined) throw invalid('network.gateway requires a static address');
  if (Object.values(bond).some(Boolean) && nics.length === 1)
    throw invalid('the settings of a bond require at least two interfaces');
  const uplink = nics.length > 1 ? BOND : nics[0];
  const port = vlan === undefined ? uplink : `vlan${vlan}`;
  const interfaces = [
    ...nics.map((name) => ({ type: 'ethernet', name })),
    ...(nics.length > 1 ? [{ type: 'bond', name: BOND, ports: nics, ...bond }] : []),
    ...(vlan === undefined ? [] : [{ type: 'vlan', name: port, parent: uplink, vlanId: vlan }]),
    {
      type: 'bridge',
      name: LAN_BRIDGE,
      ports: [port],
      dhcp: isDhcp,
      addresses: isDhcp ? [] : [address],
      routes: toGatewayRoutes(gateway === undefined ? [] : [gateway], []),
      dns,
      ntp,
    },
  ]
    // A port gets the MTU of its bridge or bond, but the parent of a VLAN needs its own.
    .map((entry) =>
      entry.name === LAN_BRIDGE || (entry.name === uplink && uplink !== port) ? { ...entry, mtu } : entry,
    );
  const config = parseSetting(HostNetworkConfigSchema, { interfaces }, 'the network');
  const readOnly = { network: null, dns: null, ntp: null };
  requireValidNetwork(config, { links: [...links], config: { interfaces: [] }, revision: '', trial: null, readOnly });
  return config;
};

/**
 * Returns the names of the NICs that have these names or MAC addresses.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const selectNics = (names: readonly string[], links: readonly HostLink[]): string[] => {
  const selected = names.map((name) => {
    const link = links.find((entry) => entry.name === name || entry.macAddress === name.toLowerCase());
    if (link !== undefined) return link.name;
    const known = links.map((entry) => `${entry.name} (${entry.macAddress})`).join(', ');
    throw invalid(`the host has no NIC "${name}"; its NICs are: ${known || 'none'}`);
  });
  if (new Set(selected).size < selected.length) throw invalid('the same NIC is listed twice');
  return selected;
};

/**
 * An installed host has another confirmation than its disks had before. An answer file that is still attached
 * therefore cannot erase the host when it boots from the image again.
 */
const requireEraseConfirmation = ({ device, confirmation, contents }: TargetDisk, erase: readonly string[]): void => {
  if (confirmation === null || erase.includes(confirmation)) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message: `disk ${device.id} (${device.kname}) contains ${contents.join(', ')}`,
    hint: `To keep the data, remove the installation medium or choose another disk. To destroy it, add "${confirmation}" to the list "erase" in the answer file.`,
  });
};

const invalid = (message: string): AppError =>
  new AppError('INVALID_INPUT', { message, hint: 'Correct the setting, and start the installation again.' });
