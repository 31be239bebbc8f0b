/** Interprets the state of the supervised etcd process. */
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { saysRemoved } from '@quorate/etcd/start-failure';
import type { KeeperState } from './etcd-keeper';

/** So many starts in a row that failed are no accident. */
const MANY_RESTARTS = 3;

/** Why etcd cannot serve the data that it was given; null: it does, or may. */
export const whyNotServing = (state: KeeperState | null): string | null => {
  if (state?.phase === 'failed') return errorChain(state.error).join(': ');
  return state?.phase === 'restarting' && state.restarts >= MANY_RESTARTS ? state.reason : null;
};

/** What others are told in place of the state of this member. */
export const troubleOf = (state: KeeperState | null): AppError | null =>
  state?.phase === 'restarting'
    ? new AppError('ETCD_UNAVAILABLE', {
        message: `etcd is crashing repeatedly: ${state.reason}`,
        hint: state.remedy ?? undefined,
      })
    : null;

/** Returns why the local etcd process exited. */
export const etcdExitOf = (state: KeeperState | null): 'member-removed' | 'other-reason' | 'not-exited' => {
  if (state?.phase !== 'failed' && state?.phase !== 'restarting') return 'not-exited';
  const wasRemoved = state.phase === 'failed' ? state.error.code === 'MEMBER_REMOVED' : saysRemoved(state.lastLines);
  return wasRemoved ? 'member-removed' : 'other-reason';
};

export const pidOf = (state: KeeperState | null): number | null => (state?.phase === 'running' ? state.pid : null);
