// The types through which the page passes the record restore dialog to the backup browser, so that the two features do
// not import each other.

import type { ComponentType } from 'react';

export type RestoreRequest = {
  readonly snapshot: string;
  /** The records to restore: a list of paths, or all records with a prefix. */
  readonly paths: readonly string[] | { readonly prefix: string };
};

/** The dialog component that restores records, or null if the page does not offer restoring. */
export type RestoreDialogComponent = ComponentType<RestoreRequest & { readonly onClose: () => void }> | null;
