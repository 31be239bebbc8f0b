/**
 * The API procedures for signing in, continuing a session on any replica, and signing out. Responses contain an access
 * token, and set the session cookie for this replica's origin only.
 */

import { PasskeyAssertionSchema, PasskeyChallengeSchema } from '@quorate/core/api/passkeys';
import {
  EndSessionInputSchema,
  EndSessionOutputSchema,
  OidcFinishInputSchema,
  OidcStartInputSchema,
  OidcStartOutputSchema,
  RedeemTransferCodeInputSchema,
  SessionResponseSchema,
  SetupInputSchema,
  SignInInputSchema,
  SignInOptionsSchema,
  WhoAmISchema,
} from '@quorate/core/api/session';
import * as z from 'zod';
import type { Origin } from '../../../platform/rpc/actor';
import { type ApiContext, t } from '../../../platform/rpc/init';
import { publicProcedure, selfProcedure } from '../../../platform/rpc/procedures';
import type { AccessService } from '../access';
import { getCallbackUrl } from '../oidc/callback';
import type { SignInResult } from '../sessions/session-issuer';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly authenticate: AccessService['authenticate'];
    readonly session: AccessService['session'];
  }
}

const getOrigin = ({ from, agent }: ApiContext): Origin => ({ from, agent });

/** Sets the session cookie and returns the response body. */
const respondWithSession = (
  ctx: ApiContext,
  { response, cookie, maxAgeSeconds }: SignInResult,
): SignInResult['response'] => {
  ctx.cookie.set(cookie, maxAgeSeconds);
  return response;
};

const start = publicProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/session/start',
      summary: 'Get the available sign-in methods and whether initial setup is required',
      tag: 'session',
    },
  })
  .output(SignInOptionsSchema)
  .query(({ ctx }) => ctx.services.session.options());

const setup = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/setup',
      status: 201,
      summary: 'Create the first administrator, using the setup secret',
      tag: 'session',
    },
    record: 'audit-only',
  })
  .input(SetupInputSchema.strict())
  .output(SessionResponseSchema)
  .mutation(async ({ ctx, input, signal }) =>
    respondWithSession(ctx, await ctx.services.session.setup(input, getOrigin(ctx), signal ?? ctx.closing)),
  );

const signIn = publicProcedure
  .meta({
    rest: { method: 'POST', path: '/v1/session', status: 201, summary: 'Sign in with a password', tag: 'session' },
    record: 'audit-only',
  })
  .input(SignInInputSchema.strict())
  .output(SessionResponseSchema)
  .mutation(async ({ ctx, input, signal }) =>
    respondWithSession(ctx, await ctx.services.session.signIn(input, getOrigin(ctx), signal ?? ctx.closing)),
  );

/** The dashboard refreshes every few minutes. A refresh changes nothing of interest, so it is not recorded. */
const refresh = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/refresh',
      summary: 'Get a new access token for the current session',
      tag: 'session',
    },
    acceptsCookie: true,
    record: 'never',
    trustsCachedAccess: true,
  })
  .output(SessionResponseSchema)
  .mutation(async ({ ctx, signal }) =>
    respondWithSession(ctx, await ctx.services.session.refresh(ctx.actor, signal ?? ctx.closing)),
  );

const transfer = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/transfer',
      summary: 'Continue a session on another replica, using the single-use `transferCode` from sign-in or refresh',
      tag: 'session',
    },
    record: 'audit-only',
  })
  .input(RedeemTransferCodeInputSchema.strict())
  .output(SessionResponseSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const origin = { ...getOrigin(ctx), key: ctx.idempotencyKey };
    return respondWithSession(
      ctx,
      await ctx.services.session.redeemTransferCode(input.code, origin, signal ?? ctx.closing),
    );
  });

const end = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/end',
      summary: 'Sign out of the current session or of all your sessions',
      tag: 'session',
    },
    acceptsCookie: true,
    record: 'audit-only',
    countsAs: 'release',
  })
  .input(EndSessionInputSchema.strict())
  .output(EndSessionOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const result = await ctx.services.session.end(ctx.actor, input.everywhere, signal ?? ctx.closing);
    ctx.cookie.clear();
    return result;
  });

const whoAmI = selfProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/session',
      summary: 'Get the identity and role of the caller',
      tag: 'session',
    },
  })
  .output(WhoAmISchema)
  .query(({ ctx }) => ctx.services.session.whoAmI(ctx.actor));

const oidcStart = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/oidc/start',
      summary: 'Start single sign-on (OIDC)',
      tag: 'session',
    },
    record: 'never',
  })
  .input(OidcStartInputSchema.strict())
  .output(OidcStartOutputSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.session.oidcStart(
      { returnTo: input.returnTo, callbackUrl: getCallbackUrl(ctx) },
      signal ?? ctx.closing,
    ),
  );

const oidcFinish = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/oidc/finish',
      status: 201,
      summary: "Complete single sign-on with the OIDC provider's response",
      tag: 'session',
    },
    record: 'audit-only',
  })
  .input(OidcFinishInputSchema.strict())
  .output(z.object({ ...SessionResponseSchema.shape, returnTo: z.string() }))
  .mutation(async ({ ctx, input, signal }) => {
    const signedIn = await ctx.services.session.oidcFinish(input, getOrigin(ctx), signal ?? ctx.closing);
    if (signedIn.change !== null) ctx.audit.change(signedIn.change);
    return { ...respondWithSession(ctx, signedIn), returnTo: signedIn.returnTo };
  });

const passkeyStart = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/passkey/start',
      summary: 'Get a WebAuthn challenge for signing in with a passkey',
      tag: 'session',
    },
    record: 'never',
  })
  .output(PasskeyChallengeSchema)
  .mutation(({ ctx }) => ctx.services.session.passkeyStart(ctx.pageOrigin));

const passkeyFinish = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/passkey/finish',
      status: 201,
      summary: 'Sign in with a passkey, without a password',
      tag: 'session',
    },
    record: 'audit-only',
  })
  .input(z.strictObject({ assertion: PasskeyAssertionSchema }))
  .output(SessionResponseSchema)
  .mutation(async ({ ctx, input, signal }) =>
    respondWithSession(
      ctx,
      await ctx.services.session.passkeyFinish(input.assertion, getOrigin(ctx), signal ?? ctx.closing),
    ),
  );

export const sessionRouter = t.router({
  start,
  setup,
  signIn,
  refresh,
  transfer,
  end,
  whoAmI,
  oidcStart,
  oidcFinish,
  passkeyStart,
  passkeyFinish,
});
