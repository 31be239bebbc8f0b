/**
 * The API procedures for the caller's own account: password, two-factor authentication, passkeys and the link to the
 * identity provider. A retry with the same idempotency key returns the original response, which is stored encrypted
 * like every response that contains a secret.
 */
import {
  ChangePasswordInputSchema,
  ConfirmTwoFactorInputSchema,
  IdentityLinkInputSchema,
  RecoveryCodesOutputSchema,
  RemoveTwoFactorInputSchema,
  RevokedSessionsSchema,
  StartTwoFactorInputSchema,
  StartTwoFactorOutputSchema,
} from '@quorate/core/api/access';
import {
  AddPasskeyInputSchema,
  ListPasskeysOutputSchema,
  PasskeyOutputSchema,
  RemovePasskeyInputSchema,
  RenamePasskeyInputSchema,
  StartPasskeyRegistrationOutputSchema,
} from '@quorate/core/api/passkeys';
import { OidcFinishInputSchema, OidcStartOutputSchema } from '@quorate/core/api/session';
import * as z from 'zod';
import { t } from '../../platform/rpc/init';
import { selfProcedure, toMutationContext } from '../../platform/rpc/procedures';
import type { AccessService } from './access';
import { getCallbackUrl } from './oidc/callback';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly account: AccessService['account'];
  }
}

const changePassword = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/password',
      summary: 'Change your password and sign out of your other sessions',
      tag: 'account',
    },
  })
  .input(ChangePasswordInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.changePassword(input, toMutationContext(ctx, signal)));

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
  .input(StartTwoFactorInputSchema.strict())
  .output(StartTwoFactorOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.beginSecondFactor(input, toMutationContext(ctx, signal)));

const confirmTwoFactor = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa/confirm',
      summary: 'Confirm two-factor authentication with a TOTP code and get recovery codes',
      tag: 'account',
    },
  })
  .input(ConfirmTwoFactorInputSchema.strict())
  .output(RecoveryCodesOutputSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.account.confirmSecondFactor(input, toMutationContext(ctx, signal)),
  );

const disableTwoFactor = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa/disable',
      summary: 'Disable two-factor authentication for your account',
      tag: 'account',
    },
  })
  .input(RemoveTwoFactorInputSchema.strict())
  .output(z.object({}))
  .mutation(async ({ ctx, input, signal }) => {
    await ctx.services.account.disableTwoFactor(input, toMutationContext(ctx, signal));
    return {};
  });

const newRecoveryCodes = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/2fa/recovery-codes',
      summary: 'Generate new recovery codes, replacing the old ones',
      tag: 'account',
    },
  })
  .input(RemoveTwoFactorInputSchema.strict())
  .output(RecoveryCodesOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.account.newRecoveryCodes(input, toMutationContext(ctx, signal)));

const beginIdentityLink = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/identity-link',
      summary: 'Start linking your account to the SSO provider',
      tag: 'account',
    },
  })
  .input(IdentityLinkInputSchema.strict())
  .output(OidcStartOutputSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.account.beginIdentityLink(
      { ...input, callbackUrl: getCallbackUrl(ctx) },
      toMutationContext(ctx, signal),
    ),
  );

const confirmIdentityLink = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/identity-link/confirm',
      summary: 'Finish linking your account to the SSO provider and sign out of your other sessions',
      tag: 'account',
    },
  })
  .input(OidcFinishInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { revoked, change } = await ctx.services.account.confirmIdentityLink(input, toMutationContext(ctx, signal));
    if (change !== null) ctx.audit.change(change);
    return { revoked };
  });

const removeIdentityLink = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/account/identity-link/remove',
      summary: 'Unlink your account from the SSO provider and sign out of your other sessions',
      tag: 'account',
    },
  })
  .input(IdentityLinkInputSchema.strict())
  .output(RevokedSessionsSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { revoked, change } = await ctx.services.account.removeIdentityLink(input, toMutationContext(ctx, signal));
    if (change !== null) ctx.audit.change(change);
    return { revoked };
  });

const PASSKEYS_PATH = '/v1/account/passkeys';

const passkeys = t.router({
  list: selfProcedure
    .meta({ rest: { method: 'GET', path: PASSKEYS_PATH, summary: 'List your passkeys', tag: 'account' } })
    .output(ListPasskeysOutputSchema)
    .query(({ ctx, signal }) => ctx.services.account.listPasskeys({ actor: ctx.actor, signal: signal ?? ctx.closing })),

  begin: selfProcedure
    .meta({
      rest: {
        method: 'POST',
        path: `${PASSKEYS_PATH}/begin`,
        summary: 'Start registering a passkey for the origin of the request',
        tag: 'account',
      },
    })
    .input(StartTwoFactorInputSchema.strict())
    .output(StartPasskeyRegistrationOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.account.beginPasskey({ ...input, pageOrigin: ctx.pageOrigin }, toMutationContext(ctx, signal)),
    ),

  add: selfProcedure
    .meta({
      rest: {
        method: 'POST',
        path: PASSKEYS_PATH,
        status: 201,
        summary: 'Register a passkey that the browser created',
        tag: 'account',
      },
    })
    .input(AddPasskeyInputSchema.strict())
    .output(PasskeyOutputSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const passkey = await ctx.services.account.addPasskey(input, toMutationContext(ctx, signal));
      ctx.audit.change({ after: passkey });
      return { passkey };
    }),

  rename: selfProcedure
    .meta({
      rest: {
        method: 'PATCH',
        path: `${PASSKEYS_PATH}/{id}`,
        summary: 'Rename one of your passkeys',
        tag: 'account',
      },
    })
    .input(RenamePasskeyInputSchema.strict())
    .output(PasskeyOutputSchema)
    .mutation(async ({ ctx, input, signal }) => ({
      passkey: await ctx.services.account.renamePasskey(input, toMutationContext(ctx, signal)),
    })),

  remove: selfProcedure
    .meta({
      rest: {
        method: 'POST',
        path: `${PASSKEYS_PATH}/{id}/remove`,
        summary: 'Delete one of your passkeys',
        tag: 'account',
      },
    })
    .input(RemovePasskeyInputSchema.strict())
    .output(z.object({}))
    .mutation(async ({ ctx, input, signal }) => {
      const before = await ctx.services.account.removePasskey(input, toMutationContext(ctx, signal));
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
