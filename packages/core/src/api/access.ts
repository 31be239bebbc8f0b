/** Users, their sessions, their second factor, and API tokens. */
import { z } from 'zod';
import { RoleSchema, ScopeSchema } from '../access/role';
import { DisplayNameSchema, UserNameSchema } from '../access/user-name';
import { DurationSchema } from '../config/duration';
import { SearchSchema, TotalSchema } from './search';

/** Of every list below: `limit` and the `nextCursor` of the page before. */
export const PageInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('Maximum number of results per page.'),
  cursor: z.string().max(256).optional().describe('The `nextCursor` value from the previous page.'),
  search: SearchSchema,
});

/** Changes whenever the record does; goes back as `ifMatch` (header If-Match). */
const etag = z.string().regex(/^[0-9]{1,20}$/);
const ifMatch = etag
  .optional()
  .describe(
    'The `etag` of the record as you last read it. If the record has changed since then, the request fails with STALE_EDIT.',
  );
const userId = z.string().min(1).max(64).describe('User ID, as shown in the user list.');

export const UserSchema = z.object({
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  state: z.enum(['active', 'locked', 'disabled']),
  /** Until when too many wrong passwords keep the account closed; null when they do not. */
  lockedUntil: z.string().nullable(),
  hasPassword: z.boolean(),
  hasTwoFactor: z.boolean(),
  mustChangePassword: z.boolean(),
  /** Issuer and subject at the identity provider; null for a user with a password alone. */
  oidcSubject: z.string().nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
  lastSignInAt: z.string().nullable(),
  etag,
});
export type User = z.infer<typeof UserSchema>;

