/** Installs packages with apt for `quorated node enable` and `quorated install-recommended`. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { DNS_PROVIDERS } from '@quorate/core/api/acme';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { LOCK_ERROR } from '@quorate/host/service/apt';
import { exec } from '@quorate/kit/exec';
import { listUefiFirmware } from '@quorate/qemu/firmware/descriptors';
import { findExecutable, probeQemu } from '@quorate/qemu/probe';

/** A package counts as installed if one of its `programs` is on the PATH, or if `isInstalled` returns true. */
type FeaturePackage = {
  readonly name: string;
  /** A plural noun phrase. */
  readonly feature: string;
  readonly programs?: readonly string[];
  readonly isInstalled?: () => boolean;
};

const SMART_PACKAGE = { name: 'smartmontools', feature: 'alerts about failing disks', programs: ['smartctl'] };
/** The packages that `deploy/debian/quorate.control` recommends. */
export const RECOMMENDED_PACKAGES: readonly FeaturePackage[] = [
  { name: 'certbot', feature: 'ACME certificates', programs: ['certbot'] },
  ...DNS_PROVIDERS.map((provider) => ({
    name: `python3-certbot-dns-${provider}`,
    feature: `DNS-01 challenges with ${provider}`,
    isInstalled: () => existsSync(`/usr/lib/python3/dist-packages/certbot_dns_${provider}`),
  })),
  SMART_PACKAGE,
];
/** The packages that only some features of a node need. systemd needs D-Bus to run image imports in a sandbox. */
const NODE_PACKAGES: readonly FeaturePackage[] = [
  { name: 'xfsprogs', feature: 'pools on local disks', programs: ['mkfs.xfs'] },
  { name: 'mdadm', feature: 'mirrors', programs: ['mdadm'] },
  SMART_PACKAGE,
  { name: 'nfs-common', feature: 'NFS mounts', programs: ['mount.nfs'] },
  { name: 'ovmf', feature: 'UEFI guests', isInstalled: () => listUefiFirmware().length > 0 },
  { name: 'swtpm', feature: 'VMs with a TPM', programs: ['swtpm'] },
  { name: 'dbus', feature: 'image imports', programs: ['dbus-daemon', 'dbus-broker'] },
  { name: 'lzop', feature: 'imports of .vma.lzo backups', programs: ['lzop'] },
  { name: 'xz-utils', feature: 'imports of .xz images', programs: ['xz'] },
  { name: 'zstd', feature: 'imports of .zst files', programs: ['zstd'] },
  { name: 'restic', feature: 'VM backups', programs: ['restic'] },
];
/** QEMU's recommended packages include desktop libraries: several hundred packages that a server does not need. */
const INSTALL = ['install', '--no-install-recommends', 'qemu-system-x86', 'qemu-utils'];
const INSTALL_COMMAND = `apt-get ${INSTALL.join(' ')}`;
const THEN_RETRY = 'then run "sudo quorated node enable" again.';
/** A new cloud host often holds apt's locks for unattended upgrades during its first minutes. */
const LOCK_WAIT_MS = 600_000;
const LOCK_RETRY_MS = 2_000;
const APT_TIMEOUT_MS = 3_600_000;

export type QemuHost = {
  /** The environment for apt. Its `PATH` is where QEMU and apt are looked up. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly isRoot: boolean;
  /** Additional arguments for every run of apt-get. */
  readonly aptArgs?: readonly string[];
  /** Receives progress messages, and the output of apt if it fails. */
  readonly write: (text: string) => void;
};

/**
 * Installs QEMU without recommended packages, unless QEMU is already installed.
 *
 * @returns QEMU's version, such as "7.2.22".
 * @throws AppError `QEMU_MISSING`, with instructions, if the user is not root, the host has no apt, or apt fails.
 */
