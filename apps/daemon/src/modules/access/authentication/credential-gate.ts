/** Runs the watch of the access view, and tracks whether the view may still contain credentials that were revoked. */
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Loop } from '@quorate/kit/loop';
import type { AccessView } from './access-view';

type GateDeps = {
  readonly clock: Pick<Clock, 'now'>;
  readonly awaitsRestore?: boolean | undefined;
  readonly dataSinceMs?: number | undefined;
};

/** Creates the gate. `AccessDeps` describes `awaitsRestore` and `dataSinceMs`. */
export const createCredentialGate = (view: Pick<AccessView, 'revision' | 'start'>, deps: GateDeps) => {
  let watch: Loop | null = null;
  const blocks = new Set<AppError>();
  let dataSinceMs = deps.dataSinceMs;
  const isAwaitingRestore = (): boolean => deps.awaitsRestore === true && view.revision() === 0n;
  return {
    startWatch: (signal: AbortSignal): void => {
      watch = view.start(signal);
    },
    /** Returns null until `startWatch` has been called. */
    getWatchLoop: (): Loop | null => watch,
    isAwaitingRestore,
    isBlocked: (): boolean => blocks.size > 0 || isAwaitingRestore(),
    getBlockReason: (): AppError | null =>
      isAwaitingRestore()
        ? new AppError('STARTING', { message: 'this host is still finalizing a restore' })
        : ([...blocks][0] ?? null),
    getDataSinceMs: (): number | undefined => dataSinceMs,
    block: (reason: AppError): (() => void) => {
      blocks.add(reason);
      // The access tokens of the replaced data have higher revisions, and would be trusted without their sessions.
      dataSinceMs = deps.clock.now();
      return () => void blocks.delete(reason);
    },
  };
};
