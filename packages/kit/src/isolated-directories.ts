/**
 * Tracks the directories whose file system may hang, such as a storage pool on NFS, and finds the helper process that
 * `isolated-fs.ts` must use for a path. A path on the root file system or on that of the data directory needs no
 * helper, because the daemon cannot run without those.
 *
 * The registry is global state because it protects something global: the four libuv threads of this process.
 */
import { readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { systemClock } from './clock';
import { FileHelper, type FileHelperOptions, HANG_TIMEOUT_SECONDS } from './file-helper';
import { abandonDuringOutage } from './outage';

type Directory = {
  readonly path: string;
  readonly helper: FileHelper;
  dataDir: string;
  layout?: ReturnType<typeof readLayout>;
};

const LAYOUT_MAX_AGE_MS = 1_000;
const MAX_SYMBOLIC_LINKS = 40;
const directories = new Map<string, Directory>();

/** Registers a directory without accessing it. Call this before the first file operation. It is cheap to repeat. */
export const isolateDirectory = (dir: string, options: FileHelperOptions & { readonly dataDir: string }): void => {
  if (process.platform !== 'linux') return;
  const path = resolve(dir);
  const helper = directories.get(path)?.helper ?? new FileHelper(path, options);
  helper.options = { ...helper.options, ...options };
  directories.set(path, { ...directories.get(path), path, helper, dataDir: options.dataDir });
};

/** Detects hangs sooner from now on. A slow exit would delay a restart until the host's HA leases have expired. */
export const shortenHangTimeouts = (): void => {
  for (const { helper } of directories.values()) helper.options = { ...helper.options, timeoutSeconds: 2 };
};

/** Registers `alias` as another name for a path that has a helper. */
export const addAlias = (path: string, alias: string): void => {
  const directory = findDirectory(resolve(path));
  if (directory !== undefined && findDirectory(alias) === undefined)
    directories.set(alias, { path: alias, helper: directory.helper, dataDir: directory.dataDir });
};

/** Returns the helper that must access `path`, or null if this process may access it. */
export const findFileHelper = (path: string): FileHelper | null => {
  if (directories.size === 0) return null;
  const absolute = resolve(path);
  const directory = findDirectory(absolute);
  // The data directory and its parents need no helper, whatever the mount table says.
  if (directory === undefined || contains(absolute, directory.dataDir)) return null;
  if (directory.layout === undefined || performance.now() - directory.layout.readAtMs > LAYOUT_MAX_AGE_MS) {
    const previous = directory.layout;
    directory.layout = readLayout(directory);
    if (previous !== undefined && previous.mountId !== directory.layout.mountId) directory.helper.restartProbe();
  }
  return directory.layout.isOnSystemDisk(absolute) ? null : directory.helper;
};

/**
 * Runs work in which another process, such as `qemu-img`, accesses `paths`. The signal that `work` receives also aborts
 * when one of their file systems has hung for two more probe timeouts, so that a long copy survives a short stall. Values
 * that are not absolute paths are ignored.
 *
 * @throws The error of the registered directory if its file system hangs, and the errors of `work`.
 */
export const abortOnHang = async <T>(
  paths: readonly string[],
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const [path, ...others] = paths;
  if (path === undefined) return work(signal ?? new AbortController().signal);
  const helper = path.startsWith('/') ? findFileHelper(path) : null;
  if (helper === null) return abortOnHang(others, signal, work);
  const graceSeconds = 2 * (helper.options.timeoutSeconds ?? HANG_TIMEOUT_SECONDS);
  return helper.watch((hang) => {
    const findOutage = () => (helper.isHung ? hang.reason : undefined);
    return abandonDuringOutage({ clock: systemClock, signal, findOutage, graceSeconds }, (workSignal) =>
      abortOnHang(others, workSignal, work),
    ).catch((error: unknown) => Promise.reject(findOutage() ?? error));
  });
};

const contains = (parent: string, path: string): boolean =>
  parent === '/' || path === parent || path.startsWith(`${parent}/`);

/** The parents of a directory belong to it too, because they can be on the same mount. */
const findDirectory = (path: string): Directory | undefined => {
  const all = [...directories.values()];
  const [innermost] = all.filter((entry) => contains(entry.path, path)).sort((a, b) => b.path.length - a.path.length);
  const children = all.filter((entry) => contains(path, entry.path));
  return innermost ?? children.find(({ helper }) => !helper.isHung) ?? children[0];
};

/** Reads the mount table (proc_pid_mountinfo(5)). Only paths on the system's disks are accessed. */
const readLayout = ({ path: dir, dataDir }: Directory) => {
  const mounts = (tryOrNull(() => readFileSync('/proc/self/mountinfo', 'utf8')) ?? '')
    .split('\n')
    .filter(Boolean)
    .map((line) => {
      const [id, , device, , point = ''] = line.split(' ');
      const path = point.replace(/\\(\d{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)));
      return { id, device, path };
    })
    .sort((a, b) => a.path.length - b.path.length);
  const findMount = (path: string) => mounts.findLast((mount) => contains(mount.path, path));
  const systemDevices = ['/', tryOrNull(() => realpathSync(dataDir)) ?? dataDir].map((path) => findMount(path)?.device);
  const isSystemPath = (path: string): boolean => systemDevices.includes(findMount(path)?.device);
  const followLinks = (path: string, depth = 0): string => {
    const names = path.split('/');
    let parent = '/';
    for (const [index, name] of names.entries()) {
      const current = join(parent, name);
      const target =
        depth < MAX_SYMBOLIC_LINKS && isSystemPath(current) ? tryOrNull(() => readlinkSync(current)) : null;
      if (target !== null) return followLinks(resolve(parent, target, ...names.slice(index + 1)), depth + 1);
      parent = current;
    }
    return parent;
  };
  const realDir = followLinks(dir);
  return {
    readAtMs: performance.now(),
    mountId: findMount(realDir)?.id,
    isOnSystemDisk: (path: string): boolean =>
      isSystemPath(contains(dir, path) ? join(realDir, path.slice(dir.length)) : followLinks(path)),
  };
};
