/**
 * `quorated install`: puts another Quorate in the place of the one that runs here, and goes back when it does not serve. Run by a person, or by the unit
 * `quorate-install.service` when it is this host's turn in an upgrade.
 *
 * What was installed stays as it is: whatever comes later has a directory of its own beside it, also where it is of the same version, and one link says which is
 * started. So nothing is ever half in place, and there is always a way back.
 */
import { mkdir, mkdtemp, readdir, readlink, rename, rm, symlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isLaunched, UPGRADES_DIR } from '@quorate/host/own-program';
import { restartUnit, unitState } from '@quorate/host/systemd';
import { syncDirectory } from '@quorate/kit/atomic-file';
import { exec } from '@quorate/kit/exec';
import { randomHex } from '@quorate/kit/ids';
import { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import { findBundledNode, inheritRuntime, updateStartScripts } from '../modules/cluster/upgrade/bundled-runtime';
import { readEtcdChoice, writeEtcdChoice } from '../modules/cluster/upgrade/etcd-choice';
import { unpackProgram } from '../modules/cluster/upgrade/given-program';
import { readOrder, removeOrder } from '../modules/cluster/upgrade/install-order';
import { clearLastError, readLastError } from './last-error';
import { readLocalState } from './local-daemon';
import { type ConfigOptions, loadFrom, withConfigOptions } from './options';
import { runCommand } from './print-error';

/** As long as a new etcd has: a large database is read anew. */
const TRIAL_MS = 180_000;
const LOOK_EVERY_MS = 500;
/** So often systemd starts it again before nobody believes in it any more. */
const DEATHS = 3;
const RUNNING_RELEASE_DIR = dirname(fileURLToPath(import.meta.url));
const TAKEN_BACK =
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
  sudo quorated install quorate_0.4.0_linux_amd64.tar.gz

If the archive bundles Node.js, the host switches to that Node.js, and a rollback restores the previous one.
This command upgrades only this host. For a rolling upgrade of all replicas, use "quorate upgrade".`,
    )
    .action((file: string | undefined, options: ConfigOptions) => runCommand(() => install(file, options)));

const install = async (file: string | undefined, options: ConfigOptions): Promise<void> => {
  if (!isLaunched(RUNNING_RELEASE_DIR))
    throw new AppError('UNSUPPORTED', {
      message: 'Quorate was not installed on this host from a Debian package or with install.sh',
      hint: 'Replace the installed files manually.',
    });
  const paths = resolvePaths((await loadFrom(options)).config);
  const order = file === undefined ? await readOrder() : null;
  if (file === undefined && order === null) return void process.stdout.write('no installation is pending\n');
  try {
    const note: Note = order && {
      write: async (version, why) => {
        const choice = await readEtcdChoice(paths.dataDir);
        await writeEtcdChoice(paths.dataDir, { ...choice, failed: { attempt: order.attempt, version, why } });
      },
    };
    const version = await replace(resolve(file ?? order?.archive ?? ''), paths, note);
    process.stdout.write(`installed Quorate ${version}\n`);
  } finally {
    if (order !== null) await removeOrder();
  }
};

type Paths = Pick<ReturnType<typeof resolvePaths>, 'dataDir' | 'adminSocket'>;

/** What an upgrade of the cluster is told by the replica when it starts again; null: a person did it, and reads it here. */
type Note = { readonly write: (version: string, why: string) => Promise<void> } | null;

/** Resolves to the version that runs now. Throws why the former one runs again, after `note` was told. */
const replace = async (archive: string, { dataDir, adminSocket }: Paths, note: Note): Promise<string> => {
  const former = await readlink(LINK).catch(() => null);
  let version = 'another';
  let directory: string | null = null;
  let restoreStartScripts = async (): Promise<void> => undefined;
  const isRunning = (await unitState()) === 'active';
  try {
    const unpacked = await unpack(archive);
    version = unpacked.version;
    const before = (await readLocalState(adminSocket))?.pid ?? null;
    await clearLastError(dataDir);
    directory = unpacked.directory;
    restoreStartScripts = await prepareRuntime(join(UPGRADES_DIR, directory), archive);
    await flushToDisk(join(UPGRADES_DIR, directory));
    await pointTo(directory);
    if (isRunning) await restartAndWatch({ dataDir, adminSocket }, before);
  } catch (error) {
    const { message } = toAppError(error);
    await note?.write(version, message);
    if (directory !== null) {
      await pointTo(former);
      await restoreStartScripts();
      await rm(join(UPGRADES_DIR, directory), { recursive: true, force: true });
    }
    if (isRunning && (directory !== null || note !== null)) await restartUnit().catch(() => undefined);
    throw error;
  }
  for (const left of await readdir(UPGRADES_DIR))
    if (left !== directory && left !== 'current') await rm(join(UPGRADES_DIR, left), { recursive: true, force: true });
  return version;
};

/**
 * Ensures that the release in `releaseDir` starts with its bundled Node.js, or with the current one if it has none.
 *
 * @returns A function that undoes the changes outside `releaseDir`.
 * @throws AppError `UNSUPPORTED` if the host's start scripts are outdated and cannot be replaced.
 */
const prepareRuntime = async (releaseDir: string, archive: string): Promise<() => Promise<void>> => {
  if (findBundledNode(releaseDir) === null) {
    await inheritRuntime(RUNNING_RELEASE_DIR, releaseDir);
    return async () => undefined;
  }
  return updateStartScripts(releaseDir, '/usr/bin').catch((cause: unknown) => {
    // The status of a cluster upgrade shows only the message, so the message includes the command.
    const problem = 'the start scripts in /usr/bin cannot be updated to use the bundled Node.js';
    throw new AppError('UNSUPPORTED', {
      message: `${problem}; run "sudo quorated install ${archive}" on this host`,
      cause,
    });
  });
};

/** Writes a new release to disk, so that a power failure after the switch cannot leave the host with a truncated Node.js. */
const flushToDisk = async (releaseDir: string): Promise<void> => {
  const { code, stderr } = await exec('sync', ['--file-system', releaseDir], { timeoutMs: TRIAL_MS });
  if (code !== 0)
    throw new AppError('UNSUPPORTED', { message: `cannot write the new release to disk: ${stderr.trim()}` });
};

const LINK = join(UPGRADES_DIR, 'current');

/** Into a directory of its own, which is there whole or not at all. */
const unpack = async (archive: string): Promise<{ readonly version: string; readonly directory: string }> => {
  await mkdir(UPGRADES_DIR, { recursive: true });
  const scratch = await mkdtemp(join(UPGRADES_DIR, 'new-'));
  try {
    const { parent, version } = await unpackProgram(archive, scratch, AbortSignal.timeout(TRIAL_MS));
    const directory = `${version}-${randomHex(4)}`;
    await rename(join(parent, 'quorate'), join(UPGRADES_DIR, directory));
    return { version, directory };
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
};

/** Null: what was installed. In one step, which a power cut finds done or not done. */
const pointTo = async (directory: string | null): Promise<void> => {
  if (directory === null) await rm(LINK, { force: true });
  else {
    await rm(`${LINK}.new`, { force: true });
    await symlink(directory, `${LINK}.new`);
    await rename(`${LINK}.new`, LINK);
  }
  await syncDirectory(UPGRADES_DIR);
};

/** Resolves once another process than `before` serves. Throws why it does not. */
const restartAndWatch = async ({ dataDir, adminSocket }: Paths, before: number | null): Promise<void> => {
  const until = performance.now() + TRIAL_MS;
  // What systemd thinks of it is looked at below: its first failure may be the last.
  await restartUnit().catch(() => undefined);
  const deaths = new Set<number>();
  while (performance.now() < until) {
    const state = await readLocalState(adminSocket);
    if (state?.stage === 'serving' && state.pid !== before) return;
    const last = await readLastError(dataDir);
    if (last !== null) deaths.add(last.pid);
    if (deaths.size >= DEATHS || (await unitState()) === 'inactive')
      throw new AppError('UNSUPPORTED', {
        message: last?.message ?? 'the new release exits immediately after starting',
        hint: TAKEN_BACK,
      });
    await sleep(LOOK_EVERY_MS);
  }
  throw new AppError('TIMEOUT', {
    message: `the new release did not become ready within ${TRIAL_MS / 1_000} seconds`,
    hint: TAKEN_BACK,
  });
};
