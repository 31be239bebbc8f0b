import { access, constants } from 'node:fs/promises';
import { delimiter, dirname, isAbsolute, join, resolve } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';

/** Absolute path of an executable: a path as it is, a bare name looked up in `searchPath` (the form of PATH). Throws ETCD_NOT_FOUND. */
export const findEtcd = async (name: string, searchPath: string): Promise<string> => {
  const candidates = name.includes('/') || isAbsolute(name) ? [resolve(name)] : inSearchPath(name, searchPath);
  const found = await firstExecutable(candidates);
  if (found !== null) return found;
  throw new AppError('ETCD_NOT_FOUND', {
    message: name.includes('/') ? `cannot execute ${name}` : `${name} was not found in PATH`,
  });
};

/** Absolute path of etcdutl, which restores snapshots: beside etcd, with which it belongs together, else on PATH. Throws ETCD_NOT_FOUND. */
export const findEtcdutl = async (etcdBinary: string, searchPath: string): Promise<string> => {
  const found = await firstExecutable([join(dirname(etcdBinary), 'etcdutl'), ...inSearchPath('etcdutl', searchPath)]);
  if (found !== null) return found;
  throw new AppError('ETCD_NOT_FOUND', {
    message: `etcdutl was not found next to ${etcdBinary} or in PATH, so backups can be created but not verified, browsed or restored`,
    hint: 'Install the same version of etcdutl as etcd. On Debian 13, run "apt install etcd-client". The official etcd releases also include etcdutl.',
  });
};

const inSearchPath = (name: string, searchPath: string): string[] =>
  searchPath
    .split(delimiter)
    .filter(Boolean)
    .map((directory) => join(directory, name));

const firstExecutable = async (candidates: readonly string[]): Promise<string | null> => {
  for (const candidate of candidates) {
    const isThere = await access(candidate, constants.X_OK).then(
      () => true,
      () => false,
    );
    if (isThere) return candidate;
  }
  return null;
};
