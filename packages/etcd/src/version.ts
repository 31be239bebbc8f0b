import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';

export type EtcdVersion = {
  readonly text: string;
  readonly major: number;
  readonly minor: number;
  readonly patch: number;
};

/**
 * The oldest etcd that enables pre-vote by default, supports learners without flags and has fast enough transactions.
 */
const MINIMUM = { major: 3, minor: 5 };
/** A busy host with a slow disk needs long to load the binary. */
const TIMEOUT_MS = 120_000;

/**
 * Returns the version that an etcd binary prints for `--version`.
 * @throws AppError `ETCD_NOT_FOUND` if the binary cannot be run or is not etcd, `ETCD_VERSION_UNSUPPORTED` below
 *   3.5, or `TIMEOUT`.
 */
export const readEtcdVersion = async (
  binary: string,
  options: { readonly signal?: AbortSignal; readonly timeoutMs?: number } = {},
): Promise<EtcdVersion> => {
  const result = await exec(binary, ['--version'], { env: {}, timeoutMs: TIMEOUT_MS, ...options }).catch(
    (cause: unknown) => {
      options.signal?.throwIfAborted();
      if (isAppError(cause, 'TIMEOUT')) throw cause;
      throw new AppError('ETCD_NOT_FOUND', { message: `cannot run ${binary}`, cause });
    },
  );
  const match = /^etcd Version: ((\d+)\.(\d+)\.(\d+)\S*)/m.exec(result.stdout);
  if (match === null)
    throw new AppError('ETCD_NOT_FOUND', {
      message: `${binary} is not an etcd binary: "--version" did not print an etcd version`,
      data: { exitCode: result.code },
    });
  const [, text = '', major, minor, patch] = match;
  const version = { text, major: Number(major), minor: Number(minor), patch: Number(patch) };
  if (version.major < MINIMUM.major || (version.major === MINIMUM.major && version.minor < MINIMUM.minor))
    throw new AppError('ETCD_VERSION_UNSUPPORTED', {
      message: `${binary} is etcd ${text}, which is too old`,
      data: { version: text },
    });
  return version;
};
