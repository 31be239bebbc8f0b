/** Users, their sessions, their second factor, and API tokens. */
import { z } from 'zod';
import { RoleSchema, ScopeSchema } from '../access/role';
import { DisplayNameSchema, UserNameSchema } from '../access/user-name';
import { DurationSchema } from '../config/duration';
import { SearchSchema, TotalSchema } from './search';

/** Of every list below: `limit` and the `nextCursor` of the page before. */
export const PageInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('How many.'),
  cursor: z.string().max(256).optional().describe('`nextCursor` of the page before.'),
  search: SearchSchema,
});

/** Changes whenever the record does; goes back as `ifMatch` (header If-Match). */
const etag = z.string().regex(/^[0-9]{1,20}$/);
const ifMatch = etag.optional().describe('`etag` of the record that was shown; when it has changed since, the change is refused (STALE_EDIT).');
const userId = z.string().min(1).max(64).describe('Id of the user, as the list of users shows it.');

export const UserSchema = z.object({
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  state: z.enum(['active', 'locked', 'disabled']),
  /** Until when too many wrong passwords keep the account closed; null when they do not. */
  lockedUntil: z.string().nullable(),
  hasPassword: z.boolean(),
  hasSecondFactor: z.boolean(),
  mustChangePassword: z.boolean(),
  /** Issuer and subject at the identity provider; null for a user with a password alone. */
  oidcSubject: z.string().nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
  lastSignInAt: z.string().nullable(),
  etag,
});
export type User = z.infer<typeof UserSchema>;

export const ListUsersOutputSchema = z.object({ users: z.array(UserSchema), nextCursor: z.string().nullable(), total: TotalSchema });
export const CreateUserInputSchema = z.object({
  userName: UserNameSchema,
  displayName: DisplayNameSchema.optional(),
  role: RoleSchema,
  password: z.string().min(1).max(256).optional().describe('When absent one is made and shown once; either way it must be changed at first sign-in.'),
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
  removeSecondFactor: z.boolean().default(false).describe('For somebody who lost the authenticator and the recovery codes.'),
});

/** `POST /v1/account/password`: of the caller. Ends all other sessions of the user. */
export const ChangePasswordInputSchema = z.object({ current: z.string().min(1).max(256), next: z.string().min(1).max(256) });
/** `POST /v1/account/2fa`: begins; nothing holds until it is confirmed with a code. Asks for the password again. */
export const BeginSecondFactorInputSchema = z.object({ password: z.string().min(1).max(256) });
export const BeginSecondFactorOutputSchema = z.object({
  /** otpauth://totp/… for the QR code. */
  uri: z.string(),
  /** The same secret to type in, base32 in groups of four. */
  secret: z.string(),
});
export const ConfirmSecondFactorInputSchema = z.object({ code: z.string().regex(/^\d{6}$/, 'six digits') });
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
  all: z.boolean().default(false).describe('Of all users (administrators); else the own ones.'),
});
export const ListSessionsOutputSchema = z.object({ sessions: z.array(SessionSchema), nextCursor: z.string().nullable(), total: TotalSchema });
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
export const ListApiTokensOutputSchema = z.object({ tokens: z.array(ApiTokenSchema), nextCursor: z.string().nullable(), total: TotalSchema });
export const CreateApiTokenInputSchema = z.object({
  name: DisplayNameSchema.describe('What the token is for.'),
  role: RoleSchema.describe('At most the role of whoever creates it.'),
  scopes: z.array(ScopeSchema).min(1).max(16).optional().describe('The nouns it may touch; all when absent.'),
  ttl: DurationSchema.refine((ms) => ms >= API_TOKEN_TTL_MS.min && ms <= API_TOKEN_TTL_MS.max, 'an API token lives between 5m and 366d')
    .nullish()
    .describe('How long it is good for; "90d" when absent, null for ever. What a token makes ends with it at the latest.'),
  password: z.string().min(1).max(256).optional().describe('Of the signed-in user who makes one that does not expire; nobody else is asked for it.'),
});
export type CreateApiTokenInput = z.output<typeof CreateApiTokenInputSchema>;
/** The only answer that carries the plaintext: it is shown once. */
export const CreateApiTokenOutputSchema = z.object({ token: ApiTokenSchema, plaintext: z.string() });

/** `access.init`, on the admin socket alone: makes the first administrator, and on request an API token that does not expire. */
export const InitInputSchema = CreateUserInputSchema.omit({ role: true }).extend({
  apiToken: CreateApiTokenInputSchema.pick({ name: true, role: true, scopes: true }).optional().describe('An API token for automation, made in the same step.'),
});
export type InitInput = Omit<z.output<typeof InitInputSchema>, 'apiToken'>;
/** Answered like the creation of a user. */
export const InitOutputSchema = CreateUserOutputSchema.extend({ apiToken: CreateApiTokenOutputSchema.nullable() });
export const RevokeApiTokenInputSchema = z.object({ id: z.string().min(1).max(64) });
export const RevokeApiTokenOutputSchema = z.object({ token: ApiTokenSchema });
