/**
 * `quorated install` switches this host to another Quorate release, and rolls back if the new release fails to start.
 * An administrator runs it, or `quorate-install.service` does when a rolling upgrade reaches this host.
 *
 * The original installation is never modified. Each later release gets its own directory, even if the version is the
 * same, and one symbolic link selects the release to start. The switch is therefore atomic and can be rolled back.
 */
import { mkdir, mkdtemp, readdir, readlink, rename, rm, symlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isLauncherDirectory, UPGRADES_DIR } from '@quorate/host/running-release';
import { HOST_UNIT, NETWORK_UNIT, restartUnit, systemctl, unitState } from '@quorate/host/systemd';
import { syncDirectory } from '@quorate/kit/atomic-file';
import { exec } from '@quorate/kit/exec';
import { randomHex } from '@quorate/kit/ids';
import { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import { findBundledNode, inheritRuntime } from '../modules/cluster/upgrade/bundled-runtime';
import { readEtcdChoice, writeEtcdChoice } from '../modules/cluster/upgrade/etcd-choice';
import { readInstallRequest, removeInstallRequest } from '../modules/cluster/upgrade/install-request';
import { unpackRelease } from '../modules/cluster/upgrade/uploaded-package';
import { clearLastError, readLastError } from './last-error';
import { readLocalState } from './local-daemon';
import { type ConfigOptions, loadConfigFromOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

/** The same time that a new etcd version gets to start, which is enough to load a large database. */
const START_TIMEOUT_MS = 180_000;
const POLL_INTERVAL_MS = 500;
/** The number of crashed processes after which the new release counts as failed. */
const MAX_CRASHES = 3;
const RUNNING_RELEASE_DIR = dirname(fileURLToPath(import.meta.url));
const ROLLBACK_HINT =
  'The previous release was restored. Run "journalctl -u quorated" to see the log of the failed release.';

export const installCommand = (): Command =>
  withConfigOptions(
    new Command('install').description(
      'Install a different Quorate release on this host and restart the replica. Rolls back if the new release fails to start.',
    ),
  )
    .argument(
      '[file]',
      'release archive (.tar.gz) or Debian package (.deb) (default: the package requested by a cluster upgrade)',
    )
    .addHelpText(
      'after',
      `
Example:
  sudo quorated install quorate_0.5.0_linux_amd64.tar.gz

If the archive bundles Node.js, the host switches to that Node.js, and a rollback restores the previous one.
This command upgrades only this host. For a rolling upgrade of all replicas, use "quorate upgrade".`,
    )
    .action((file: string | undefined, options: ConfigOptions) => runCommand(() => install(file, options)));

const install = async (file: string | undefined, options: ConfigOptions): Promise<void> => {
  if (!isLauncherDirectory(RUNNING_RELEASE_DIR))
    throw new AppError('UNSUPPORTED', {
      message: 'Quorate was not installed on this host from a Debian package or with install.sh',
      hint: 'Replace the installed files manually.',
    });
  const paths = resolvePaths((await loadConfigFromOptions(options)).config);
  const request = file === undefined ? await readInstallRequest() : null;
  if (file === undefined && request === null) return void process.stdout.write('no installation is pending\n');
  try {
    const failureRecorder: FailureRecorder = request && {
      write: async (version, reason) => {
        const choice = await readEtcdChoice(paths.dataDir);
        await writeEtcdChoice(paths.dataDir, { ...choice, failed: { attempt: request.attempt, version, reason } });
      },
    };
    const version = await switchRelease(resolve(file ?? request?.archive ?? ''), paths, failureRecorder);
    process.stdout.write(`installed Quorate ${version}\n`);
  } finally {
    if (request !== null) await removeInstallRequest();
  }
};

type Paths = Pick<ReturnType<typeof resolvePaths>, 'dataDir' | 'adminSocket'>;

/**
 * Records a failure, which the replica reports to the cluster upgrade after its restart. It is null for a manual
 * installation.
 */
type FailureRecorder = { readonly write: (version: string, reason: string) => Promise<void> } | null;

/**
 * Installs the archive and resolves to its version. On failure, records the reason, restores the previous release and
 * throws.
 */
const switchRelease = async (
  archive: string,
  { dataDir, adminSocket }: Paths,
  failureRecorder: FailureRecorder,
): Promise<string> => {
  const previousTarget = await readlink(CURRENT_LINK).catch(() => null);
  let version = 'another';
  let directory: string | null = null;
  const isRunning = (await unitState()) === 'active';
  try {
    const unpacked = await unpack(archive);
    version = unpacked.version;
    const previousPid = (await readLocalState(adminSocket))?.pid ?? null;
    await clearLastError(dataDir);
    directory = unpacked.directory;
    const releaseDir = join(UPGRADES_DIR, directory);
    if (findBundledNode(releaseDir) === null) await inheritRuntime(RUNNING_RELEASE_DIR, releaseDir);
    await flushToDisk(releaseDir);
    await setCurrentLink(directory);
    if (isRunning) await restartAndWatch({ dataDir, adminSocket }, previousPid);
  } catch (error) {
    const { message } = toAppError(error);
    await failureRecorder?.write(version, message);
    if (directory !== null) {
      await setCurrentLink(previousTarget);
      await rm(join(UPGRADES_DIR, directory), { recursive: true, force: true });
    }
    if (isRunning && (directory !== null || failureRecorder !== null)) await restartUnit().catch(() => undefined);
    throw error;
  }
  // Networks keep working during the restart. The command fails on a host that does not have the unit.
  for (const unit of [NETWORK_UNIT, HOST_UNIT]) await systemctl('try-restart', unit).catch(() => undefined);
  for (const entry of await readdir(UPGRADES_DIR))
    if (entry !== directory && entry !== 'current')
      await rm(join(UPGRADES_DIR, entry), { recursive: true, force: true });
  return version;
};

/** Flushes a new release to disk, so that a power failure after the switch cannot leave a truncated Node.js. */
const flushToDisk = async (releaseDir: string): Promise<void> => {
  const { code, stderr } = await exec('sync', ['--file-system', releaseDir], { timeoutMs: START_TIMEOUT_MS });
  if (code !== 0)
    throw new AppError('UNSUPPORTED', { message: `cannot write the new release to disk: ${stderr.trim()}` });
};

const CURRENT_LINK = join(UPGRADES_DIR, 'current');

/** Unpacks a release into a new directory, which appears atomically. */
const unpack = async (archive: string): Promise<{ readonly version: string; readonly directory: string }> => {
  await mkdir(UPGRADES_DIR, { recursive: true });
  const scratch = await mkdtemp(join(UPGRADES_DIR, 'new-'));
  try {
    const { parent, version } = await unpackRelease(archive, scratch, AbortSignal.timeout(START_TIMEOUT_MS));
    const directory = `${version}-${randomHex(4)}`;
    await rename(join(parent, 'quorate'), join(UPGRADES_DIR, directory));
    return { version, directory };
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
};

/**
 * Atomically points the `current` link to a release directory. Null removes the link, which selects the original
 * installation.
 */
const setCurrentLink = async (directory: string | null): Promise<void> => {
  if (directory === null) await rm(CURRENT_LINK, { force: true });
  else {
    await rm(`${CURRENT_LINK}.new`, { force: true });
    await symlink(directory, `${CURRENT_LINK}.new`);
    await rename(`${CURRENT_LINK}.new`, CURRENT_LINK);
  }
  await syncDirectory(UPGRADES_DIR);
};

/**
 * Restarts the unit, and resolves when a process other than `previousPid` serves. Throws if the release crashes or
 * times out.
 */
const restartAndWatch = async ({ dataDir, adminSocket }: Paths, previousPid: number | null): Promise<void> => {
  const deadline = performance.now() + START_TIMEOUT_MS;
  // Ignore systemctl's error, because systemd may still restart the daemon successfully. The loop below decides.
  await restartUnit().catch(() => undefined);
  const crashedPids = new Set<number>();
  while (performance.now() < deadline) {
    const state = await readLocalState(adminSocket);
    if (state?.stage === 'serving' && state.pid !== previousPid) return;
    const lastError = await readLastError(dataDir);
    if (lastError !== null) crashedPids.add(lastError.pid);
    if (crashedPids.size >= MAX_CRASHES || (await unitState()) === 'inactive')
      throw new AppError('UNSUPPORTED', {
        message: lastError?.message ?? 'the new release exits immediately after starting',
        hint: ROLLBACK_HINT,
      });
    await sleep(POLL_INTERVAL_MS);
  }
  throw new AppError('TIMEOUT', {
    message: `the new release did not become ready within ${START_TIMEOUT_MS / 1_000} seconds`,
    hint: ROLLBACK_HINT,
  });
};
