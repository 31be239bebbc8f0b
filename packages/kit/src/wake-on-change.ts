import { watch } from 'node:fs/promises';

/**
 * Calls `wake` when an entry of a directory changes, until the signal aborts. The directory is watched instead of a
 * file, because files are replaced by renaming. Never rejects: a watch can fail, so the caller must also poll, slowly.
 */
export const wakeOnChange = async (directory: string, wake: () => void, signal: AbortSignal): Promise<void> => {
  try {
    for await (const _ of watch(directory, { signal, persistent: false })) wake();
  } catch {
    // Polling still detects changes.
  }
};
