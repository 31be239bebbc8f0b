/**
 * Checks the modes and owners of keys and data. A copy, an unpacked archive or a move to another file system can leave
 * them readable by other users.
 *
 * The check repairs the modes of the daemon's own files. It never changes owners or files that an administrator
 * supplies, because another program or user may depend on them. Those problems are reported with the command that fixes
 * them.
 */

import { constants, type Stats } from 'node:fs';
import { join } from 'node:path';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import type { HealthCheckFacts } from '@quorate/core/health/catalog';
import { shellQuote } from '@quorate/core/text/shell-quote';
import { access, chmod, lstat, readdir, realpath, stat } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';

/** A path with an unsafe mode or owner, and the shell command that fixes it. */
export type PermissionProblem = HealthCheckFacts['FILE_PERMISSIONS_UNSAFE']['problems'][number];

/** Permission bits that a path must not have. */
const NO_ACCESS = 0o077;
const NO_WRITE = 0o022;
/** Keys that an administrator supplies are often readable by a group on purpose, such as Debian's ssl-cert. */
const NO_WORLD_ACCESS = 0o027;
const GROUP_BITS = 0o070;
const STICKY = 0o1000;

/** A data directory with any other subdirectory is shared with something else, so its own mode is not changed. */
const OWN_DIRECTORIES = new Set(
  'backups ca config etcd etcd-saved files from-bucket history join lost+found node opened package pki quorated.lock recovery scans set-aside'.split(
    ' ',
  ),
);
const SECRET_FILES = new Set([
  'access-cache.json',
  'cluster-join-token',
  'pushed-join.json',
  'restoring.json',
  'setup-secret',
]);

type Rule = {
  readonly path: string;
  readonly forbidden: number;
  /** `own`: the daemon must be able to use the path, and repairs its mode. `supplied`: problems are only reported. */
  readonly kind: 'own' | 'supplied';
};

/** The configuration and paths that determine which files are checked. */
export type CheckedFiles = {
  readonly config: Config;
  readonly paths: Readonly<Record<'dataDir' | 'etcdDataDir' | 'caCertFile' | 'caKeyFile' | 'clusterKeyFile', string>>;
  readonly configFile: string | null;
  /** The directory of cluster backups that was last used, if it is known. */
  readonly backupDir?: string | undefined;
};

/**
 * Checks the files, repairs the modes that it can, and logs the repairs.
 *
 * @returns The problems that remain, each with the command that fixes it.
 * @throws AppError `FILE_PERMISSION_DENIED` if the daemon cannot read its own keys or data because another user owns
 *   them.
 */
export const checkFilePermissions = async (
  files: CheckedFiles,
  logger: Pick<Logger, 'warn'>,
): Promise<readonly PermissionProblem[]> => {
  const problems: PermissionProblem[] = [];
  const repaired: string[] = [];
  /** Paths with a wrong owner. The fix is recursive, so the paths below such a directory are not reported again. */
  const wrongOwnerPaths: string[] = [];
  for (const rule of [...(await listOwnRules(files)), ...listSuppliedRules(files)]) {
    const stats = await stat(rule.path).catch(() => null);
    if (stats === null) continue;
    const ownerProblem =
      rule.kind === 'own' && !wrongOwnerPaths.some((dir) => rule.path.startsWith(`${dir}/`))
        ? await checkOwner(rule.path, stats)
        : null;
    if (ownerProblem !== null) {
      problems.push(ownerProblem);
      wrongOwnerPaths.push(rule.path);
    }
    // A daemon that is not root reaches root's files through their group, or because everyone may read them.
    const isProvidedByRoot = rule.kind === 'own' && stats.uid === 0 && (process.getuid?.() ?? 0) !== 0;
    const forbidden = isProvidedByRoot ? rule.forbidden & ~GROUP_BITS : rule.forbidden;
    if ((stats.mode & forbidden) === 0) continue;
    const safeMode = stats.mode & 0o7777 & ~forbidden;
    const chgrp = isProvidedByRoot ? `chgrp ${process.getgid?.() ?? 0} ${shellQuote(rule.path)} && ` : '';
    if (rule.kind === 'own' && (await repairMode(rule.path, safeMode)))
      repaired.push(`${rule.path} (${formatMode(stats.mode)} to ${formatMode(safeMode)})`);
    else
      problems.push({
        path: rule.path,
        problem: `has mode ${formatMode(stats.mode)}`,
        command: `${chgrp}chmod ${formatMode(safeMode)} ${shellQuote(rule.path)}`,
      });
  }
  if (repaired.length > 0)
    logger.warn(
      { count: repaired.length, repaired: repaired.slice(0, 20) },
      'fixed file permissions that gave other users access to keys or data',
    );
  return problems;
};

