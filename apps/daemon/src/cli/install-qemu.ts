/** Installs QEMU and restic with apt for `quorated node enable`. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { probeQemu } from '@quorate/qemu/probe';
import { findRestic } from '@quorate/restic/commands';

/** Image imports need the decompressors, and systemd needs D-Bus to run them in a sandbox. */
const IMPORT_PACKAGES = ['dbus', 'xz-utils', 'zstd'];
/** QEMU's recommended packages include desktop libraries: several hundred packages that a server does not need. */
const INSTALL = [
  'install',
  '--no-install-recommends',
  'qemu-system-x86',
  'qemu-utils',
  'ovmf',
  'swtpm',
  ...IMPORT_PACKAGES,
];
const INSTALL_COMMAND = `apt-get ${INSTALL.join(' ')}`;
const THEN_RETRY = 'then run "sudo quorated node enable" again.';
/** A new cloud host often holds the dpkg lock for unattended upgrades during its first minutes. */
const LOCK_WAIT_SECONDS = 300;
const APT_TIMEOUT_MS = 3_600_000;

export type QemuHost = {
  /** The environment for apt. Its `PATH` is where QEMU and apt are looked up. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly isRoot: boolean;
  /** Receives progress messages and the output of apt. */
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
  host.write(`installing QEMU: ${INSTALL_COMMAND}\n`);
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

/** Installs restic unless it is installed. VMs also run without restic, so a failure only causes a warning. */
export const ensureRestic = async (host: QemuHost): Promise<void> => {
  const isInstalled = (): boolean => findRestic(host.env['PATH'] ?? '') !== undefined;
  if (host.isRoot && !isInstalled()) {
    host.write('installing restic for VM backups\n');
    await runApt(host, ['update'])
      .then(() => runApt(host, ['install', '--no-install-recommends', 'restic', '--yes', '--no-remove']))
      .catch(() => undefined);
  }
  if (!isInstalled())
    host.write('warning: VM backups require restic. Install it, for example with "sudo apt-get install restic".\n');
};

const missing = (reason: string, hint: string): AppError =>
  new AppError('QEMU_MISSING', { message: `QEMU is not installed, and ${reason}`, hint });

const findQemuVersion = async ({ env }: QemuHost): Promise<string | null> => {
  // A fixed accelerator skips the KVM probe, which is the only user of `dir`.
  const qemu = await probeQemu({ searchPath: env['PATH'] ?? '', accel: 'tcg', dir: '' }, new AbortController().signal);
  return qemu?.version ?? null;
};

/** Runs apt-get without prompts, and passes its output to `host.write`. Throws if the host has no apt-get. */
export const runApt = async (host: QemuHost, args: readonly string[]) => {
  const inherited = Object.fromEntries(
    Object.entries(host.env).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  );
  // On Ubuntu, needrestart would restart quorated after a library update, without checking the quorum.
  const env = { ...inherited, DEBIAN_FRONTEND: 'noninteractive', NEEDRESTART_SUSPEND: '1' };
  const options = {
    env,
    timeoutMs: APT_TIMEOUT_MS,
    onOutput: (_stream: string, chunk: Buffer) => host.write(chunk.toString()),
  };
  try {
    return await exec('apt-get', [...args, '--quiet', '-o', `DPkg::Lock::Timeout=${LOCK_WAIT_SECONDS}`], options);
  } catch (error) {
    if (!isAppError(error, 'UNSUPPORTED')) throw error;
    throw missing(
      'this host has no apt-get',
      `Install the packages of your distribution that provide qemu-system-x86_64 and qemu-img, ${THEN_RETRY}`,
    );
  }
};