export const ensureQemu = async (host: QemuHost): Promise<string> => {
  const installed = await findQemuVersion(host);
  if (installed !== null) return installed;
  if (!host.isRoot) throw missing('installing it requires root', `Run "sudo ${INSTALL_COMMAND}", ${THEN_RETRY}`);
  host.write('installing QEMU with apt; this can take a few minutes\n');
  // One unreachable source makes the update fail although the others may have QEMU, so only the install decides.
  await runApt(host, ['update']);
  const { code, stderr } = await runApt(host, [...INSTALL, '--yes', '--no-remove']);
  if (code !== 0) {
    const reason = stderr.split('\n').find((line) => line.startsWith('E: ')) ?? `exit status ${code}`;
    throw missing(
      `apt-get failed (${reason})`,
      `Check that this host can reach its package mirror. Run "sudo ${INSTALL_COMMAND}", ${THEN_RETRY}`,
    );
  }
  const version = await findQemuVersion(host);
  if (version !== null) return version;
  throw new AppError('QEMU_MISSING', {
    message: 'apt-get installed QEMU, but qemu-system-x86_64 or qemu-img is not on the PATH or does not run',
    hint: `Check "qemu-system-x86_64 --version" and "qemu-img --version", ${THEN_RETRY}`,
  });
};

/** Installs the missing packages that only some features need. A failure is only a warning. */
export const ensureFeaturePackages = async (host: QemuHost, desired = NODE_PACKAGES): Promise<void> => {
  const packages = await listMissingPackages(host, desired);
  if (host.isRoot && packages.length > 0) {
    host.write(`installing ${packages.map(({ name }) => name).join(', ')}\n`);
    await runApt(host, ['update']).catch(() => undefined);
    // apt installs nothing if one of several packages is unavailable.
    for (const { name } of packages)
      await runApt(host, ['install', '--no-install-recommends', name, '--yes', '--no-remove']).catch(() => undefined);
  }
  for (const { name, feature } of await listMissingPackages(host, desired))
    host.write(`warning: ${feature} require ${name}. Install it, for example with "sudo apt-get install ${name}".\n`);
};

const listMissingPackages = async ({ env }: QemuHost, desired: readonly FeaturePackage[]) => {
  const packages = [];
  for (const { programs = [], isInstalled, ...entry } of desired) {
    const paths = await Promise.all(programs.map((program) => findExecutable(program, env['PATH'] ?? '')));
    if (!isInstalled?.() && paths.every((path) => path === null)) packages.push(entry);
  }
  return packages;
};

const missing = (reason: string, hint: string): AppError =>
  new AppError('QEMU_MISSING', { message: `QEMU is not installed, and ${reason}`, hint });

const findQemuVersion = async ({ env }: QemuHost): Promise<string | null> => {
  const qemu = await probeQemu(env['PATH'] ?? '', new AbortController().signal);
  return qemu?.version ?? null;
};

/**
 * Runs apt-get without prompts, and waits while another program holds one of its locks. Passes the output to
 * `host.write` if apt fails. Throws if the host has no apt-get.
 */
export const runApt = async (host: QemuHost, args: readonly string[]) => {
  const inherited = Object.fromEntries(
    Object.entries(host.env).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  );
  // On Ubuntu, needrestart would restart quorated after a library update, without checking the quorum.
  const env = { ...inherited, DEBIAN_FRONTEND: 'noninteractive', NEEDRESTART_SUSPEND: '1', LC_ALL: 'C.UTF-8' };
  const run = () => exec('apt-get', [...args, '--quiet', ...(host.aptArgs ?? [])], { env, timeoutMs: APT_TIMEOUT_MS });
  try {
    let result = await run();
    for (let waitedMs = 0; waitedMs < LOCK_WAIT_MS; waitedMs += LOCK_RETRY_MS) {
      // An earlier line can come from a package's own script.
      if (result.code === 0 || !LOCK_ERROR.test(result.stderr.trim().split('\n').slice(-4).join('\n'))) break;
      if (waitedMs === 0) host.write('waiting for another program that uses apt or dpkg\n');
      await sleep(LOCK_RETRY_MS);
      result = await run();
    }
    if (result.code !== 0) host.write(result.stdout + result.stderr);
    return result;
  } catch (error) {
    if (!isAppError(error, 'UNSUPPORTED')) throw error;
    throw missing(
      'this host has no apt-get',
      `Install the packages of your distribution that provide qemu-system-x86_64 and qemu-img, ${THEN_RETRY}`,
    );
  }
};
