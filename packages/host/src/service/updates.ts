/** Lists and installs the updates of the operating system, and releases of Quorate, with apt. */
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import {
  type HostUpdates,
  MAX_LISTED_PACKAGES,
  MAX_UPDATE_LOG_LENGTH,
  type OfferedRelease,
  OfferedReleaseSchema,
  type PackageUpdate,
  type UpdateRequest,
  type UpdateRun,
} from '@quorate/core/hosts/updates';
import { compareNatural } from '@quorate/core/text/natural-order';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { readFileStamp } from '@quorate/kit/file-stamp';
import { runLoop } from '@quorate/kit/loop';
import { createMutex, shareNextRun } from '@quorate/kit/mutex';
import { type HostContext, type HostHandlers, runOrThrow } from './context';

const UNIT = 'quorate-host-update.service';
const APT_GET = '/usr/bin/apt-get';
const NO_APT = 'the host has no apt, so its updates must be installed with its own package manager';
const QUORATE_PACKAGES = ['quorate', 'quorate-runtime', 'quorate-appliance'];
/** Updates omit Quorate's packages. An upgrade installs them together, after it has checked the versions. */
export const APT_PREFERENCES = `Package: ${QUORATE_PACKAGES.join(' ')}\nPin: version *\nPin-Priority: -1\n\n`;
const DPKG_FORMAT = `\${db:Status-Status} \${Package} \${Version}\\n`;
const ABSENT_PACKAGE = /^(not-installed|config-files) /;
const QUORATE_PACKAGE = new RegExp(`^(${QUORATE_PACKAGES.join('|')})$`);
/** What apt offers changes only if one of these paths does. */
const APT_STATE = ['/var/lib/dpkg/status', '/var/lib/apt/lists', '/etc/apt/preferences', '/etc/apt/preferences.d'];
const CEPH_CLIENT_PACKAGES = ['ceph-common', 'qemu-block-extra'];
export const CEPH_PACKAGES = [...CEPH_CLIENT_PACKAGES, 'ceph-mgr', 'ceph-mon', 'ceph-osd', 'nftables', 'python3-rados'];
const HOUR_MS = 3_600_000;
const REFRESH_AFTER_MS = 24 * HOUR_MS;
const KEEP_LOGS_MS = 90 * 24 * HOUR_MS;

/**
 * The script of a run. Its arguments are the action, the path of the run's files without a suffix, and the version for
 * `install-quorate`. `upgrade` never removes a package, and `--with-new-pkgs` lets it install a new kernel. Changed
 * configuration files are kept.
 */
export const APT_SCRIPT = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l LC_ALL=C.UTF-8
dir=$(dirname "$2")
apt() { apt-get -q -y -o DPkg::Lock::Timeout=600 -o DPkg::Use-Pty=0 -o "Dir::Etc::Preferences=$dir/preferences" "$@"; }
refresh() {
  apt update --error-on=any 2> "$2.errors" && rm -f "$2.errors" "$dir/refresh-errors" && touch "$dir/refreshed" && return
  cat "$2.errors"; mv "$2.errors" "$dir/refresh-errors"; return 1
}
upgrade() {
  apt upgrade --with-new-pkgs -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}
