/** The caller's own account: password, second factor, passkeys, link to the identity provider. What is repeated with its idempotency key, because the answer was lost,
 * gets the first answer; it is kept sealed, as every answer that holds a secret. */
import {
  BeginSecondFactorInputSchema,
  BeginSecondFactorOutputSchema,
  ChangePasswordInputSchema,
  ConfirmSecondFactorInputSchema,
  IdentityLinkInputSchema,
  RecoveryCodesOutputSchema,
  RemoveSecondFactorInputSchema,
  RevokedSessionsSchema,
} from '@quorate/core/api/access';
import {
  AddPasskeyInputSchema,
  BeginPasskeyOutputSchema,
  ListPasskeysOutputSchema,
  PasskeyOutputSchema,
  RemovePasskeyInputSchema,
  RenamePasskeyInputSchema,
} from '@quorate/core/api/passkeys';
import { OidcFinishInputSchema, OidcStartOutputSchema } from '@quorate/core/api/session';
import { z } from 'zod';
import { t } from '../../../platform/rpc/init';
import { changeOf, selfProcedure } from '../../../platform/rpc/procedures';
import type { AccessRoom } from '../access';
import { callbackOf } from '../oidc/callback';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly account: AccessRoom['account'];
  }
}

const changePassword = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/password',
      status: 200,
      summary: 'Change your password and sign out of your other sessions',
      tag: 'account',
    },
  })
  .input(ChangePasswordInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.changePassword(input, changeOf(ctx, signal)));

const enableTwoFactor = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa',
      status: 201,
      summary: 'Start setting up two-factor authentication (TOTP)',
      tag: 'account',
    },
  })
  .input(BeginSecondFactorInputSchema.strict())
  .output(BeginSecondFactorOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.beginSecondFactor(input, changeOf(ctx, signal)));

const confirmTwoFactor = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa/confirm',
      status: 200,
      summary: 'Confirm two-factor authentication with a TOTP code and get recovery codes',
      tag: 'account',
    },
  })
  .input(ConfirmSecondFactorInputSchema.strict())
  .output(RecoveryCodesOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.confirmSecondFactor(input, changeOf(ctx, signal)));

const disableTwoFactor = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa/disable',
      status: 200,
      summary: 'Disable two-factor authentication for your account',
      tag: 'account',
    },
  })
  .input(RemoveSecondFactorInputSchema.strict())
  .output(z.object({}))
  .mutation(async ({ ctx, input, signal }) => {
    await ctx.services.account.disableTwoFactor(input, changeOf(ctx, signal));
    return {};
  });

const newRecoveryCodes = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa/recovery-codes',
      status: 200,
      summary: 'Generate new recovery codes, replacing the old ones',
      tag: 'account',
    },
  })
  .input(RemoveSecondFactorInputSchema.strict())
  .output(RecoveryCodesOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.newRecoveryCodes(input, changeOf(ctx, signal)));

const beginIdentityLink = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/identity-link',
      status: 200,
      summary: 'Start linking your account to the SSO provider',
      tag: 'account',
    },
  })
  .input(IdentityLinkInputSchema.strict())
  .output(OidcStartOutputSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.account.beginIdentityLink({ ...input, callbackUrl: callbackOf(ctx) }, changeOf(ctx, signal)),
  );

const confirmIdentityLink = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/identity-link/confirm',
      status: 200,
      summary: 'Finish linking your account to the SSO provider and sign out of your other sessions',
      tag: 'account',
    },
  })
  .input(OidcFinishInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { revoked, change } = await ctx.services.account.confirmIdentityLink(input, changeOf(ctx, signal));
    if (change !== null) ctx.audit.change(change);
    return { revoked };
  });

const removeIdentityLink = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/identity-link/remove',
      status: 200,
      summary: 'Unlink your account from the SSO provider and sign out of your other sessions',
      tag: 'account',
    },
  })
  .input(IdentityLinkInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { revoked, change } = await ctx.services.account.removeIdentityLink(input, changeOf(ctx, signal));
    if (change !== null) ctx.audit.change(change);
    return { revoked };
  });

const PASSKEYS = '/v1/account/passkeys';

const passkeys = t.router({
  list: selfProcedure
    .meta({ rest: { method: 'GET', path: PASSKEYS, status: 200, summary: 'List your passkeys', tag: 'account' } })
    .output(ListPasskeysOutputSchema)
    .query(({ ctx, signal }) => ctx.services.account.listPasskeys({ actor: ctx.actor, signal: signal ?? ctx.closing })),

  begin: selfProcedure
    .meta({
      rest: {
        method: 'POST',
        path: `${PASSKEYS}/begin`,
        status: 200,
        summary: 'Start registering a passkey for the origin of the request',
        tag: 'account',
      },
    })
    .input(BeginSecondFactorInputSchema.strict())
    .output(BeginPasskeyOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.account.beginPasskey({ ...input, pageOrigin: ctx.pageOrigin }, changeOf(ctx, signal)),
    ),

  add: selfProcedure
    .meta({
      rest: {
        method: 'POST',
        path: PASSKEYS,
        status: 201,
        summary: 'Register a passkey that the browser created',
        tag: 'account',
      },
    })
    .input(AddPasskeyInputSchema.strict())
    .output(PasskeyOutputSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const passkey = await ctx.services.account.addPasskey(input, changeOf(ctx, signal));
      ctx.audit.change({ after: passkey });
      return { passkey };
    }),

  rename: selfProcedure
    .meta({
      rest: {
        method: 'PATCH',
        path: `${PASSKEYS}/{id}`,
        status: 200,
        summary: 'Rename one of your passkeys',
        tag: 'account',
      },
    })
    .input(RenamePasskeyInputSchema.strict())
    .output(PasskeyOutputSchema)
    .mutation(async ({ ctx, input, signal }) => ({
      passkey: await ctx.services.account.renamePasskey(input, changeOf(ctx, signal)),
    })),

  remove: selfProcedure
    .meta({
      rest: {
        method: 'POST',
        path: `${PASSKEYS}/{id}/remove`,
        status: 200,
        summary: 'Delete one of your passkeys',
        tag: 'account',
      },
    })
    .input(RemovePasskeyInputSchema.strict())
    .output(z.object({}))
    .mutation(async ({ ctx, input, signal }) => {
      const before = await ctx.services.account.removePasskey(input, changeOf(ctx, signal));
      if (before !== null) ctx.audit.change({ target: before.name, before });
      return {};
    }),
});

export const accountRouter = t.router({
  passkeys,
  changePassword,
  enableTwoFactor,
  confirmTwoFactor,
  disableTwoFactor,
  newRecoveryCodes,
  beginIdentityLink,
  confirmIdentityLink,
  removeIdentityLink,
});
