/** The part of the daemon that is measured: bundled by `scripts/bench-jobs.mjs`, loaded by the processes of the benchmark. Types as we use them. */
import { pathToFileURL } from 'node:url';
import type { Contender, Handler } from './contender';
import { benchJobsDir } from './places';

export type EtcdAccess = {
  readonly url: string;
  readonly certs: Readonly<Record<'caPem' | 'certPem' | 'keyPem', string>>;
};
export type BenchEtcd = {
  readonly urls: readonly string[];
  readonly certs: EtcdAccess['certs'];
  readonly stop: () => Promise<void>;
};
type OursOptions = EtcdAccess & { readonly replica: string; readonly concurrency: number; readonly work: boolean };

export type DaemonParts = {
  readonly startBenchEtcd: (options: { dir: string; addresses: readonly string[] }) => Promise<BenchEtcd>;
  readonly connectRaw: (to: EtcdAccess) => {
    readonly put: (value: Uint8Array) => Promise<void>;
    readonly size: () => Promise<{ readonly asIs: number; readonly compacted: number }>;
    readonly close: () => Promise<void>;
  };
  /** Builds before 0.3.0 do not say whether they are ready, but how many shards are owned. */
  readonly connectOurs: (
    options: OursOptions,
    handler: Handler,
  ) => Promise<Contender & { isReady?: () => Promise<boolean>; owned?: () => Promise<number> }>;
};

/** This checkout, or the one that it is measured beside. */
export type Build = 'ours' | 'beside';

export const loadDaemonParts = async (build: Build = 'ours'): Promise<DaemonParts> =>
  (await import(pathToFileURL(benchJobsDir(`${build}-parts.mjs`)).href)) as DaemonParts;
