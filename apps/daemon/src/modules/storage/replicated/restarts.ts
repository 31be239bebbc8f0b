/** Restarts a Ceph daemon on request, and records the restarts of frozen daemons, which the hosts perform alone. */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { CephState } from '@quorate/core/storage/ceph';
import { listRunningHosts } from '@quorate/core/storage/reconcile';
import { findRestartRisk, listDaemons } from '@quorate/core/storage/stop';
import { withTimeout } from '@quorate/kit/abort';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { notEnabledError, type StorageDeps } from './deps';
import { type Ceph, type CephObserver, unavailableError } from './observe';
import { findOsd } from './requests';

const COLLECT_EVERY_MS = 60_000;
const COLLECT_TIMEOUT_MS = 4_000;

/** The name of a monitor or a manager contains its host, so they can be restarted while Ceph does not respond. */
const findHost = (daemon: string, state: CephState | null): string => {
  const id = daemon.slice(daemon.indexOf('.') + 1);
  if (!daemon.startsWith('osd.')) return id;
  if (state === null) throw unavailableError();
  return findOsd(state, Number(id)).host ?? '';
};

/**
 * Restarts a daemon, such as `osd.2`, unless the storage depends on it now.
 *
 * @throws AppError `STORAGE_AT_RISK`, `NOT_FOUND`, `STORAGE_NOT_ENABLED`, `STORAGE_UNAVAILABLE` or a host call's error.
 */
export const restartDaemon = async (
  deps: StorageDeps,
  { observer, daemon }: { readonly observer: CephObserver; readonly daemon: string },
  { audit, signal }: AuditedMutationContext,
): Promise<void> => {
  audit.change({ target: daemon, after: { isRestarted: true } });
  const observation = await observer.readFresh(deps.gate.pass(signal));
  if (observation === null || observation.isAbsent) throw notEnabledError();
  const state = observation.ceph?.state ?? null;
  const { fsid, hosts } = observation.record;
  const host = findHost(daemon, state);
  if (!hosts.includes(host))
    throw new AppError('NOT_FOUND', { message: `no host of the replicated storage runs ${daemon}` });
  const risk = state && findRestartRisk(state, { host, daemon });
  if (risk !== null)
    throw new AppError('STORAGE_AT_RISK', {
      message: `${daemon} cannot be restarted now, because ${risk}`,
      hint: advice`Restart the daemons that are down first, and wait until ${step('show-storage')} shows that all data has three copies.`,
    });
  await deps.calls(host).call('restartCephDaemon', { fsid, daemon }, signal);
  deps.events.record({ type: 'storage.daemon-restarted', subject: host, detail: `${daemon} was restarted on request` });
};

/**
 * Creates the function that the leader calls after each read of Ceph. It asks the hosts for their restarts while a daemon
 * is down, and otherwise once a minute, because the state does not show a frozen standby manager.
 */
export const createRestartCollector = (deps: StorageDeps) => {
  let dueAtMs = 0;
  return ({ fsid, state }: Ceph): void => {
    const hosts = listRunningHosts(state);
    const isDown = state.data === null || hosts.some((host) => listDaemons(state, host).some(({ isUp }) => !isUp));
    if (!isDown && deps.clock.monotonic() < dueAtMs) return;
    dueAtMs = isDown ? 0 : deps.clock.monotonic() + COLLECT_EVERY_MS;
    const collect = async (host: string): Promise<void> => {
      const signal = withTimeout(deps.signal, COLLECT_TIMEOUT_MS);
      for (const daemon of (await deps.calls(host).call('takeCephRestarts', { fsid }, signal)).daemons)
        deps.events.record({
          type: 'storage.daemon-restarted',
          subject: host,
          detail: `${daemon} was restarted, because Ceph reported it as down`,
        });
    };
    // A host that cannot be reached keeps its list.
    void Promise.allSettled(hosts.map(collect));
  };
};
