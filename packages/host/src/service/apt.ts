/** Reads from apt and dpkg which packages have updates, why some of them stay, and whether a newer kernel is installed. */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { type KeptBack, MAX_LISTED_PACKAGES, type PackageUpdate } from '@quorate/core/hosts/updates';
import { compareNatural } from '@quorate/core/text/natural-order';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { readFileStamp } from '@quorate/kit/file-stamp';
import { shareNextRun } from '@quorate/kit/mutex';
import { type HostContext, runOrThrow } from './context';

type Runner = Pick<HostContext, 'run'>;
/** A kernel as `uname -r` names it, and the version of its package if that is known. */
type Kernel = { readonly release: string; readonly version: string | undefined };
type Source = { readonly name: string; readonly isSecurity: boolean; readonly priority: number };

export const APT_GET = '/usr/bin/apt-get';
/**
 * Matches the error of apt or dpkg if another program holds a lock. Callers retry, because apt's own option
 * `DPkg::Lock::Timeout` covers neither the package lists nor the downloaded packages.
 */
export const LOCK_ERROR = /^E: Could not get lock|^dpkg: error: .* locked by another process/m;
export const QUORATE_PACKAGES = ['quorate', 'quorate-runtime', 'quorate-appliance'];
/** Updates omit Quorate's packages. An upgrade installs them together, after it has checked the versions. */
export const APT_PREFERENCES = `Package: ${QUORATE_PACKAGES.join(' ')}\nPin: version *\nPin-Priority: -1\n\n`;
const NO_APT = 'the host has no apt, so its updates must be installed with its own package manager';
/** A default release is a pin too, and it excludes the security source unless it names that source. */
const WITHOUT_PINS = [
  'Dir::Etc::Preferences=/dev/null',
  'Dir::Etc::PreferencesParts=/dev/null',
  'APT::Default-Release=',
];
const DEFAULT_PRIORITY = 500;
const QUERY = { timeoutMs: 50_000, maxBytes: 16 * 2 ** 20 };
/** apt takes about a second to explain one package. The reasons of the remaining packages stay unknown. */
const EXPLAIN_FOR_MS = 20_000;

export const requireApt = (): void => {
  if (!existsSync(APT_GET)) throw new AppError('UNSUPPORTED', { message: NO_APT });
};

/** apt reads only one main preferences file, so the administrator's own file is appended to Quorate's. */
export const writePreferences = async (dir: string): Promise<string> => {
  const file = join(dir, 'preferences');
  await writeFileAtomic(file, APT_PREFERENCES + ((await readFileIfExists('/etc/apt/preferences')) ?? ''));
  return file;
};

/** apt takes seconds, so a result is kept until the packages or apt's configuration change. */
export const cacheByAptState = <Result>(read: () => Promise<Result>) => {
  let cached: { readonly stamp: string; readonly result: Result } | null = null;
  return shareNextRun(async (): Promise<Result> => {
    requireApt();
    const settings = await readdir('/etc/apt', { recursive: true }).catch(() => []);
    const paths = ['/var/lib/dpkg/status', '/var/lib/apt/lists', ...settings.map((name) => join('/etc/apt', name))];
    const stamp = (await Promise.all(paths.map(readFileStamp))).join();
    if (cached?.stamp !== stamp) cached = { stamp, result: await read() };
    return cached.result;
  });
};

