/** What commands on this host may ask of a run, from its first moment. */

import { systemClock } from '@quorate/kit/clock';
import type { LocalPort } from '../api/ports';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import type { Here } from '../platform/context';
import { flagsOfInstalled } from './installed-etcd';
import { requireComeback } from './may-restart';
import type { RunOptions } from './run-options';

export const localPort = (
  options: RunOptions,
  run: Pick<Here, 'restart'> & { readonly runLog: RunLog },
): LocalPort => ({
  restart: () => run.restart('local-restart-requested'),
  mayRestart: async () => {
    await requireComeback(options.paths, systemClock.now());
    await flagsOfInstalled(options);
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
