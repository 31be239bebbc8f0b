/**
 * Signing in, staying signed in on any replica, signing out. A session is a record in the cluster; what proves it is either an HttpOnly
 * cookie of the origin that was signed in at, or a short-lived access token that the page keeps in memory and every replica accepts.
 */
import { z } from 'zod';
import { RoleSchema } from '../access/role';
import { DisplayNameSchema, UserNameSchema } from '../access/user-name';
import { PasskeyProofSchema } from './passkeys';

/** `GET /v1/session/start`, open to everybody: what the sign-in page must know before anybody is known. */
export const SignInOptionsSchema = z.object({
  /** True until the first administrator exists. */
  needsSetup: z.boolean(),
  /** The identity provider that may be used instead of a password; null: none. */
  oidc: z.object({ label: z.string() }).nullable(),
});
export type SignInOptions = z.infer<typeof SignInOptionsSchema>;

/** One line for people, before the rules proper are checked on the server (`access/password.ts`). */
const PasswordInput = z.string().min(1).max(256);

/** `POST /v1/session/setup`: makes the first administrator; answered like a sign-in. */
export const SetupInputSchema = z.object({
  secret: z
    .string()
    .min(1)
    .max(128)
    .describe('The setup secret, from the file setup-secret in the data directory of the first replica.'),
  userName: UserNameSchema.describe('Username of the first administrator.'),
  displayName: DisplayNameSchema.optional().describe('Display name of the administrator.'),
  password: PasswordInput.describe('Password, at least 12 characters long.'),
});
export type SetupInput = z.output<typeof SetupInputSchema>;

/** `POST /v1/session`. A user with a second factor gets TWO_FACTOR_REQUIRED until `code` or `assertion` is there; `data.passkeys` names the credentials that would do. */
export const SignInInputSchema = z.object({
  userName: z.string().min(1).max(64),
  password: PasswordInput,
  code: z
    .string()
    .trim()
    .min(6)
    .max(32)
    .optional()
    .describe('The six-digit code from the authenticator app, or a recovery code.'),
  assertion: PasskeyProofSchema.optional(),
});
export type SignInInput = z.output<typeof SignInInputSchema>;

export const SessionUserSchema = z.object({
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  hasTwoFactor: z.boolean(),
  /** True after a reset: nothing but a change of the password is allowed. */
  mustChangePassword: z.boolean(),
  /** False for people who come from the identity provider. */
  hasPassword: z.boolean(),
  /** True for people who come from the identity provider, and for those who linked their account to it. */
  hasIdentity: z.boolean(),
});

/** A replica where the session may go on. `publicUrl` is null while it is unknown. */
export const SessionReplicaSchema = z.object({
  name: z.string(),
  publicUrl: z.string().nullable(),
  isSelf: z.boolean(),
});

/** The answer to set-up, sign-in, refresh and hand-over. Sign-in, set-up and refresh on the own origin also set the cookie. */
export const SessionAnswerSchema = z.object({
  user: SessionUserSchema,
  sessionId: z.string(),
  /** Sent as "authorization: Bearer …", to any replica; kept in memory only. */
  accessToken: z.string(),
  /** Of the access token; refresh well before. ISO 8601, UTC. */
  accessTokenExpiresAt: z.string(),
  /** Latest end of the session. */
  sessionExpiresAt: z.string(),
  /** Good once, for as long as the access token, on any replica: how a page that was loaded again from a dead origin goes on elsewhere. */
  transferCode: z.string(),
  replicas: z.array(SessionReplicaSchema),
});
export type SessionAnswer = z.infer<typeof SessionAnswerSchema>;

/** `POST /v1/session/refresh`: by cookie (own origin) or with the present access token. */
/** `POST /v1/session/transfer`. */
export const RedeemHandOverInputSchema = z.object({ code: z.string().min(1).max(512) });

/** `POST /v1/session/end`. `everywhere` ends all sessions of the user. */
export const EndSessionInputSchema = z.object({ everywhere: z.boolean().default(false) });
export const EndSessionOutputSchema = z.object({
  revoked: z.number().int().nonnegative(),
  /** Where the session at the identity provider can be ended too, by a browser that goes there; null when this one did not begin there. */
  provider: z.object({ label: z.string(), url: z.string() }).nullable(),
});
export type EndSessionOutput = z.infer<typeof EndSessionOutputSchema>;

/** `GET /v1/session`: who the caller is, whatever the credentials. */
export const WhoAmISchema = z.object({
  kind: z.enum(['session', 'api-token', 'admin-socket']),
  name: z.string(),
  role: RoleSchema,
  scopes: z.array(z.string()).nullable(),
  user: SessionUserSchema.nullable(),
  sessionId: z.string().nullable(),
  replicas: z.array(SessionReplicaSchema),
});
export type WhoAmI = z.infer<typeof WhoAmISchema>;

/**
 * `POST /v1/session/oidc/start` and `/finish`: the page sends the browser to `url`, which returns to /sign-in?code=…&state=…. The ticket stays
 * in the browser that started (in its session storage) and comes back with finish: nobody else can end what this browser began.
 */
export const OidcStartInputSchema = z.object({
  returnTo: z.string().max(512).default('/').describe('Dashboard path to return to after sign-in.'),
});
export const OidcStartOutputSchema = z.object({ url: z.string(), ticket: z.string() });
export const OidcFinishInputSchema = z.object({
  callbackUrl: z
    .string()
    .min(1)
    .max(8_192)
    .describe('The complete URL that the identity provider redirected the browser to.'),
  ticket: z
    .string()
    .min(1)
    .max(2_048)
    .describe(
      'The ticket returned by `POST /v1/session/oidc/start` in the same browser. It can be used once and expires after 10 minutes.',
    )
    .meta({ secret: true }),
});
