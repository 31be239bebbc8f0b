/** Implements the admin socket's local endpoints, which work from the start of a run and do not need etcd. */

import { systemClock } from '@quorate/kit/clock';
import type { LocalPort } from '../api/ports';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import type { ServiceContext } from '../platform/context';
import { requireCompatibleEtcd } from './installed-etcd';
import { requireRestartable } from './restart-check';
import type { RunOptions } from './run-options';

/** Creates the handlers with which local commands read the startup state and restart the replica. */
export const createLocalPort = (
  options: RunOptions,
  run: Pick<ServiceContext, 'restart'> & { readonly runLog: RunLog },
): LocalPort => ({
  restart: () => run.restart('local-restart-requested'),
  checkCanRestart: async () => {
    await requireRestartable(options.paths, systemClock.now());
    await requireCompatibleEtcd(options);
  },
  state: () => {
    const error = run.runLog.error();
    return {
      pid: process.pid,
      stage: run.runLog.stage(),
      memberName: options.config.etcd.name,
      dataDir: options.paths.dataDir,
      log: run.runLog.lines(),
      error: error === null ? null : { code: error.code, message: error.message, hint: error.hint },
    };
  },
});
