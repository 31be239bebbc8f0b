/**
 * API schemas for signing in, refreshing a session on any replica, and signing out.
 *
 * A session is a record in etcd. The browser authenticates with either an HttpOnly cookie for the origin where the user
 * signed in, or a short-lived access token that the dashboard keeps in memory and that every replica accepts.
 */
import * as z from 'zod';
import { ProjectRolesSchema, RoleSchema } from '../access/role';
import { DisplayNameSchema, UserNameSchema } from '../access/user-name';
import { PasskeyAssertionSchema } from './passkeys';

/** `GET /v1/session/start`, without authentication: the information that the sign-in page needs. */
export const SignInOptionsSchema = z.object({
  /** True until the first administrator exists. */
  needsSetup: z.boolean(),
  /** The identity provider that users can sign in with, or null if SSO is not configured. */
  oidc: z.object({ label: z.string() }).nullable(),
});
export type SignInOptions = z.infer<typeof SignInOptionsSchema>;

/** Checks only the length. The server checks the password rules separately (see `access/password.ts`). */
const PasswordInput = z.string().min(1).max(256);

/** `POST /v1/session/setup`: creates the first administrator. The response is the same as for a sign-in. */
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

/**
 * `POST /v1/session`: signs in. For a user with 2FA, the request fails with TWO_FACTOR_REQUIRED unless it contains
 * `code` or `assertion`. The error's `data.passkeys` lists the usable credentials.
 */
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
  assertion: PasskeyAssertionSchema.optional(),
});
export type SignInInput = z.output<typeof SignInInputSchema>;

export const SessionUserSchema = z.object({
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  /** The roles of the user and of the user's OIDC groups, by project. */
  projectRoles: ProjectRolesSchema.default({}),
  hasTwoFactor: z.boolean(),
  /** True after a password reset. The user can then do nothing but change the password. */
  mustChangePassword: z.boolean(),
  /** False for users who were created through the identity provider. */
  hasPassword: z.boolean(),
  /** True for users who were created through the identity provider or have linked their account to it. */
  hasIdentity: z.boolean(),
});

/** A replica to which the dashboard can fail over. `publicUrl` is null while it is unknown. */
export const SessionReplicaSchema = z.object({
  name: z.string(),
  publicUrl: z.string().nullable(),
  isSelf: z.boolean(),
});

/**
 * The response to setup, sign-in, refresh and session transfer. Same-origin setup, sign-in and refresh requests also
 * set the cookie.
 */
export const SessionResponseSchema = z.object({
  user: SessionUserSchema,
  sessionId: z.string(),
  /** The bearer token for requests to any replica. The dashboard keeps it only in memory. */
  accessToken: z.string(),
  /**
   * The expiration time of the access token, in ISO 8601 format (UTC). Clients should refresh well before this time.
   */
  accessTokenExpiresAt: z.string(),
  /** The time at which the session expires at the latest. */
  sessionExpiresAt: z.string(),
  /**
   * A single-use code that any replica accepts for as long as the access token is valid. It lets the dashboard continue
   * the session on another replica if it is reloaded while its origin is down.
   */
  transferCode: z.string(),
  replicas: z.array(SessionReplicaSchema),
});
export type SessionResponse = z.infer<typeof SessionResponseSchema>;

/** `POST /v1/session/transfer`: redeems a transfer code to continue a session on this replica. */
export const RedeemTransferCodeInputSchema = z.object({ code: z.string().min(1).max(512) });

/** `POST /v1/session/end`: signs out. `everywhere` revokes all of the user's sessions. */
export const EndSessionInputSchema = z.object({ everywhere: z.boolean().default(false) });
export const EndSessionOutputSchema = z.object({
  revoked: z.number().int().nonnegative(),
  /**
   * The URL at which the browser can also sign out of the identity provider. Null if the session was not started
   * through SSO.
   */
  provider: z.object({ label: z.string(), url: z.string() }).nullable(),
});
export type EndSessionOutput = z.infer<typeof EndSessionOutputSchema>;

/** `GET /v1/session`: the caller's identity, for any type of credentials. */
export const WhoAmISchema = z.object({
  kind: z.enum(['session', 'api-token', 'admin-socket']),
  name: z.string(),
  role: RoleSchema,
  /** The project roles that currently apply to the caller, in addition to the cluster role. */
  projectRoles: ProjectRolesSchema.default({}),
  scopes: z.array(z.string()).nullable(),
  user: SessionUserSchema.nullable(),
  sessionId: z.string().nullable(),
  replicas: z.array(SessionReplicaSchema),
});
export type WhoAmI = z.infer<typeof WhoAmISchema>;

/**
 * `POST /v1/session/oidc/start` and `/finish`: the dashboard sends the browser to `url`, and the provider redirects it
 * to /sign-in?code=…&state=…. The browser keeps the ticket in its session storage and sends it to `/finish`, so that
 * only the browser that started a sign-in can complete it.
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
