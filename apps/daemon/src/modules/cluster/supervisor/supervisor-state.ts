/** Interprets the state of the supervised etcd process. */
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { logShowsRemoval } from '@quorate/etcd/start-failure';
import type { SupervisorState } from './etcd-supervisor';

/** This number of restarts indicates a persistent problem. */
const CRASH_LOOP_RESTARTS = 3;

/** Returns why etcd cannot serve its data, or null if etcd is serving or may still start. */
export const getNotServingReason = (state: SupervisorState | null): string | null => {
  if (state?.phase === 'failed') return errorChain(state.error).join(': ');
  return state?.phase === 'restarting' && state.restarts >= CRASH_LOOP_RESTARTS ? state.reason : null;
};

/** Returns the error to report instead of the member's status while etcd is restarting, or null otherwise. */
export const getCrashLoopError = (state: SupervisorState | null): AppError | null =>
  state?.phase === 'restarting'
    ? new AppError('ETCD_UNAVAILABLE', {
        message: `etcd is crashing repeatedly: ${state.reason}`,
        hint: state.remedy ?? undefined,
      })
    : null;

/** Returns why the local etcd process exited. */
export const classifyEtcdExit = (state: SupervisorState | null): 'member-removed' | 'other-reason' | 'not-exited' => {
  if (state?.phase !== 'failed' && state?.phase !== 'restarting') return 'not-exited';
  const wasRemoved =
    state.phase === 'failed' ? state.error.code === 'MEMBER_REMOVED' : logShowsRemoval(state.lastLines);
  return wasRemoved ? 'member-removed' : 'other-reason';
};

/** Returns the PID of etcd, or null if etcd is not running. */
export const getEtcdPid = (state: SupervisorState | null): number | null =>
  state?.phase === 'running' ? state.pid : null;
