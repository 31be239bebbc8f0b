/**
 * The API procedures for restoring the whole cluster. Those that start or abort a restore bypass the usual idempotency
 * and audit records, because those are stored in the data that a restore replaces. The restore service deduplicates
 * requests itself and writes the outcome to the audit log.
 */
import { createHash, randomBytes } from 'node:crypto';
import {
  AbortRestoreInputSchema,
  AcceptRestoreInputSchema,
  AcceptRestoreOutputSchema,
  ApplyRestoreInputSchema,
  RestoreChangesPageSchema,
  RestoreChangesQuerySchema,
  RestorePlanInputSchema,
  RestorePlanSchema,
  RestoreStartedOutputSchema,
  RestoreStatusOutputSchema,
  UndoPlanInputSchema,
  UndoPlanSchema,
  UndoRestoreInputSchema,
} from '@quorate/core/api/restore';
import type { RestoreRequester } from '@quorate/core/cluster-restore/restore/operation';
import { type Actor, managesAccess } from '../../../platform/rpc/actor';
import { t } from '../../../platform/rpc/init';
import { getCallerIdentity } from '../../../platform/rpc/mutation-middleware';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { RestoreRequest } from './restore-context';
import type { ClusterRestore } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly restore: Pick<
      ClusterRestore,
      'abort' | 'accept' | 'apply' | 'changes' | 'plan' | 'planUndo' | 'status' | 'undo'
    >;
  }
}

type CallerContext = { readonly actor: Actor; readonly from: string; readonly requestId: string };

const toRequester = ({ actor: { kind, name, id, role }, from, requestId }: CallerContext): RestoreRequester => ({
  actor: { kind, name, id, role },
  from,
  requestId,
});

/**
 * Derives the operation's ID from the caller, the idempotency key and the input, so that a retry has the same ID on
 * every replica. Without a key, the ID is random.
 */
const toRestoreRequest = (
  ctx: CallerContext & { readonly idempotencyKey: string | null },
  input: { readonly confirm: string; readonly accept?: boolean | undefined },
): RestoreRequest => {
  const { idempotencyKey: key } = ctx;
  const id =
    key === null
      ? randomBytes(8).toString('hex')
      : createHash('sha256')
          .update(JSON.stringify([getCallerIdentity(ctx), key, input]))
          .digest('hex');
  return { id: id.slice(0, 16), by: toRequester(ctx), ...(input.accept === true ? { isAccepted: true } : {}) };
};

/** Only administrators can list users and tokens, so only they see credentials among the changes. */
const toReadOptions = (
  { actor, closing }: { actor: Actor; closing: AbortSignal },
  signal: AbortSignal | undefined,
) => ({
  showsCredentials: managesAccess(actor),
  signal: signal ?? closing,
});

const plan = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/restore/plan',
      summary: 'Preview a cluster restore and check that every replica is ready for it',
      tag: 'backups',
    },
  })
  .input(RestorePlanInputSchema.strict())
  .output(RestorePlanSchema)
  .query(({ ctx, input, signal }) => ctx.services.restore.plan(input.name, toReadOptions(ctx, signal)));

const planUndo = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/restore/{id}/undo-plan',
      summary: 'Preview the undo of a cluster restore',
      tag: 'backups',
    },
  })
  .input(UndoPlanInputSchema.strict())
  .output(UndoPlanSchema)
  .query(({ ctx, input, signal }) => ctx.services.restore.planUndo(input.id, toReadOptions(ctx, signal)));

const changes = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/restore/changes',
      summary:
        'List the VMs, rules and credentials that the latest restore changed, or that a planned one would change',
      tag: 'backups',
    },
  })
  .input(RestoreChangesQuerySchema.strict())
  .output(RestoreChangesPageSchema)
  .query(({ ctx, input, signal }) => ctx.services.restore.changes(input, toReadOptions(ctx, signal)));

const accept = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/restore/{id}/accept',
      summary: 'Accept the review of a cluster restore or recovery, and roll back the chosen records',
      tag: 'backups',
    },
  })
  .input(AcceptRestoreInputSchema.strict())
  .output(AcceptRestoreOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.restore.accept(input, toMutationContext(ctx, signal)));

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
  .mutation(({ ctx, input, signal }) =>
    ctx.services.restore.apply(input, toRestoreRequest(ctx, input), signal ?? ctx.closing),
  );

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
  .mutation(({ ctx, input }) => ctx.services.restore.undo(input, toRestoreRequest(ctx, input)));

const abort = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/restore/{id}/abort',
      summary: 'Abort a cluster restore that has not been committed yet',
      tag: 'backups',
    },
    record: 'never',
    trustsCachedAccess: true,
    writes: () => 0,
  })
  .input(AbortRestoreInputSchema.strict())
  .output(RestoreStatusOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    await ctx.services.restore.abort(input.id, toRequester(ctx), signal ?? ctx.closing);
    return ctx.services.restore.status(signal ?? ctx.closing);
  });

const status = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/restore',
      summary: 'Get the progress of the latest cluster restore on each replica',
      tag: 'backups',
    },
  })
  .output(RestoreStatusOutputSchema)
  .query(({ ctx, signal }) => ctx.services.restore.status(signal ?? ctx.closing));

export const restoreRouter = t.router({ plan, planUndo, changes, start, undo, abort, accept, status });