/** Creates cached queries that do not change the host. They write apt's preferences to `dir`. */
export const createUpdateQueries = (context: Runner, dir: string) => {
  const readUpdates = cacheByAptState(async () => findUpdates(context, await writePreferences(dir)));
  const listUpdates = cacheByAptState(async () => {
    const { pending, keptBack } = await readUpdates();
    const deadline = performance.now() + EXPLAIN_FOR_MS;
    const packages: PackageUpdate[] = [];
    for (const update of keptBack) {
      const isCertain = ['held', 'pinned'].includes(update.keptBack.reason);
      const found = isCertain || performance.now() > deadline ? null : await findObstacle(context, dir, update.name);
      packages.push({ ...update, keptBack: found ?? update.keptBack });
    }
    return { packages: [...packages, ...pending].slice(0, MAX_LISTED_PACKAGES) };
  });
  return { readUpdates, listUpdates };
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

/**
 * Returns a sentence if a kernel of the running flavor is installed that is newer than the running one, or else null.
 *
 * @param running - The output of `uname -r` and of `uname -v`. In the latter, Debian names the version of the package,
 *   which shows an update that has kept the kernel's name.
 * @param bootFiles - The names of the files in /boot.
 */
export const findNewerKernel = async (
  context: Runner,
  running: { readonly release: string; readonly build: string },
  bootFiles: readonly string[],
): Promise<string | null> => {
  const releases = bootFiles
    .flatMap((file) => /^vmlinuz-(\d.*)$/.exec(file)?.[1] ?? [])
    .filter((release) => getFlavor(release) === getFlavor(running.release));
  if (releases.length === 0) return null;
  // On a host without dpkg, the kernels are compared by name.
  const listed = await context.run('dpkg-query', ['-W', 'linux-image-*'], {}).catch(() => null);
  const rows = [...(listed?.stdout.replaceAll('-unsigned', '').matchAll(/^linux-image-([^\s:]+)\S*\t(.+)/gm) ?? [])];
  const findVersion = (release: string) => rows.find(([, name]) => name === release)?.[2];
  const version = / Debian (\S+) \(/.exec(running.build)?.[1] ?? findVersion(running.release);
  const current = { release: running.release, version };
  let latest: Kernel = current;
  for (const release of releases) {
    const kernel = { release, version: findVersion(release) };
    if (await isNewerKernel(context, kernel, latest)) latest = kernel;
  }
  if (latest === current) return null;
  const field = latest.release === current.release ? 'version' : 'release';
  return `kernel ${latest[field]} is installed, but ${current[field]} is running`;
};

const getFlavor = (release: string): string => /-[a-z][a-z0-9-]*$/.exec(release)?.[0] ?? '';

const isNewerKernel = async ({ run }: Runner, a: Kernel, b: Kernel): Promise<boolean> => {
  if (a.version !== undefined && b.version !== undefined)
    return (await run('dpkg', ['--compare-versions', a.version, 'gt', b.version], {})).code === 0;
  const flavor = getFlavor(a.release);
  return compareNatural(a.release.replace(flavor, ''), b.release.replace(flavor, '')) > 0;
};

/**
 * A package is kept back if it has a newer candidate, with or without the host's pins, that an update does not install.
 * A source with a low priority is only for selected packages, so its versions count only if they are security updates.
 */
const findUpdates = async (context: Runner, preferences: string) => {
  const query = (...command: [string, ...string[]]) => runOrThrow(context, command, QUERY);
  const withPins = `Dir::Etc::Preferences=${preferences}`;
  const pending = parseSimulation(await query(APT_GET, '--simulate', '-o', withPins, 'upgrade', '--with-new-pkgs'));
  const sources = [
    ...(await query('apt-cache', 'policy')).matchAll(/^ *(-?\d+) (.+ Packages)$(?:\n +release .*)?/gm),
  ].map(([text, priority, name = '']) => ({ name, isSecurity: /security/i.test(text), priority: Number(priority) }));
  const listCandidates = async (options: readonly string[], among: readonly Source[]) => {
    const args = [...options, 'APT::Get::Always-Include-Phased-Updates=true'].flatMap((option) => ['-o', option]);
    return parsePolicy(await query('apt-cache', ...args, 'policy', '?upgradable'), among);
  };
  const allowed = await listCandidates([withPins], sources);
  const regularSources = sources.filter(({ isSecurity, priority }) => isSecurity || priority >= DEFAULT_PRIORITY);
  const candidates = new Map([...(await listCandidates(WITHOUT_PINS, regularSources)), ...allowed]);
  for (const name of [...QUORATE_PACKAGES, ...pending.map((update) => update.name)]) candidates.delete(name);
  const held = candidates.size === 0 ? [] : (await query('apt-mark', 'showhold')).split('\n');
  const findReason = (name: string, isPhased: boolean): KeptBack['reason'] => {
    if (held.includes(name)) return 'held';
    if (!allowed.has(name)) return 'pinned';
    return isPhased ? 'phased' : 'unknown';
  };
  const keptBack = [...candidates.values()]
    .map(({ isPhased, ...update }) => ({ ...update, keptBack: { reason: findReason(update.name, isPhased) } }))
    .sort((a, b) => Number(b.isSecurity) - Number(a.isSecurity) || compareNatural(a.name, b.name));
  return { pending, keptBack, hasLists: sources.length > 0 };
};

/**
 * Parses `apt-cache policy PACKAGES`, which lists the versions of each package with their sources, the latest first.
 * Returns the packages that have a newer version in one of `sources`.
 */
const parsePolicy = (output: string, sources: readonly Source[]) => {
  const blocks = output.matchAll(/^(\S+):\n +Installed: (\S+)\n +Candidate: (\S+)\n([\s\S]*?)^ \*\*\* /gm);
  return new Map(
    [...blocks].flatMap(([, name = '', installedVersion = '', newVersion = '', newerVersions = '']) => {
      const offering = sources.filter((source) => newerVersions.includes(source.name));
      const isSecurity = offering.some((source) => source.isSecurity);
      const update = { name, installedVersion, newVersion, isSecurity, isPhased: newerVersions.includes('(phased ') };
      return offering.length > 0 ? [[name, update] as const] : [];
    }),
  );
};

/** Simulates the installation of one package. Returns null if that shows no obstacle. */
const findObstacle = async ({ run }: Runner, dir: string, name: string): Promise<KeptBack | null> => {
  const preferences = `Dir::Etc::Preferences=${join(dir, 'preferences')}`;
  const { stdout } = await run(APT_GET, ['--simulate', '-o', preferences, 'install', name], QUERY);
  const removed = [...stdout.matchAll(/^Remv (\S+)/gm)].map(([, other]) => other);
  if (removed.length > 0) return { reason: 'conflict', detail: `would remove ${removed.join(', ')}`.slice(0, 256) };
  const [, other, relation = ''] = /^ +(\S+) : (\S+: .+)/m.exec(stdout) ?? [];
  if (other === undefined) return null;
  const reason = /^(Conflicts|Breaks)/.test(relation) ? 'conflict' : 'dependency';
  return { reason, detail: `${other} ${relation}`.slice(0, 256) };
};
