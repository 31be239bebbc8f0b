/**
 * Loads the operator's TLS files for the public listener and reloads them when they change. An invalid pair never
 * replaces a valid one, because renewal tools write the two files one after the other and can fail unattended.
 */
import { dirname } from 'node:path';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { wakeOnChange } from '@quorate/kit/wake-on-change';
import { readTlsFiles, type TlsFiles, type TlsPair } from '@quorate/pki/tls-files';

/** The poll interval, for file systems that do not report changes, such as network mounts. */
const POLL_INTERVAL_MS = 60_000;
/** The delay before reading, which gives a renewal tool time to write both files. */
const DEBOUNCE_MS = 300;

type TlsFileWatcherDeps = { readonly files: TlsFiles; readonly logger: Logger; readonly clock: Pick<Clock, 'sleep'> };

export type TlsFileWatcher = {
  /** Returns the last valid pair, or null if there has been none. */
  readonly pair: () => TlsPair | null;
  /** Returns why the current files cannot be used, or null if they are valid. */
  readonly problem: () => string | null;
  /** Reads the files now. Resolves to true if a new pair was loaded. */
  readonly reload: () => Promise<boolean>;
  /** Reloads the files on each change and calls `onChange` after each new pair, until the signal is aborted. */
  readonly follow: (signal: AbortSignal, onChange: () => void) => Loop;
};

/** Creates a watcher for a certificate file and a key file. It has no pair until `reload` is called. */
export const createTlsFileWatcher = ({ files, logger, clock }: TlsFileWatcherDeps): TlsFileWatcher => {
  let pair: TlsPair | null = null;
  let problem: string | null = null;
  const reload = async (): Promise<boolean> => {
    const result = await readTlsFiles(files).catch((error: unknown): AppError => toAppError(error));
    if (result instanceof Error) {
      if (result.message !== problem)
        logger.warn(
          { reason: result.message, certFile: files.certFile, keyFile: files.keyFile },
          'failed to load the TLS certificate and key',
        );
      problem = result.message;
      return false;
    }
    problem = null;
    if (pair?.certPem === result.certPem && pair.keyPem === result.keyPem) return false;
    pair = result;
    logger.info(
      { certFile: files.certFile, notAfter: result.notAfter.toISOString() },
      'loaded the TLS certificate and key',
    );
    return true;
  };
  return {
    pair: () => pair,
    problem: () => problem,
    reload,
    follow: (signal, onChange) => {
      const run = async (): Promise<void> => {
        // Wait briefly, because the files may be only partly written.
        await clock.sleep(DEBOUNCE_MS, signal).catch(() => undefined);
        if (!signal.aborted && (await reload())) onChange();
      };
      const loop = runLoop({ name: 'TLS certificate reload', everyMs: POLL_INTERVAL_MS, signal, logger, run });
      for (const directory of new Set([dirname(files.certFile), dirname(files.keyFile)]))
        void wakeOnChange(directory, loop.wake, signal);
      return loop;
    },
  };
};
