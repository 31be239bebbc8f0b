/**
 * The operator's TLS files of the public listener, taken up whenever they change. A pair that cannot be used never replaces one that can:
 * renewing programs write two files one after the other, and mistakes happen at night.
 */
import { watch } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { readTlsFiles, type TlsFiles, type TlsPair } from '@quorate/pki/tls-files';

/** The file system tells of changes where it can; where it cannot (network mounts), this is how long one takes. */
const LOOK_EVERY_MS = 60_000;
/** Between the two files of one pair. */
const SETTLE_MS = 300;

type FollowDeps = { readonly files: TlsFiles; readonly logger: Logger; readonly clock: Pick<Clock, 'sleep'> };

export type FollowedTlsFiles = {
  /** The last pair that could be used; null: there was none yet. */
  readonly pair: () => TlsPair | null;
  /** Why what is in the files now cannot be used; null when it can. */
  readonly problem: () => string | null;
  /** Looks at the files now. True when there is another pair than before. */
  readonly look: () => Promise<boolean>;
  /** Looks whenever they change; `onChange` after each new pair. Ends with the signal. */
  readonly follow: (signal: AbortSignal, onChange: () => void) => Loop;
};

export const createTlsFiles = ({ files, logger, clock }: FollowDeps): FollowedTlsFiles => {
  let pair: TlsPair | null = null;
  let problem: string | null = null;
  const look = async (): Promise<boolean> => {
    const found = await readTlsFiles(files).catch((error: unknown): AppError => toAppError(error));
    if (found instanceof Error) {
      if (found.message !== problem)
        logger.warn(
          { reason: found.message, certFile: files.certFile, keyFile: files.keyFile },
          'failed to load the TLS certificate and key',
        );
      problem = found.message;
      return false;
    }
    problem = null;
    if (pair?.certPem === found.certPem && pair.keyPem === found.keyPem) return false;
    pair = found;
    logger.info(
      { certFile: files.certFile, notAfter: found.notAfter.toISOString() },
      'loaded the TLS certificate and key',
    );
    return true;
  };
  return {
    pair: () => pair,
    problem: () => problem,
    look,
    follow: (signal, onChange) => {
      const run = async (): Promise<void> => {
        // What is half written now is whole in a moment.
        await clock.sleep(SETTLE_MS, signal).catch(() => undefined);
        if (!signal.aborted && (await look())) onChange();
      };
      const loop = runLoop({ name: 'TLS certificate reload', everyMs: LOOK_EVERY_MS, signal, logger, run });
      for (const directory of new Set([dirname(files.certFile), dirname(files.keyFile)]))
        void wakeOnChange(directory, loop.wake, signal);
      return loop;
    },
  };
};

/** Of the directory, not of the file: programs put a new file in place of the old one. Silent where that cannot be watched. */
const wakeOnChange = async (directory: string, wake: () => void, signal: AbortSignal): Promise<void> => {
  try {
    for await (const _ of watch(directory, { signal, persistent: false })) wake();
  } catch {
    // The interval is enough.
  }
};
