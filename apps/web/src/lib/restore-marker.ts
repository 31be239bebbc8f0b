import { tryOrNull } from '@quorate/core/errors/attempt';

/**
 * Records in `sessionStorage` that a cluster restore is in progress. A restore ends all sessions, and the sign-in page
 * uses the marker to explain why, until the user signs in or out. If storage is unavailable, no explanation is shown.
 */
const KEY = 'quorate.restore';

/** Identifies a restore. `name` is the name of the snapshot, or null if an earlier restore is being rolled back. */
export type RestoreMarker = { readonly id: string; readonly name: string | null };

export const restoreMarkerStorage = {
  read: (): RestoreMarker | null => tryOrNull(() => parseRestoreMarker(sessionStorage.getItem(KEY))),
  /** Stores the marker. Pass null when the restore has finished. */
  write: (marker: RestoreMarker | null): void => {
    try {
      if (marker === null) sessionStorage.removeItem(KEY);
      else sessionStorage.setItem(KEY, JSON.stringify(marker));
    } catch {
      // Storage is unavailable.
    }
  },
};

/** Parses a stored marker. Returns null if the text is missing or invalid. */
export const parseRestoreMarker = (text: string | null): RestoreMarker | null => {
  try {
    const value: unknown = JSON.parse(text ?? 'null');
    if (typeof value !== 'object' || value === null || !('id' in value) || typeof value.id !== 'string') return null;
    return { id: value.id, name: 'name' in value && typeof value.name === 'string' ? value.name : null };
  } catch {
    return null;
  }
};
