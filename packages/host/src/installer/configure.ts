/** Writes the files that turn a copy of the image into one host. */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { listNicAddresses } from '@quorate/core/hosts/network/nics';
import { renderNetworkFiles } from '@quorate/core/hosts/network/render';
import { withConfigFile } from '../service/network/files';
import { isUefi } from './disks';
import type { Installation } from './settings';

export type FileSystem = {
  readonly role: keyof typeof MOUNT_POINTS;
  readonly device: string;
  readonly uuid: string;
  readonly type: 'ext4' | 'vfat' | 'xfs';
};

export const MOUNT_POINTS = {
  root: '/',
  efi: '/boot/efi',
  state: '/var/lib/quorate',
  vms: '/var/lib/quorate/node/pools/local',
} as const;

/**
 * The last three fields of fstab(5). A host without its EFI partition or its VM disks still boots, so that the dashboard
 * can report the problem.
 */
const MOUNT_OPTIONS = {
  root: 'errors=remount-ro 0 1',
  efi: 'umask=0077,nofail 0 2',
  state: 'noatime,nodev,nosuid 0 2',
  vms: 'noatime,nodev,nosuid,nofail,x-systemd.before=local-fs.target 0 0',
} as const satisfies Record<FileSystem['role'], string>;

const CONFIG_HEADER = '# Quorate configuration. Run "quorated config show" to see all settings and their defaults.\n';

type BootFacts = { readonly kernelCommandLine: string; readonly isUefi: boolean };
type HostFile = { readonly text: string; readonly mode: number };

/** `target` is the directory on which the new root file system is mounted. */
export const configureSystem = async (
  target: string,
  installation: Installation,
  fileSystems: readonly FileSystem[],
) => {
  const boot = {
    kernelCommandLine: await readFile('/proc/cmdline', 'utf8'),
    isUefi: await isUefi(),
  };
  for (const [path, { text, mode }] of Object.entries(renderHostFiles(installation, fileSystems, boot))) {
    await mkdir(dirname(join(target, path)), { recursive: true, mode: mode === 0o600 ? 0o700 : 0o755 });
    await writeFile(join(target, path), text, { mode });
  }
};

/** Returns the files of the host by their absolute paths. */
export const renderHostFiles = (
  { hostname, network, links, root, invitation, serialConsole }: Installation,
  fileSystems: readonly FileSystem[],
  boot: BootFacts,
): Record<string, HostFile> => {
  const nics = listNicAddresses(network, links);
  const networkFiles = Object.entries(withConfigFile(renderNetworkFiles(network, links, nics), network, nics));
  const mounts = fileSystems.map(
    ({ role, uuid, type }) => `UUID=${uuid} ${MOUNT_POINTS[role]} ${type} ${MOUNT_OPTIONS[role]}\n`,
  );
  const nvmeId = randomUUID();
  const readable = {
    // systemd would derive the ID of a virtual server from its SMBIOS UUID, so a new installation would keep the old one.
    '/etc/machine-id': `${randomBytes(16).toString('hex')}\n`,
    '/etc/nvme/hostid': `${nvmeId}\n`,
    '/etc/nvme/hostnqn': `nqn.2014-08.org.nvmexpress:uuid:${nvmeId}\n`,
    '/etc/hostname': `${hostname}\n`,
    '/etc/hosts': `127.0.0.1 localhost\n127.0.1.1 ${hostname}\n::1 localhost ip6-localhost ip6-loopback\n`,
    '/etc/fstab': mounts.join(''),
    '/etc/default/grub.d/quorate.cfg': renderGrubDefaults(serialConsole, boot),
    ...Object.fromEntries(networkFiles.map(([name, text]) => [`/etc/systemd/network/${name}`, text])),
  };
  const secret = {
    '/etc/quorate/quorate.yaml': `${CONFIG_HEADER}etcd:\n  name: "${hostname}"\nnode:\n  enabled: true\n`,
    ...(root.sshKeys.length > 0 && { '/root/.ssh/authorized_keys': `${root.sshKeys.join('\n')}\n` }),
    ...(invitation !== null && { '/etc/quorate/invitation': `${invitation}\n` }),
  };
  const withMode = (files: Record<string, string>, mode: number) =>
    Object.entries(files).map(([path, text]) => [path, { text, mode }] as const);
  return Object.fromEntries([...withMode(readable, 0o644), ...withMode(secret, 0o600)]);
};

/** systemd starts a login prompt on every console of the kernel's command line. */
const renderGrubDefaults = (serialConsole: string | null, boot: BootFacts): string => {
  // As in the Debian Installer, the parameters after "---" are meant for the installed system. A shell reads this file.
  const [, kept = ''] = boot.kernelCommandLine.trim().split(/ ---(?: |$)/);
  const parameters = [
    // If the host is a VM, systemd would also offer SSH on a vsock.
    'systemd.ssh_auto=0',
    // Linux otherwise halts after a panic. The short form "panic=" would also disable the initramfs's rescue shell.
    'sysctl.kernel.panic=10',
    ...(serialConsole === null ? [] : [`console=${serialConsole},115200`, 'console=tty0']),
    ...kept.split(/\s+/).filter((parameter) => /^[\w.,:=/@+-]+$/.test(parameter)),
  ];
  // UEFI firmware redirects its own console to the serial port.
  const usesPort = serialConsole !== null && !boot.isUefi;
  return [
    '# Written by the installer of Quorate. Run "update-grub" after a change.',
    `GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX ${parameters.join(' ')}"`,
    `GRUB_TERMINAL="console${usesPort ? ' serial' : ''}"`,
    ...(usesPort ? [`GRUB_SERIAL_COMMAND="serial --unit=${serialConsole.slice('ttyS'.length)} --speed=115200"`] : []),
    'GRUB_DISABLE_OS_PROBER=true',
    '',
  ].join('\n');
};
