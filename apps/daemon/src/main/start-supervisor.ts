// Connects the etcd supervisor to this host's etcd binary and flags. `runReplica` starts one supervisor per run.

import type { EtcdFlags } from '@quorate/etcd/api';
import { startEtcdProcess } from '@quorate/etcd/process';
import { waitReady } from '@quorate/etcd/ready';
import { noteRestart } from '@quorate/host/restart-notes';
import { systemClock } from '@quorate/kit/clock';
import { type EtcdSupervisor, startEtcdSupervisor } from '../modules/cluster/supervisor/etcd-supervisor';
import { killEtcdIfFrozen } from '../modules/cluster/supervisor/frozen-etcd';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import type { Host } from './host';
import { getStartupQuotaBytes, requireCompatibleEtcd } from './installed-etcd';
import type { RunOptions } from './run-options';

type SupervisorOptions = {
  readonly prepared: PreparedMember;
  readonly host: Pick<Host, 'readVersion'>;
  readonly etcd: Parameters<typeof waitReady>[0]['client'];
  /** Called before each start of etcd. Resolves to the flags for that start once etcd is allowed to run. */
  readonly beforeStart: () => Promise<Pick<EtcdFlags, 'initialCorruptCheck' | 'defragmentOnStart' | 'relay'>>;
};

/** Effectively no timeout (the largest timer value), because etcd waits for a quorum that may take days to return. */
const READY_TIMEOUT_MS = 2 ** 31 - 1;

/**
 * Starts the supervisor of this replica's etcd. `spawned` resolves after the first attempt to spawn the process,
 * whether or not the attempt succeeded.
 */
export const startSupervisor = (
  options: RunOptions,
  { prepared, host, etcd, beforeStart }: SupervisorOptions,
): { readonly supervisor: EtcdSupervisor; readonly spawned: Promise<void> } => {
  const logger = options.logger.child({ component: 'supervisor' });
  let onSpawnAttempted = (): void => undefined;
  const spawned = new Promise<void>((resolve) => {
    onSpawnAttempted = resolve;
  });
  // Only the supervisor stops etcd. With the run's abort signal, etcd would stop before leadership is transferred.
  const spawn = async () => {
    const startFlags = {
      ...(await beforeStart()),
      ...(await requireCompatibleEtcd({ ...options, readVersion: host.readVersion })),
      quotaBackendBytes: await getStartupQuotaBytes(options),
    };
    const started = await startEtcdProcess({
      flags: { ...prepared.flags, ...startFlags },
      path: options.searchPath,
      logger: logger.child({ from: 'etcd' }),
      signal: new AbortController().signal,
    });
    void killEtcdIfFrozen(started, systemClock).then(async (wasFrozen) => {
      if (!wasFrozen) return;
      logger.error({ etcdPid: started.pid }, 'killed etcd, because it was frozen');
      await noteRestart(options.paths.dataDir, 'etcd');
    });
    return started;
  };
  const supervisor = startEtcdSupervisor({
    clock: systemClock,
    logger,
    spawn: () => spawn().finally(onSpawnAttempted),
    waitReady: async (process, signal) => {
      await waitReady({ process, client: etcd, signal, timeoutMs: READY_TIMEOUT_MS });
    },
  });
  return { supervisor, spawned };
};
