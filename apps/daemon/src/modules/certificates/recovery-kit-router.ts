/**
 * Defines the API procedures for recovery kits. The response with a kit is never stored for retries, because even an
 * encrypted kit must not end up in etcd or in a snapshot.
 */
import {
  CreateRecoveryKitInputSchema,
  CreateRecoveryKitOutputSchema,
  RecoveryKitStateSchema,
} from '@quorate/core/api/recovery-kit';
import { kitFileName } from '@quorate/core/cluster-restore/recovery/kit';
import { t } from '../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../platform/rpc/procedures';
import type { RecoveryKitService } from './recovery-kit';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly recoveryKit: RecoveryKitService;
  }
}

const create = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/recovery-kit',
      status: 201,
      summary:
        'Create a recovery kit with the CA and cluster key, encrypted with a passphrase (not available to API tokens)',
      tag: 'certificates',
    },
    record: 'audit-only',
  })
  .input(CreateRecoveryKitInputSchema.strict())
  .output(CreateRecoveryKitOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const mutation = toMutationContext(ctx, signal);
    await ctx.services.account.confirm({ password: input.password }, mutation);
    const kit = await ctx.services.recoveryKit.create(
      { passphrase: input.passphrase },
      ctx.actor.name,
      mutation.signal,
    );
    const fileName = kitFileName(kit);
    const { caFingerprint, generation, createdAt } = kit;
    ctx.audit.change({ target: fileName, after: { caFingerprint, generation, createdAt } });
    return { fileName, kit };
  });

const state = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/recovery-kit',
      summary: 'Get the creation time of the latest recovery kit and whether the kit is outdated',
      tag: 'certificates',
    },
  })
  .output(RecoveryKitStateSchema)
  .query(({ ctx, signal }) => ctx.services.recoveryKit.state(signal ?? ctx.closing));

export const recoveryKitRouter = t.router({ create, state });
