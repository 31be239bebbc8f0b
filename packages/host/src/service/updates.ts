/** Lists and installs the updates of the operating system, and releases of Quorate, with apt. */

import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { version as readKernelBuild, release } from 'node:os';
import { join } from 'node:path';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import {
  type HostUpdates,
  MAX_UPDATE_LOG_LENGTH,
  type OfferedRelease,
  OfferedReleaseSchema,
  type PackageUpdate,
  type UpdateRequest,
  type UpdateRun,
} from '@quorate/core/hosts/updates';
import { HOUR_MS } from '@quorate/core/units';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import {
  APT_GET,
  cacheByAptState,
  createUpdateQueries,
  findNewerKernel,
  LOCK_ERROR,
  QUORATE_PACKAGES,
  requireApt,
  writePreferences,
} from './apt';
import { type HostContext, type HostHandlers, runOrThrow } from './context';

const UNIT = 'quorate-host-update.service';
const DPKG_FORMAT = `\${db:Status-Status} \${Package} \${Version}\\n`;
const ABSENT_PACKAGE = /^(not-installed|config-files) /;
const QUORATE_PACKAGE = new RegExp(`^(${QUORATE_PACKAGES.join('|')})$`);
const CEPH_CLIENT_PACKAGES = ['ceph-common', 'qemu-block-extra'];
export const CEPH_PACKAGES = [...CEPH_CLIENT_PACKAGES, 'ceph-mgr', 'ceph-mon', 'ceph-osd', 'nftables', 'python3-rados'];
const REFRESH_AFTER_MS = 24 * HOUR_MS;
const STALE_AFTER_DAYS = 3;
const KEEP_LOGS_MS = 90 * 24 * HOUR_MS;

/**
 * The script of a run. Its arguments are the action, the path of the run's files without a suffix, and the version for
 * `install-quorate`. `upgrade` never removes a package, and `--with-new-pkgs` lets it install a new kernel. Changed
 * configuration files are kept.
 */
export const APT_SCRIPT = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l LC_ALL=C.UTF-8
dir=$(dirname "$2")
log=$2.log
# Repeats a command for ten minutes while another program holds one of the locks of apt or dpkg.
with_locks() {
  attempts=0
  until "$@"; do
    status=$?
    [ $((attempts += 1)) -le 120 ] && tail -n 4 "$log" | grep -qE '${LOCK_ERROR.source}' || return $status
    echo 'Waiting for another program that uses apt or dpkg.' >&2
    sleep 5
  done
}
apt_once() { apt-get -q -y -o DPkg::Use-Pty=0 -o "Dir::Etc::Preferences=$dir/preferences" "$@"; }
apt() { with_locks apt_once "$@"; }
configure() { with_locks dpkg --force-confdef --force-confold --configure -a; }
fetch_lists() { apt_once update --error-on=any 2> "$1" || { cat "$1"; return 1; }; }
refresh() {
  with_locks fetch_lists "$2.errors" && rm -f "$2.errors" "$dir/refresh-errors" && touch "$dir/refreshed" && return
  mv "$2.errors" "$dir/refresh-errors"; return 1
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
  # This waits for another program's installation, whose packages would count as unfinished.
  apt check
  others=$(dpkg-query -W -f '${DPKG_FORMAT}' |
    awk '!/^installed / && !${ABSENT_PACKAGE} && $2 !~ ${QUORATE_PACKAGE} { printf " %s", $2 }')
  if [ -n "$others" ]; then
    echo "The installation of other packages has not finished:$others."
    echo 'Cancel the upgrade. Then update this host, or run "dpkg --configure -a" during a maintenance.'; return 1
  fi
  configure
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
  install) is_clean || configure; upgrade ;;
esac >> "$log" 2>&1
echo $? > "$2.new" && sync "$2.new" && mv "$2.new" "$2.exit"
`;

export const startUpdates = async (context: HostContext) => {
  const dir = join(context.stateDir, 'updates');
  await mkdir(dir, { recursive: true });
  const { readUpdates, listUpdates } = createUpdateQueries(context, dir);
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
      if (getAgeMs(await readRefreshedAt()) < REFRESH_AFTER_MS) return;
      await runUpdate({ id: `daily-${new Date().toISOString().slice(0, 10)}`, action: 'refresh' });
    },
  });

  const handlers: HostHandlers<'listUpdates' | 'runUpdate'> = { listUpdates, runUpdate };
  const observe = async (): Promise<HostUpdates> => {
    // The unit is queried first, so that a report that is not busy has the results of the last run.
    const { isBusy } = await readUnit(context);
    const errors = await readFileIfExists(join(dir, 'refresh-errors'));
    // If apt fails, the simulation below reports the reason.
    const offered = await findRelease().catch(() => null);
    const refreshedAt = await readRefreshedAt();
    const common = {
      ...(offered && { release: offered }),
      checkedAt: refreshedAt?.toISOString() ?? null,
      checkError: errors === null ? null : (/^E: (.+)/m.exec(errors)?.[1] ?? 'apt-get update failed').slice(0, 256),
      isBusy,
      rebootReason: await findRebootReason(context),
    };
    try {
      const { pending, keptBack, hasLists } = await readUpdates();
      const staleReason = findStaleReason(refreshedAt, hasLists);
      return {
        ...common,
        readOnlyReason: null,
        pending: pending.length,
        security: countSecurity(pending),
        ...(keptBack.length > 0 && { keptBack: { total: keptBack.length, security: countSecurity(keptBack) } }),
        ...(staleReason !== null && { staleReason }),
      };
    } catch (error) {
      return { ...common, readOnlyReason: toAppError(error).message.slice(0, 256), pending: 0, security: 0 };
    }
  };
  return { handlers, observe };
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

const countSecurity = (packages: readonly PackageUpdate[]): number =>
  packages.filter(({ isSecurity }) => isSecurity).length;

/** A time in the future comes from a wrong clock, so it does not count as recent. */
const getAgeMs = (time: Date | null): number => Math.abs(Date.now() - Number(time));

const findStaleReason = (refreshedAt: Date | null, hasLists: boolean): string | null => {
  if (refreshedAt === null) return null;
  if (!hasLists) return 'apt has no package lists';
  return getAgeMs(refreshedAt) > STALE_AFTER_DAYS * 24 * HOUR_MS ? `not checked for ${STALE_AFTER_DAYS} days` : null;
};

const findRebootReason = async (context: HostContext): Promise<string | null> => {
  const running = { release: release(), build: readKernelBuild() };
  const kernel = await findNewerKernel(context, running, await readdir('/boot').catch(() => []));
  if (kernel !== null) return kernel.slice(0, 256);
  if (!existsSync('/run/reboot-required')) return null;
  const packages = new Set((await readFileIfExists('/run/reboot-required.pkgs'))?.match(/\S+/g));
  return `${[...packages].join(', ') || 'an updated package'} requested a reboot`.slice(-256);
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
