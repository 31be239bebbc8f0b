/**
 * Shifts the wall clock of one daemon with libfaketime, also while the daemon is running. The daemon's monotonic clock
 * and its etcd are not affected.
 */
import { existsSync, writeFileSync } from 'node:fs';

const LIBFAKETIME = '/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1';

export type HostClock = {
  /** The environment variables to start the daemon with. */
  readonly env: Readonly<Record<string, string>>;
  /** Sets the clock offset, such as "+3h" or "-500d", or "+0" for the correct time. Takes effect within a second. */
  readonly set: (offset: string) => void;
};

/** Checks whether libfaketime is installed. */
export const hasHostClocks = (): boolean => existsSync(LIBFAKETIME);

/** Creates a fake clock whose offset is stored in `file`. */
export const createHostClock = (file: string, offset = '+0'): HostClock => {
  const set = (newOffset: string): void => writeFileSync(file, `${newOffset}\n`);
  set(offset);
  return {
    set,
    env: {
      LD_PRELOAD: LIBFAKETIME,
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    },
  };
};
