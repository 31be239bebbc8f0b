/** The wall clock of one host, which can be set while its daemon runs: libfaketime, on the daemon alone. Its monotonic clock and its etcd go on as before. */
import { existsSync, writeFileSync } from 'node:fs';

const LIBRARY = '/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1';

export type HostClock = {
  /** For the start of the daemon. */
  readonly env: Readonly<Record<string, string>>;
  /** How far it is off: "+3h", "-500d", "+0" for right. Takes up to a second. */
  readonly set: (offset: string) => void;
};

export const hasHostClocks = (): boolean => existsSync(LIBRARY);

/** `file` is where its setting is kept. */
export const createHostClock = (file: string, offset = '+0'): HostClock => {
  const set = (to: string): void => writeFileSync(file, `${to}\n`);
  set(offset);
  return {
    set,
    env: {
      LD_PRELOAD: LIBRARY,
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    },
  };
};
