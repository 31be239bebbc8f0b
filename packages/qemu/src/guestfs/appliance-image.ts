/**
 * Provides the libguestfs appliance: a Linux kernel and a root file system with guestfsd. Distributions ship only a
 * list of packages, from which supermin assembles the appliance. See guestfs-internals(1).
 */
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readProcessStartTime } from '@quorate/kit/process-info';
import type { Launcher } from '../launcher';
import { HOST_ARCHITECTURE } from '../probe';
import { waitForProcessExit } from '../process';

/** A fixed appliance is a directory that already has the files `kernel`, `initrd` and `root`. */
type ApplianceSource = { readonly kind: 'fixed' | 'supermin'; readonly dir: string };
type BuildOptions = { readonly launcher: Launcher; readonly searchPath: string; readonly cacheDir: string };

const LIBRARY_DIRS = ['lib', 'lib64', `lib/${HOST_ARCHITECTURE}-linux-gnu`];
const BUILD_TIMEOUT_MS = 1_200_000;
const MAX_LOG_CHARS = 600;
const INSTALL_HINT = 'Run "sudo apt-get install --no-install-recommends libguestfs0" on that host.';

/** Looks for libguestfs next to each directory of `searchPath`, such as in /usr/lib for /usr/bin. */
export const findAppliance = (searchPath: string): ApplianceSource | null => {
  for (const binDir of searchPath.split(delimiter).filter((entry) => entry.startsWith('/')))
    for (const libraryDir of LIBRARY_DIRS) {
      const dir = join(binDir, '..', libraryDir, 'guestfs');
      if (existsSync(join(dir, 'appliance', 'root'))) return { kind: 'fixed', dir: join(dir, 'appliance') };
      if (existsSync(join(dir, 'supermin.d', 'daemon.tar.gz')))
        return { kind: 'supermin', dir: join(dir, 'supermin.d') };
    }
  return null;
};

/**
 * Returns the directory with the files `kernel`, `initrd` and `root`. supermin builds them in `cacheDir` on first use
 * and after the host's packages have changed. Calls must not overlap.
 *
 * @throws AppError `LIBGUESTFS_MISSING` if libguestfs is not installed or the build fails.
 */
export const prepareAppliance = async ({ launcher, searchPath, cacheDir }: BuildOptions): Promise<string> => {
  const source = findAppliance(searchPath);
  if (source === null)
    throw new AppError('LIBGUESTFS_MISSING', {
      message: 'libguestfs is not installed on the host',
      hint: INSTALL_HINT,
    });
  if (source.kind === 'fixed') return source.dir;
  const workDir = join(cacheDir, 'build');
  const logPath = join(workDir, 'supermin.log');
  const outputDir = join(cacheDir, 'appliance');
  await rm(workDir, { recursive: true, force: true });
  await mkdir(workDir, { recursive: true, mode: 0o700 });
  await writeFile(logPath, '');
  const command = [
    ...['env', `PATH=${searchPath}`, `TMPDIR=${workDir}`, 'TAR_OPTIONS=--no-same-owner'],
    ...['supermin', '--build', '--if-newer', '--lock', join(cacheDir, 'lock'), '--copy-kernel', '--format', 'ext2'],
    ...['--host-cpu', HOST_ARCHITECTURE, source.dir, '-o', outputDir],
  ];
  // The agent's own unit cannot read the kernel modules. The launcher reports no exit status, so a file marks success.
  // supermin removes a replaced appliance in the background, which the end of the helper's unit would interrupt.
  const pid = await launcher.helper({
    name: 'supermin',
    file: '/bin/sh',
    args: ['-c', '"$@" && touch build/done; rm -rf appliance.*', 'sh', ...command],
    cwd: cacheDir,
    logPath,
    readsKernelModules: true,
  });
  const startTime = await readProcessStartTime(pid);
  if (startTime !== null) await waitForProcessExit({ pid, startTime }, BUILD_TIMEOUT_MS);
  if (existsSync(join(workDir, 'done'))) return outputDir;
  const log = (await readFile(logPath, 'utf8')).trim().slice(0, MAX_LOG_CHARS);
  throw new AppError('LIBGUESTFS_MISSING', {
    message: `supermin failed to build the libguestfs appliance on the host: ${log || 'it did not finish'}`,
    hint: 'The host needs 1 GiB of free disk space and a kernel package, such as linux-image-amd64.',
  });
};