# apt does nothing after an interrupted dpkg. Only "install" may repair that, because only then is the host drained.
# A package that fails again may be fixed by its update.
is_clean() { [ -z "$(dpkg --audit)" ]; }
# The existing package lists may be enough, so a failed refresh is not fatal. Installed packages keep their versions.
add() {
  base=$1; shift
  [ "$(dpkg-query -W -f '\${db:Status-Status}\\n' "$@" 2> /dev/null | grep -cx installed)" = $# ] && return
  refresh '' "$base"
  apt install --no-install-recommends --no-remove --no-upgrade -o Dpkg::Options::=--force-confold "$@"
}
# apt also prints "Hit" or "Get" for a source that it then rejects, for example because of its signature.
has_fetched_source() {
  for uri in $(awk '/^(Hit|Get):/ { print $2 }' "$1.log"); do
    grep '^E:' "$dir/refresh-errors" | grep -qF -e "$uri/" -e "$uri " || return 0
  done
  return 1
}
# A failed source must not block the updates from the others, but it must not hide missing security updates either.
download() {
  if ! refresh "$@"; then
    has_fetched_source "$2" || { echo 'No package source could be fetched.'; return 1; }
    if grep -qi '^E:.*security' "$dir/refresh-errors" && ! upgrade --simulate | grep -qE '^(Inst|Conf) '; then
      echo 'The source of security updates could not be fetched.'; return 1
    fi
  fi
  if is_clean; then upgrade --download-only; fi
}
# The host is not drained, so no other installed package may be configured, upgraded or removed.
# An explicit version overrides the pin. apt rejects a downgrade, a held package and a package that it cannot verify.
install_quorate() {
  others=$(dpkg-query -W -f '${DPKG_FORMAT}' |
    awk '!/^installed / && !${ABSENT_PACKAGE} && $2 !~ ${QUORATE_PACKAGE} { printf " %s", $2 }')
  if [ -n "$others" ]; then
    echo "The installation of other packages has not finished:$others."
    echo 'Cancel the upgrade. Then update this host, or run "dpkg --configure -a" during a maintenance.'; return 1
  fi
  dpkg --force-confdef --force-confold --configure -a
  packages=$(dpkg-query -W -f '${DPKG_FORMAT}' ${QUORATE_PACKAGES.join(' ')} 2> /dev/null |
    awk -v version="$1" '!${ABSENT_PACKAGE} { print $2 "=" version }')
  plan=$(apt install --simulate $packages) || { echo "$plan"; return 1; }
  others=$(echo "$plan" | awk '/^(Remv |Inst [^ ]+ \\[)/ && $2 !~ ${QUORATE_PACKAGE} { printf " %s", $2 }')
  if [ -n "$others" ]; then
    echo "Quorate $1 would upgrade or remove other packages:$others."
    echo 'Cancel the upgrade, and install the updates of this host first.'; return 1
  fi
  apt install --no-remove -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold $packages
}
case "$1" in
  install-quorate) install_quorate "$3" ;;
  install-ceph) add "$2" ${CEPH_PACKAGES.join(' ')} ;;
  install-ceph-client) add "$2" ${CEPH_CLIENT_PACKAGES.join(' ')} ;;
  refresh) refresh "$@" ;;
  download) download "$@" ;;
  install) is_clean || dpkg --force-confdef --force-confold --configure -a; upgrade ;;
