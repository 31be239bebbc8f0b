// Detects file changes from metadata, so that callers can cache expensive results such as checksums and versions.

import { stat } from 'node:fs/promises';

/**
 * Returns a string that changes when the file is modified or replaced, or null if the file is missing or inaccessible.
 */
export const readFileStamp = (file: string): Promise<string | null> =>
  stat(file, { bigint: true }).then(
    ({ dev, ino, size, mtimeNs, ctimeNs }) => [dev, ino, size, mtimeNs, ctimeNs].join(' '),
    () => null,
  );

/**
 * Wraps a function of a file, so that it runs again only if the file has changed. Results are cached for the
 * `maxEntries` most recently computed files. Failures are not cached.
 */
export const memoizeByFile = <T, Rest extends readonly unknown[]>(
  compute: (file: string, ...rest: Rest) => Promise<T>,
  maxEntries = 1,
) => {
  let cache: readonly { readonly file: string; readonly stamp: string; readonly result: T }[] = [];
  return async (file: string, ...rest: Rest): Promise<T> => {
    const stamp = await readFileStamp(file);
    const cached = cache.find((entry) => entry.file === file && entry.stamp === stamp);
    if (cached !== undefined) return cached.result;
    const result = await compute(file, ...rest);
    // The stamp was read before `compute` ran, so a write during `compute` is detected by the next call.
    cache = [
      ...(stamp === null ? [] : [{ file, stamp, result }]),
      ...cache.filter((entry) => entry.file !== file),
    ].slice(0, maxEntries);
    return result;
  };
};
