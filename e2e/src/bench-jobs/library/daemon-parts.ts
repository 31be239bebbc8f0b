/** Loads the etcd client of the job benchmark, which `scripts/bench-jobs.mjs` bundles from `bench-parts.ts`. */
import { pathToFileURL } from 'node:url';
import { benchJobsDir } from '../paths';

type EtcdAccess = {
  readonly url: string;
  readonly certs: Readonly<Record<'caPem' | 'certPem' | 'keyPem', string>>;
};

export type DaemonParts = {
  /** Connects directly to an etcd member. `countCommits` returns the number of committed Raft entries. */
  readonly connectRaw: (to: EtcdAccess) => {
    readonly put: (value: Uint8Array) => Promise<void>;
    readonly countCommits: () => Promise<number>;
    readonly close: () => Promise<void>;
  };
};

/** Imports the bundle. */
export const loadDaemonParts = async (): Promise<DaemonParts> =>
  (await import(pathToFileURL(benchJobsDir('daemon-parts.mjs')).href)) as DaemonParts;