esac >> "$2.log" 2>&1
echo $? > "$2.new" && sync "$2.new" && mv "$2.new" "$2.exit"
`;

export const startUpdates = async (context: HostContext) => {
  const dir = join(context.stateDir, 'updates');
  await mkdir(dir, { recursive: true });
  const listPending = cacheByAptState(() => simulateUpgrade(context, dir));
  const findRelease = cacheByAptState(() => readOfferedRelease(context));
  const mutex = createMutex();
  const runUpdate = (run: UpdateRequest): Promise<UpdateRun> =>
    mutex(() => advanceRun(context, dir, run), context.signal);
  const readRefreshedAt = async (): Promise<Date | null> =>
    (await stat(join(dir, 'refreshed')).catch(() => null))?.mtime ?? null;
  const firstRefreshAt = performance.now() + HOUR_MS / 2;
  runLoop({
    name: 'package-lists',
    everyMs: HOUR_MS,
    signal: context.signal,
    logger: context.logger,
    run: async () => {
      // Directly after an installation, other programs need apt's lock.
      if (!existsSync(APT_GET) || performance.now() < firstRefreshAt) return;
      if (Date.now() - Number(await readRefreshedAt()) < REFRESH_AFTER_MS) return;
      await runUpdate({ id: `daily-${new Date().toISOString().slice(0, 10)}`, action: 'refresh' });
    },
  });

  const handlers: HostHandlers<'listUpdates' | 'runUpdate'> = {
    listUpdates: async () => ({ packages: (await listPending()).slice(0, MAX_LISTED_PACKAGES) }),
    runUpdate,
  };
  const observe = async (): Promise<HostUpdates> => {
    // The unit is queried first, so that a report that is not busy has the results of the last run.
    const { isBusy } = await readUnit(context);
    const errors = await readFileIfExists(join(dir, 'refresh-errors'));
    // If apt fails, the simulation below reports the reason.
    const offered = await findRelease().catch(() => null);
    const common = {
      ...(offered && { release: offered }),
      checkedAt: (await readRefreshedAt())?.toISOString() ?? null,
      checkError: errors === null ? null : (/^E: (.+)/m.exec(errors)?.[1] ?? 'apt-get update failed').slice(0, 256),
      isBusy,
      rebootReason: await findRebootReason(),
    };
    try {
      const packages = await listPending();
      const security = packages.filter(({ isSecurity }) => isSecurity).length;
      return { ...common, readOnlyReason: null, pending: packages.length, security };
    } catch (error) {
      return { ...common, readOnlyReason: toAppError(error).message.slice(0, 256), pending: 0, security: 0 };
    }
  };
  return { handlers, observe };
};

/**
 * Parses the output of `apt-get --simulate`, whose lines have the form `Inst NAME [OLD] (NEW ORIGINS [ARCH])`. A package
 * that has only a `Conf` line was left unconfigured by a failed installation, and is pending too.
 */
export const parseSimulation = (output: string): PackageUpdate[] => {
  const packages = new Map<string, PackageUpdate>();
  for (const match of output.matchAll(/^(Inst|Conf) (\S+) (?:\[(\S+)\] )?\((\S+) (.*)\)/gm)) {
    const [, action, name = '', oldVersion = null, newVersion = '', origins = ''] = match;
    if (action === 'Conf' && packages.has(name)) continue;
    const installedVersion = action === 'Conf' ? newVersion : oldVersion;
    packages.set(name, { name, installedVersion, newVersion, isSecurity: /security/i.test(origins) });
  }
  return [...packages.values()].sort((a, b) => compareNatural(a.name, b.name));
};

/** Returns null unless the host has the package `quorate`, and apt offers one version for all of Quorate's packages. */
export const readOfferedRelease = async (context: Pick<HostContext, 'run'>): Promise<OfferedRelease | null> => {
  // dpkg-query fails if the host lacks one of the packages, but it still lists the others.
  const { stdout } = await context.run('dpkg-query', ['-W', '-f', DPKG_FORMAT, ...QUORATE_PACKAGES], {});
  const present = stdout
    .split('\n')
    .flatMap((line) => (line === '' || ABSENT_PACKAGE.test(line) ? [] : [line.split(' ')]));
  if (present.length === 0) return null;
  const names = present.map(([, name = '']) => name);
  const records = await runOrThrow(context, ['apt-cache', 'show', '--no-all-versions', ...names], {
    timeoutMs: 30_000,
  });
  const readField = (field: string) =>
    [...records.matchAll(new RegExp(`^${field}: (.+)`, 'gm'))].map(([, value]) => value);
  const versions = readField('Version');
  if (versions.length !== names.length || new Set(versions).size > 1) return null;
  const offered = OfferedReleaseSchema.safeParse({
    version: versions[0],
    isInstalled: present.every(([status, , version]) => status === 'installed' && version === versions[0]),
    upgradesFrom: readField('Quorate-Upgrades-From')[0],
    etcdVersion: readField('Quorate-Etcd-Version')[0] ?? null,
  });
  return offered.data ?? null;
};

/** Returns the newest installed kernel of the running flavor if it is newer than the running one, and otherwise null. */
export const findNewerKernel = (running: string, bootFiles: readonly string[]): string | null => {
  const getFlavor = (version: string): string => /-([a-z][a-z0-9-]*)$/.exec(version)?.[1] ?? '';
  const installed = bootFiles.flatMap((file) => /^vmlinuz-(.+)$/.exec(file)?.[1] ?? []);
  const newest = installed
    .filter((version) => getFlavor(version) === getFlavor(running))
    .sort(compareNatural)
    .at(-1);
  return newest !== undefined && compareNatural(newest, running) > 0 ? newest : null;
};

const findRebootReason = async (): Promise<string | null> => {
  const kernel = findNewerKernel(release(), await readdir('/boot').catch(() => []));
  if (kernel !== null) return `kernel ${kernel} is installed, but ${release()} is running`.slice(0, 256);
  if (!existsSync('/run/reboot-required')) return null;
  const packages = new Set((await readFileIfExists('/run/reboot-required.pkgs'))?.match(/\S+/g));
  return `${[...packages].join(', ') || 'an updated package'} requested a reboot`.slice(-256);
};

const requireApt = (): void => {
  if (!existsSync(APT_GET)) throw new AppError('UNSUPPORTED', { message: NO_APT });
};

/** apt reads only one main preferences file, so the administrator's own file is appended to Quorate's. */
const writePreferences = async (dir: string): Promise<string> => {
  const file = join(dir, 'preferences');
  await writeFileAtomic(file, APT_PREFERENCES + ((await readFileIfExists('/etc/apt/preferences')) ?? ''));
  return file;
};

/** apt takes seconds, so a result is kept until the installed or the available packages change. */
export const cacheByAptState = <Result>(read: () => Promise<Result>) => {
  let cached: { readonly stamp: string; readonly result: Result } | null = null;
  return shareNextRun(async (): Promise<Result> => {
    requireApt();
    const stamp = (await Promise.all(APT_STATE.map(readFileStamp))).join();
    if (cached?.stamp !== stamp) cached = { stamp, result: await read() };
    return cached.result;
  });
};

/** Lists the pending updates without changing the host. Writes apt's preferences to `dir`. */
export const simulateUpgrade = async (context: Pick<HostContext, 'run'>, dir: string): Promise<PackageUpdate[]> => {
  const preferences = `Dir::Etc::Preferences=${await writePreferences(dir)}`;
  const output = await runOrThrow(context, [APT_GET, '--simulate', '-o', preferences, 'upgrade', '--with-new-pkgs'], {
    timeoutMs: 50_000,
    maxBytes: 4 * 2 ** 20,
  });
  return parseSimulation(output);
};

const readUnit = async (context: HostContext) => {
  // systemd does not respond while an update restarts it, which must not count as a failed run.
  const unit = await runOrThrow(context, ['systemctl', 'show', '--property=ActiveState,Description', UNIT]).catch(
    (cause: unknown) =>
      Promise.reject(new AppError('HOST_SERVICE_UNREACHABLE', { message: 'systemd does not respond', cause })),
  );
  return { isBusy: !/^ActiveState=(inactive|failed)$/m.test(unit), description: /^Description=(.*)/m.exec(unit)?.[1] };
};

/** Starts a run unless it has a log, and returns its state. The log is created before the unit starts. */
const advanceRun = async (context: HostContext, dir: string, run: UpdateRequest): Promise<UpdateRun> => {
  requireApt();
  const { id, action } = run;
  const base = join(dir, id);
  // The unit is queried first, because it can finish between the two reads.
  const { isBusy, description: running } = await readUnit(context);
  const description = `Quorate host update ${id}`;
  const exitStatus = await readFileIfExists(`${base}.exit`);
  const log = (await readFileIfExists(`${base}.log`))
    ?.replaceAll(/.*\r(?!\n)|\r/g, '')
    .slice(100 - MAX_UPDATE_LOG_LENGTH);
  if (log !== undefined) {
    if (exitStatus !== null) return { state: exitStatus.trim() === '0' ? 'succeeded' : 'failed', log };
    if (isBusy && running === description) return { state: 'running', log };
    return { state: 'failed', log: `${log}\nThe run was interrupted, for example by a power failure.\n` };
  }
  if (isBusy) return { state: 'waiting', log: '' };
  await removeOldRuns(dir);
  await writePreferences(dir);
  await writeFileAtomic(join(dir, 'run.sh'), APT_SCRIPT);
  await writeFileAtomic(`${base}.log`, '');
  context.logger.info(run, 'starting apt');
  const args = [action, base, ...(run.action === 'install-quorate' ? [run.version] : [])];
  const options = ['--quiet', '--collect', `--unit=${UNIT}`, `--description=${description}`];
  await runOrThrow(context, ['systemd-run', ...options, '/bin/sh', join(dir, 'run.sh'), ...args]).catch(
    (error: unknown) => rm(`${base}.log`).then(() => Promise.reject(error)),
  );
  return { state: 'running', log: '' };
};

const removeOldRuns = async (dir: string): Promise<void> => {
  for (const name of (await readdir(dir)).filter((entry) => /\.(log|exit|new|errors)$/.test(entry)))
    if (Date.now() - (await stat(join(dir, name))).mtimeMs > KEEP_LOGS_MS) await rm(join(dir, name));
};
