import { AppError } from '@quorate/core/errors/app-error';
import { pathExists } from '@quorate/kit/atomic-file';
import { type ExecOptions, exec } from '@quorate/kit/exec';
import { runOrThrow } from '../context';

const DIRECTORIES = ['/usr/sbin', '/usr/bin', '/sbin', '/bin'];
/** The fixed locale keeps the output parseable. */
export const PROGRAM_ENV = { PATH: DIRECTORIES.join(':'), LC_ALL: 'C' };
const PROGRAM_BY_PACKAGE = {
  mdadm: 'mdadm',
  'nfs-common': 'mount.nfs',
  smartmontools: 'smartctl',
  xfsprogs: 'mkfs.xfs',
} as const;
type Package = keyof typeof PROGRAM_BY_PACKAGE;

/** Runs a program and returns its standard output. Throws like `runOrThrow`. */
export const run = (file: string, args: readonly string[], options: ExecOptions = {}): Promise<string> =>
  runOrThrow({ run: exec }, [file, ...args], { env: PROGRAM_ENV, timeoutMs: 120_000, maxBytes: 2 ** 22, ...options });

/** Waits until udev has read the devices again. Does nothing if udev is not running, because the wait would not end. */
export const refreshUdev = async (paths: readonly string[]): Promise<void> => {
  if (await pathExists('/run/udev/control')) await run('udevadm', ['trigger', '--settle', ...paths]);
};

export const hasProgram = async (program: string): Promise<boolean> =>
  (await Promise.all(DIRECTORIES.map((directory) => pathExists(`${directory}/${program}`)))).includes(true);

export const listMissingPackages = async (): Promise<string[]> => {
  const missing: string[] = [];
  for (const [name, program] of Object.entries(PROGRAM_BY_PACKAGE))
    if (!(await hasProgram(program))) missing.push(name);
  return missing;
};

/** Throws `UNSUPPORTED` unless the Debian packages are installed. */
export const requirePackages = async (...names: readonly Package[]): Promise<void> => {
  const missing = (await listMissingPackages()).filter((name) => names.includes(name as Package));
  if (missing.length === 0) return;
  throw new AppError('UNSUPPORTED', {
    message: `this operation requires ${missing.join(' and ')}, which the host does not have`,
    hint: `Run "sudo apt-get install --no-install-recommends ${missing.join(' ')}" on the host.`,
  });
};
