/** Wires up the platform's API services (audit log, idempotent mutations and events) when the replica starts. */

import { AppError } from '@quorate/core/errors/app-error';
import type { AuditLog } from './audit/audit-log';
import { createAuditService } from './audit/service';
import type { WriteWindow } from './backpressure/write-window';
import type { ContextOf, ServiceContext } from './context';
import { resumeEvents } from './events/follow-events';
import type { shareEvents } from './events/share-events';
import { startEventTrimming } from './events/trim';
import { createKeyBudget } from './idempotency/budget';
import { createKeyRelease } from './idempotency/release';
import { createIdempotencyService } from './idempotency/service';
import { requireAllowedOnHold } from './rpc/hold-rules';
import { createHistoryId } from './store/history-id';

type PlatformContext = ServiceContext &
  ContextOf<typeof createIdempotencyService | typeof createHistoryId> & {
    readonly auditLog: AuditLog;
    readonly maxAgeMs: () => number | null;
    readonly sharedEvents: ReturnType<typeof shareEvents>;
    readonly writeWindow: WriteWindow;
  };

/** Dependencies from higher layers. The platform may not import those layers, so `main` passes them in. */
type PlatformHooks = Pick<Parameters<typeof createAuditService>[1], 'secrets'> & {
  readonly isFinalizingRestore: () => boolean;
};

/** Starts the background loops of the logs. Returns the history ID and the services for `ctx.services`. */
export const startPlatform = (context: PlatformContext, { isFinalizingRestore, secrets }: PlatformHooks) => {
  const mayWrite = () => context.observer.feed.get().servedBy.role !== 'learner' && !isFinalizingRestore();
  const audit = createAuditService(context, { log: context.auditLog, mayWrite, secrets });
  const idempotency = createIdempotencyService(context, audit);
  audit.startMaintenance(idempotency.sweep);
  const { clock, etcd, space } = context;
  const keyBudget = createKeyBudget({ etcd, clock, budgetBytes: space.budgets.idempotency });
  startEventTrimming(context, mayWrite);
  const run: typeof idempotency.run = async (mutation, handler) => {
    // Only grouped writes can outpace chaining. They must not delay other mutations, such as revoking a join token.
    if (mutation.describeInGroup !== undefined) await audit.waitForBacklog();
    return idempotency.run(mutation, handler);
  };
  const historyId = createHistoryId(context);
  const getRejection = () =>
    isFinalizingRestore() ? new AppError('STARTING', { message: 'this replica is still finalizing a restore' }) : null;
  const follow = (lastEventId: string | null, signal: AbortSignal) =>
    resumeEvents({ store: context.sharedEvents, historyId }, lastEventId, signal);
  return {
    historyId,
    metricsText: keyBudget.metricsText,
    services: {
      audit,
      events: { list: context.events.list, follow },
      maxAgeMs: context.maxAgeMs,
      onNextWrite: context.resources.onNextWrite,
      mutations: {
        run,
        getRejection,
        requireAllowedOnHold: requireAllowedOnHold.bind(null, context.restoreHold),
        keyBudget,
        releaseKeys: createKeyRelease(context),
        recordRejection: audit.recordRejection,
        auditText: audit.auditText,
      },
      writes: context.writeWindow,
    },
  };
};