const checkOwner = async (path: string, stats: Stats): Promise<PermissionProblem | null> => {
  const uid = process.getuid?.() ?? 0;
  if (stats.uid === uid) return null;
  const command = `chown -R ${uid}:${process.getgid?.() ?? 0} ${shellQuote(path)}`;
  const problem = `belongs to user ${stats.uid}, but Quorate runs as user ${uid}`;
  const isReadable = await succeeds(access(path, constants.R_OK));
  if (!isReadable)
    throw new AppError('FILE_PERMISSION_DENIED', {
      message: `${path} ${problem}`,
      hint: `Run "sudo ${command}", or start Quorate as user ${stats.uid}.`,
      data: { path },
    });
  // Root can read every file anyway, and may provide a key to a daemon that runs as another user.
  return stats.uid === 0 ? null : { path, problem, command };
};

/**
 * Sets the mode and returns whether that worked. Some file systems accept chmod and ignore it, so the result is
 * verified. Symbolic links are skipped, because their targets may not belong to the daemon.
 */
const repairMode = async (path: string, mode: number): Promise<boolean> => {
  try {
    if ((await lstat(path)).isSymbolicLink()) return false;
    await chmod(path, mode);
    return ((await stat(path)).mode & 0o777) === (mode & 0o777);
  } catch {
    return false;
  }
};

const listOwnRules = async ({ paths, backupDir }: CheckedFiles): Promise<readonly Rule[]> => {
  const dataDir = await resolvePath(paths.dataDir);
  const entries = await listEntries(dataDir);
  const directories = entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
  const isSticky = (((await stat(dataDir).catch(() => null))?.mode ?? 0) & STICKY) !== 0;
  const isShared = isSticky || directories.some((name) => !OWN_DIRECTORIES.has(name));
  const ownRule = (path: string, forbidden = NO_ACCESS): Rule => ({ path, forbidden, kind: 'own' });
  const etcdDir = await resolvePath(paths.etcdDataDir);
  const backups =
    backupDir === undefined
      ? []
      : (await listEntries(backupDir))
          .filter(({ name }) => parseSnapshotTime(name) !== null)
          .map(({ name }) => join(backupDir, name));
  const rules: readonly Rule[] = [
    ...(isShared ? [] : [ownRule(dataDir)]),
    ...(isShared && !isSticky ? [{ path: dataDir, forbidden: NO_WRITE, kind: 'supplied' } as const] : []),
    ...directories
      .filter((name) => OWN_DIRECTORIES.has(name) && name !== 'lost+found')
      .map((name) => ownRule(join(dataDir, name))),
    ...entries.filter(({ name }) => SECRET_FILES.has(name)).map(({ name }) => ownRule(join(dataDir, name))),
    ownRule(join(dataDir, 'identity.json'), NO_WRITE),
    ownRule(join(dataDir, 'node', 'node.json')),
    // Each QEMU process runs in a subdirectory of these directories. Only these
    // modes keep a process away from the sockets and consoles of other VMs.
    ...['vms', 'boot-tests'].map((name) => ownRule(join(dataDir, 'node', name))),
    ownRule(paths.caCertFile, NO_WRITE),
    ownRule(paths.caKeyFile),
    ownRule(paths.clusterKeyFile),
    ...(await listTree(join(dataDir, 'pki'))).map((path) =>
      ownRule(path, /\.(crt|crl)$/.test(path) ? NO_WRITE : NO_ACCESS),
    ),
    ownRule(etcdDir),
    ...(await listTree(join(etcdDir, 'member'))).map((path) => ownRule(path)),
    // Another program may read the backups through their group.
    ...backups.map((path) => ownRule(path, NO_WORLD_ACCESS)),
  ];
  return [...new Map(rules.map((rule) => [rule.path, rule])).values()];
};

const listSuppliedRules = ({ config, configFile }: CheckedFiles): readonly Rule[] => {
  const { s3 } = config.workers.backup;
  const { oidc } = config.access;
  const hasSecret = [s3?.secret_access_key, oidc?.client_secret, config.cluster_join?.token].some(
    (secret) => secret !== undefined,
  );
  const secretFiles = [config.listeners.public.key_file, s3?.secret_access_key_path, oidc?.client_secret_path];
  return [
    ...(configFile === null
      ? []
      : [{ path: configFile, forbidden: hasSecret ? NO_WORLD_ACCESS : 0o002, kind: 'supplied' } as const]),
    ...secretFiles.flatMap((path) =>
      path === undefined ? [] : [{ path, forbidden: NO_WORLD_ACCESS, kind: 'supplied' } as const],
    ),
  ];
};

const resolvePath = (path: string): Promise<string> => realpath(path).catch(() => path);

const listEntries = (dir: string) => readdir(dir, { withFileTypes: true }).catch(() => []);

/** Lists a directory and everything below it, parents first. */
const listTree = async (dir: string): Promise<readonly string[]> => {
  const names = await readdir(dir, { recursive: true }).catch(() => []);
  return [dir, ...names.toSorted().map((name) => join(dir, name))];
};

const formatMode = (mode: number): string => (mode & 0o7777).toString(8).padStart(4, '0');
