/** The API procedures for restoring individual records from a cluster backup into the live store. */
import {
  ApplyRecordRestoreInputSchema,
  ApplyRecordRestoreOutputSchema,
  ListRecordRestoresOutputSchema,
  PlanRecordRestoreInputSchema,
  RecordRestorePlanSchema,
  UndoRecordRestoreInputSchema,
  UndoRecordRestoreOutputSchema,
} from '@quorate/core/api/record-restore';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { RecordRestoreService } from './record-restore';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly recordRestore: RecordRestoreService;
  }
}

/** This procedure changes nothing. It is a mutation only because the list of paths may not fit in a URL. */
const plan = operatorProcedure
  .meta({
    scope: 'unscoped',
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/records/restore-plan',
      summary: 'Preview restoring individual records from a cluster backup',
      tag: 'backups',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(PlanRecordRestoreInputSchema)
  .output(RecordRestorePlanSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.recordRestore.plan(input, signal ?? ctx.closing));

/** Responds when all records have been written. An error contains the progress of a partial restore. */
const start = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/records/restore',
      summary: 'Restore individual records from a cluster backup',
      tag: 'backups',
    },
  })
  .input(ApplyRecordRestoreInputSchema)
  .output(ApplyRecordRestoreOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.recordRestore.apply(input, toMutationContext(ctx, signal)));

const undo = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/record-restores/{id}/undo',
      summary: 'Undo a restore of individual records',
      tag: 'backups',
    },
  })
  .input(UndoRecordRestoreInputSchema)
  .output(UndoRecordRestoreOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.recordRestore.undo(input, toMutationContext(ctx, signal)));

const list = operatorProcedure
  .meta({
    scope: 'unscoped',
    rest: {
      method: 'GET',
      path: '/v1/record-restores',
      summary: 'List the record restores of the last 24 hours',
      tag: 'backups',
    },
  })
  .output(ListRecordRestoresOutputSchema)
  .query(({ ctx, signal }) => ctx.services.recordRestore.list(signal ?? ctx.closing));

export const recordRestoreRouter = t.router({ plan, start, undo, list });
