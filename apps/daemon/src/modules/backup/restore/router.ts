/**
 * The procedures of restoring the whole cluster. Answers to idempotency keys lie in the data that a restore replaces, so the room keeps count of clicks by
 * itself, and tells in the audit log how each one ended (`modules/backup/restore`).
 */
import { createHash, randomBytes } from 'node:crypto';
import {
  AbortRestoreInputSchema,
  ApplyRestoreInputSchema,
  RestorePlanInputSchema,
  RestorePlanSchema,
  RestoreStartedOutputSchema,
  RestoreStatusOutputSchema,
  UndoRestoreInputSchema,
} from '@quorate/core/api/restore';
import type { RestoreAsker } from '@quorate/core/restore/operation';
import type { Actor } from '../../../platform/rpc/actor';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, identityOf, viewerProcedure } from '../../../platform/rpc/procedures';
import type { Click, RestoreRoom } from './restore-room';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly restore: Pick<RestoreRoom, 'abort' | 'apply' | 'plan' | 'status' | 'undo'>;
  }
}

type Asking = { readonly actor: Actor; readonly from: string; readonly requestId: string };

const askerOf = ({ actor: { kind, name, id, role }, from, requestId }: Asking): RestoreAsker => ({
  actor: { kind, name, id, role },
  from,
  requestId,
});

/** The same request with the same key is the same operation, on whichever replica it arrives. */
const clickOf = (ctx: Asking & { readonly idempotencyKey: string | null }, asked: object): Click => {
  const { idempotencyKey: key } = ctx;
  const id =
    key === null
      ? randomBytes(8).toString('hex')
      : createHash('sha256')
          .update(JSON.stringify([identityOf(ctx), key, asked]))
          .digest('hex');
  return { id: id.slice(0, 16), by: askerOf(ctx) };
};

const plan = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/restore/plan',
      status: 200,
      summary: 'Preview a cluster restore and check that every replica is ready for it',
      tag: 'backups',
    },
  })
  .input(RestorePlanInputSchema.strict())
  .output(RestorePlanSchema)
  .query(({ ctx, input, signal }) => ctx.services.restore.plan(input.name, signal ?? ctx.closing));

const start = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/restore',
      status: 202,
      summary: 'Restore the whole cluster from a cluster backup',
      tag: 'backups',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(ApplyRestoreInputSchema.strict())
  .output(RestoreStartedOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.restore.apply(input, clickOf(ctx, input), signal ?? ctx.closing));

const undo = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/restore/{id}/undo',
      status: 202,
      summary: 'Undo a cluster restore',
      tag: 'backups',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(UndoRestoreInputSchema.strict())
  .output(RestoreStartedOutputSchema)
  .mutation(({ ctx, input }) => ctx.services.restore.undo(input, clickOf(ctx, input)));

const abort = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/restore/{id}/abort',
      status: 200,
      summary: 'Abort a cluster restore that has not been committed yet',
      tag: 'backups',
    },
    record: 'never',
    writes: () => 0,
  })
  .input(AbortRestoreInputSchema.strict())
  .output(RestoreStatusOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    await ctx.services.restore.abort(input.id, askerOf(ctx), signal ?? ctx.closing);
    return ctx.services.restore.status(signal ?? ctx.closing);
  });

const status = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/restore',
      status: 200,
      summary: 'Get the progress of the latest cluster restore on each replica',
      tag: 'backups',
    },
  })
  .output(RestoreStatusOutputSchema)
  .query(({ ctx, signal }) => ctx.services.restore.status(signal ?? ctx.closing));

export const restoreRouter = t.router({ plan, start, undo, abort, status });
