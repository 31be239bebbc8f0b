import type { ImportSource } from '@quorate/client/import-sources';

/** A VM that `quorate vm import` has found on this computer or on standard input. */
export type Source = ImportSource & {
  /** Changes when the content changes. Null if that cannot be detected, so that a later command must not resume. */
  readonly version: string | null;
  /** The files that the source itself has named, which the user must approve. */
  readonly namedFiles: readonly string[];
};

/** Combines the versions of the files of one source. */
export const joinVersions = (files: readonly Pick<Source, 'version'>[]): string | null =>
  files.some(({ version }) => version === null) ? null : files.map(({ version }) => version).join();
