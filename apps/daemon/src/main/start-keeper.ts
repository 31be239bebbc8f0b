import type { EtcdFlags } from '@quorate/etcd/api';
import { startEtcdProcess } from '@quorate/etcd/process';
import { waitReady } from '@quorate/etcd/ready';
import { systemClock } from '@quorate/kit/clock';
import { type EtcdKeeper, startEtcdKeeper } from '../modules/cluster/supervisor/etcd-keeper';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import type { Host } from './host';
import { flagsOfInstalled, quotaHere } from './installed-etcd';
import type { RunOptions } from './run-options';

type Keeping = {
  readonly prepared: PreparedMember;
  readonly host: Pick<Host, 'versionOf'>;
  readonly etcd: Parameters<typeof waitReady>[0]['client'];
  /** Before each start: resolves when etcd may run, and to how it is to start. */
  readonly wait: () => Promise<Pick<EtcdFlags, 'comparesFirst' | 'defragmentsFirst' | 'relay'>>;
};

/** How long etcd may take to serve: for ever, since it waits for a quorum that may come back tomorrow. */
const READY_PATIENCE_MS = 2 ** 31 - 1;

/** Starts the keeper of this replica's etcd. `spawned` resolves when its first try to start the process is over, whatever came of it. */
export const startKeeper = (
  options: RunOptions,
  { prepared, host, etcd, wait }: Keeping,
): { readonly keeper: EtcdKeeper; readonly spawned: Promise<void> } => {
  const logger = options.logger.child({ component: 'supervisor' });
  let tried = (): void => undefined;
  const spawned = new Promise<void>((resolve) => {
    tried = resolve;
  });
  // Stopping is the keeper's: a signal of its own would end etcd before leadership is handed over.
  const spawn = async () => {
    const how = {
      ...(await wait()),
      ...(await flagsOfInstalled({ ...options, versionOf: host.versionOf })),
      quotaBackendBytes: await quotaHere(options),
    };
    return startEtcdProcess({
      flags: { ...prepared.flags, ...how },
      path: options.searchPath,
      logger: logger.child({ from: 'etcd' }),
      signal: new AbortController().signal,
    });
  };
  const keeper = startEtcdKeeper({
    clock: systemClock,
    logger,
    spawn: () => spawn().finally(tried),
    waitReady: async (process, signal) => {
      await waitReady({ process, client: etcd, signal, timeoutMs: READY_PATIENCE_MS });
    },
  });
  return { keeper, spawned };
};
