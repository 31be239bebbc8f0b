/** Creates the platform's API services: the audit log, idempotent mutations and events. */
import { AppError } from '@quorate/core/errors/app-error';
import type { AuditLog } from './audit/audit-log';
import { openAuditRoom } from './audit/service';
import type { WriteWindow } from './backpressure/write-window';
import type { ContextOf, Here } from './context';
import { resumeEvents } from './events/follow-events';
import type { shareEvents } from './events/share-events';
import { openOnceRoom } from './idempotency/service';
import { createHistoryId } from './store/history-id';

type PlatformContext = Here &
  ContextOf<typeof openOnceRoom | typeof createHistoryId> & {
    readonly auditLog: AuditLog;
    readonly maxAgeMs: () => number | null;
    readonly sharedEvents: ReturnType<typeof shareEvents>;
    readonly writeWindow: WriteWindow;
  };

/** These come from higher layers, so `main` passes them in. */
type PlatformHooks = Pick<Parameters<typeof openAuditRoom>[1], 'secrets'> & {
  readonly isFinalizingRestore: () => boolean;
};

export const startPlatform = (context: PlatformContext, { isFinalizingRestore, secrets }: PlatformHooks) => {
  const mayWrite = () => context.observer.feed.get().servedBy.role !== 'learner' && !isFinalizingRestore();
  const audit = openAuditRoom(context, { log: context.auditLog, mayWrite, secrets });
  const once = openOnceRoom(context, audit);
  audit.keep(once.sweep);
  const historyId = createHistoryId(context);
  const refusal = () =>
    isFinalizingRestore() ? new AppError('STARTING', { message: 'this replica is still finalizing a restore' }) : null;
  const follow = (lastEventId: string | null, signal: AbortSignal) =>
    resumeEvents({ store: context.sharedEvents, historyId }, lastEventId, signal);
  return {
    historyId,
    services: {
      audit,
      events: { list: context.events.list, follow },
      maxAgeMs: context.maxAgeMs,
      mutations: { run: once.run, refusal, refused: audit.refused, auditText: audit.auditText },
      writes: context.writeWindow,
    },
  };
};