export const ListUsersOutputSchema = z.object({
  users: z.array(UserSchema),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
export const CreateUserInputSchema = z.object({
  userName: UserNameSchema,
  displayName: DisplayNameSchema.optional(),
  role: RoleSchema,
  password: z
    .string()
    .min(1)
    .max(256)
    .optional()
    .describe(
      'Initial password. If omitted, a password is generated and returned once. The user must change it at first sign-in.',
    ),
});
export type CreateUserInput = z.output<typeof CreateUserInputSchema>;
/** The only answer that carries a password, and only one that was made for the user. */
export const CreateUserOutputSchema = z.object({ user: UserSchema, password: z.string().nullable() });
export const UpdateUserInputSchema = z.object({
  id: userId,
  displayName: DisplayNameSchema.optional(),
  role: RoleSchema.optional(),
  isDisabled: z.boolean().optional(),
  ifMatch,
});
export type UpdateUserInput = z.output<typeof UpdateUserInputSchema>;
export const UserOutputSchema = z.object({ user: UserSchema });
export const UserIdInputSchema = z.object({ id: userId });
export const RemoveUserInputSchema = z.object({ id: userId, ifMatch });
export const ResetPasswordInputSchema = z.object({
  id: userId,
  disableTwoFactor: z
    .boolean()
    .default(false)
    .describe(
      'Also disable two-factor authentication, for a user who has lost both their authenticator app and their recovery codes.',
    ),
});

/** `POST /v1/account/password`: of the caller. Ends all other sessions of the user. */
export const ChangePasswordInputSchema = z.object({
  current: z.string().min(1).max(256),
  next: z.string().min(1).max(256),
});
/** `POST /v1/account/2fa`: begins; nothing holds until it is confirmed with a code. Asks for the password again. */
export const BeginSecondFactorInputSchema = z.object({ password: z.string().min(1).max(256) });
export const BeginSecondFactorOutputSchema = z.object({
  /** otpauth://totp/… for the QR code. */
  uri: z.string(),
  /** The same secret to type in, base32 in groups of four. */
  secret: z.string(),
});
export const ConfirmSecondFactorInputSchema = z.object({ code: z.string().regex(/^\d{6}$/, 'must be six digits') });
export const RecoveryCodesOutputSchema = z.object({ recoveryCodes: z.array(z.string()) });
export const RemoveSecondFactorInputSchema = z.object({ password: z.string().min(1).max(256) });
/** `POST /v1/account/identity-link`: answered as a sign-in at the identity provider is begun; ended with what comes back from there; `/remove` undoes it. */
export const IdentityLinkInputSchema = z.object({ password: z.string().min(1).max(256) });

export const SessionSchema = z.object({
  id: z.string(),
  userId: z.string(),
  userName: z.string(),
  /** The one that asks. */
  isCurrent: z.boolean(),
  createdAt: z.string(),
  lastUsedAt: z.string(),
  /** If it stays unused. */
  idleExpiresAt: z.string(),
  expiresAt: z.string(),
  from: z.string(),
  /** Browser in a few words, from its User-Agent; "unknown". */
  agent: z.string(),
  method: z.enum(['password', 'password+second-factor', 'passkey', 'oidc', 'setup']),
});
export type Session = z.infer<typeof SessionSchema>;
export const ListSessionsInputSchema = PageInputSchema.extend({
  all: z
    .boolean()
    .default(false)
    .describe('List the sessions of all users instead of only your own. Requires the admin role.'),
});
export const ListSessionsOutputSchema = z.object({
  sessions: z.array(SessionSchema),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
export const RevokeSessionInputSchema = z.object({ id: z.string().min(1).max(64) });
export const RevokedSessionsSchema = z.object({ revoked: z.number().int().nonnegative() });

/** Shortest and longest life of an API token; null: it does not expire. */
export const API_TOKEN_TTL_MS = { min: 300_000, default: 90 * 86_400_000, max: 366 * 86_400_000 } as const;
export const ApiTokenSchema = z.object({
  id: z.string(),
  name: z.string(),
  role: RoleSchema,
  /** Null: everything the role may. */
  scopes: z.array(ScopeSchema).nullable(),
  state: z.enum(['active', 'expired', 'revoked']),
  createdAt: z.string(),
  createdBy: z.string(),
  /** The token that made it, and ends it with itself; null: none did. */
  parentId: z.string().nullable().default(null),
  expiresAt: z.string().nullable(),
  /** To the minute; null: never used. */
  lastUsedAt: z.string().nullable(),
  lastUsedFrom: z.string().nullable(),
});
export type ApiToken = z.infer<typeof ApiTokenSchema>;
export const ListApiTokensOutputSchema = z.object({
  tokens: z.array(ApiTokenSchema),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
export const CreateApiTokenInputSchema = z.object({
  name: DisplayNameSchema.describe('A name that describes the purpose of the token.'),
  role: RoleSchema.describe('Role of the token. It cannot be higher than your own role.'),
  scopes: z
    .array(ScopeSchema)
    .min(1)
    .max(16)
    .optional()
    .describe('Restrict the token to these parts of the API. If omitted, the token has all scopes.'),
  ttl: DurationSchema.refine(
    (ms) => ms >= API_TOKEN_TTL_MS.min && ms <= API_TOKEN_TTL_MS.max,
    'must be between 5m and 366d',
  )
    .nullish()
    .describe(
      'Lifetime of the token. Default: "90d". Use null for a token that never expires. A token created by another token cannot outlive its parent.',
    ),
  password: z
    .string()
    .min(1)
    .max(256)
    .optional()
    .describe('Your password. Required only when a signed-in user creates a token that never expires.'),
});
export type CreateApiTokenInput = z.output<typeof CreateApiTokenInputSchema>;
/** The only answer that carries the plaintext: it is shown once. */
export const CreateApiTokenOutputSchema = z.object({ token: ApiTokenSchema, plaintext: z.string() });

/** `access.init`, on the admin socket alone: makes the first administrator, and on request an API token that does not expire. */
export const InitInputSchema = CreateUserInputSchema.omit({ role: true }).extend({
  apiToken: CreateApiTokenInputSchema.pick({ name: true, role: true, scopes: true })
    .optional()
    .describe('Also create an API token for automation.'),
});
export type InitInput = Omit<z.output<typeof InitInputSchema>, 'apiToken'>;
/** Answered like the creation of a user. */
export const InitOutputSchema = CreateUserOutputSchema.extend({ apiToken: CreateApiTokenOutputSchema.nullable() });
export const RevokeApiTokenInputSchema = z.object({ id: z.string().min(1).max(64) });
export const RevokeApiTokenOutputSchema = z.object({ token: ApiTokenSchema });
