/** Signing in, staying signed in on any replica, signing out. Answers carry an access token; the cookie is set for the own origin only. */

import { PasskeyChallengeSchema, PasskeyProofSchema } from '@quorate/core/api/passkeys';
import {
  EndSessionInputSchema,
  EndSessionOutputSchema,
  OidcFinishInputSchema,
  OidcStartInputSchema,
  OidcStartOutputSchema,
  RedeemHandOverInputSchema,
  SessionAnswerSchema,
  SetupInputSchema,
  SignInInputSchema,
  SignInOptionsSchema,
  WhoAmISchema,
} from '@quorate/core/api/session';
import { z } from 'zod';
import type { Origin } from '../../../platform/rpc/actor';
import { type ApiContext, t } from '../../../platform/rpc/init';
import { openProcedure, selfProcedure } from '../../../platform/rpc/procedures';
import type { AccessRoom } from '../access';
import { callbackOf } from '../oidc/callback';
import type { SignedIn } from './session-maker';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly authenticate: AccessRoom['authenticate'];
    readonly session: AccessRoom['session'];
  }
}

const originOf = ({ from, agent }: ApiContext): Origin => ({ from, agent });

/** The answer of a session that begins or goes on; its cookie goes out beside it. */
const answerOf = (ctx: ApiContext, { answer, cookie, maxAgeSeconds }: SignedIn): SignedIn['answer'] => {
  ctx.cookie.set(cookie, maxAgeSeconds);
  return answer;
};

const start = openProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/session/start',
      status: 200,
      summary: 'Get the available sign-in methods and whether initial setup is required',
      tag: 'session',
    },
  })
  .output(SignInOptionsSchema)
  .query(({ ctx }) => ctx.services.session.options());

const setup = openProcedure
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
  .output(SessionAnswerSchema)
  .mutation(async ({ ctx, input, signal }) =>
    answerOf(ctx, await ctx.services.session.setup(input, originOf(ctx), signal ?? ctx.closing)),
  );

const signIn = openProcedure
  .meta({
    rest: { method: 'POST', path: '/v1/session', status: 201, summary: 'Sign in with a password', tag: 'session' },
    record: 'audit-only',
  })
  .input(SignInInputSchema.strict())
  .output(SessionAnswerSchema)
  .mutation(async ({ ctx, input, signal }) =>
    answerOf(ctx, await ctx.services.session.signIn(input, originOf(ctx), signal ?? ctx.closing)),
  );

/** The page asks every few minutes: it changes nothing that anybody would want to read of. */
const refresh = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/refresh',
      status: 200,
      summary: 'Get a new access token for the current session',
      tag: 'session',
    },
    acceptsCookie: true,
    record: 'never',
  })
  .output(SessionAnswerSchema)
  .mutation(async ({ ctx, signal }) =>
    answerOf(ctx, await ctx.services.session.refresh(ctx.actor, signal ?? ctx.closing)),
  );

const transfer = openProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/transfer',
      status: 200,
      summary: 'Continue a session on another replica, using the single-use `transferCode` from sign-in or refresh',
      tag: 'session',
    },
    record: 'audit-only',
  })
  .input(RedeemHandOverInputSchema.strict())
  .output(SessionAnswerSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const origin = { ...originOf(ctx), key: ctx.idempotencyKey };
    return answerOf(ctx, await ctx.services.session.redeemHandOver(input.code, origin, signal ?? ctx.closing));
  });

const end = selfProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/end',
      status: 200,
      summary: 'Sign out of the current session or of all your sessions',
      tag: 'session',
    },
    acceptsCookie: true,
    record: 'audit-only',
  })
  .input(EndSessionInputSchema.strict())
  .output(EndSessionOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const ended = await ctx.services.session.end(ctx.actor, input.everywhere, signal ?? ctx.closing);
    ctx.cookie.clear();
    return ended;
  });

const whoAmI = selfProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/session',
      status: 200,
      summary: 'Get the identity and role of the caller',
      tag: 'session',
    },
  })
  .output(WhoAmISchema)
  .query(({ ctx }) => ctx.services.session.whoAmI(ctx.actor));

const oidcStart = openProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/oidc/start',
      status: 200,
      summary: 'Start single sign-on (OIDC)',
      tag: 'session',
    },
    record: 'never',
  })
  .input(OidcStartInputSchema.strict())
  .output(OidcStartOutputSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.session.oidcStart({ returnTo: input.returnTo, callbackUrl: callbackOf(ctx) }, signal ?? ctx.closing),
  );

const oidcFinish = openProcedure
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
  .output(z.object({ ...SessionAnswerSchema.shape, returnTo: z.string() }))
  .mutation(async ({ ctx, input, signal }) => {
    const signedIn = await ctx.services.session.oidcFinish(input, originOf(ctx), signal ?? ctx.closing);
    if (signedIn.change !== null) ctx.audit.change(signedIn.change);
    return { ...answerOf(ctx, signedIn), returnTo: signedIn.returnTo };
  });

const passkeyStart = openProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/session/passkey/start',
      status: 200,
      summary: 'Get a WebAuthn challenge for signing in with a passkey',
      tag: 'session',
    },
    record: 'never',
  })
  .output(PasskeyChallengeSchema)
  .mutation(({ ctx }) => ctx.services.session.passkeyStart(ctx.pageOrigin));

const passkeyFinish = openProcedure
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
  .input(z.strictObject({ assertion: PasskeyProofSchema }))
  .output(SessionAnswerSchema)
  .mutation(async ({ ctx, input, signal }) =>
    answerOf(ctx, await ctx.services.session.passkeyFinish(input.assertion, originOf(ctx), signal ?? ctx.closing)),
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
