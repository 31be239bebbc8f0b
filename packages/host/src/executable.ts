// Locates the etcd and etcdutl binaries.

import { access, constants } from 'node:fs/promises';
import { delimiter, dirname, isAbsolute, join, resolve } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';

/**
 * Returns the absolute path of the etcd binary. `name` is either a path, or a command name that is looked up in
 * `searchPath` (in the format of PATH).
 *
 * @throws AppError `ETCD_NOT_FOUND` if there is no such executable.
 */
export const findEtcd = async (name: string, searchPath: string): Promise<string> => {
  const candidates = name.includes('/') || isAbsolute(name) ? [resolve(name)] : listPathCandidates(name, searchPath);
  const found = await firstExecutable(candidates);
  if (found !== null) return found;
  throw new AppError('ETCD_NOT_FOUND', {
    message: name.includes('/') ? `cannot execute ${name}` : `${name} was not found in PATH`,
  });
};

/**
 * Returns the absolute path of etcdutl, which restores snapshots. The copy next to etcd is preferred to one in
 * `searchPath`, because the versions should match.
 *
 * @throws AppError `ETCD_NOT_FOUND` if there is no such executable.
 */
export const findEtcdutl = async (etcdBinary: string, searchPath: string): Promise<string> => {
  const found = await firstExecutable([
    join(dirname(etcdBinary), 'etcdutl'),
    ...listPathCandidates('etcdutl', searchPath),
  ]);
  if (found !== null) return found;
  throw new AppError('ETCD_NOT_FOUND', {
    message: `etcdutl was not found next to ${etcdBinary} or in PATH, so backups can be created but not verified, browsed or restored`,
    hint: 'Install the same version of etcdutl as etcd. On Debian 13, run "apt install etcd-client". The official etcd releases also include etcdutl.',
  });
};

const listPathCandidates = (name: string, searchPath: string): string[] =>
  searchPath
    .split(delimiter)
    .filter(Boolean)
    .map((directory) => join(directory, name));

const firstExecutable = async (candidates: readonly string[]): Promise<string | null> => {
  for (const candidate of candidates) {
    const isExecutable = await succeeds(access(candidate, constants.X_OK));
    if (isExecutable) return candidate;
  }
  return null;
};
