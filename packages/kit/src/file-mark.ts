import { stat } from 'node:fs/promises';

/** By which a file is known again: changes when another one lies there, or when it was written. Null: there is none, or nobody may look. */
export const markOf = (file: string): Promise<string | null> =>
  stat(file, { bigint: true }).then(
    ({ dev, ino, size, mtimeNs, ctimeNs }) => [dev, ino, size, mtimeNs, ctimeNs].join(' '),
    () => null,
  );

/** Finds something out about a file, and again only when the file has changed since. Remembers it of the `most` newest files, and no failure. */
export const onceForEach = <T, Rest extends readonly unknown[]>(
  find: (file: string, ...rest: Rest) => Promise<T>,
  most = 1,
) => {
  let known: readonly { readonly file: string; readonly mark: string; readonly found: T }[] = [];
  return async (file: string, ...rest: Rest): Promise<T> => {
    const mark = await markOf(file);
    const same = known.find((one) => one.file === file && one.mark === mark);
    if (same !== undefined) return same.found;
    const found = await find(file, ...rest);
    // Looked at before: what was written meanwhile is found the next time.
    known = [...(mark === null ? [] : [{ file, mark, found }]), ...known.filter((one) => one.file !== file)].slice(
      0,
      most,
    );
    return found;
  };
};
