/** API schemas for managing users, sessions, two-factor authentication (2FA) and API tokens. */
import * as z from 'zod';
import { ProjectRoleSchema, ProjectRolesSchema, RoleSchema, ScopeSchema } from '../access/role';
import { DisplayNameSchema, UserNameSchema } from '../access/user-name';
import { ProjectNameSchema } from '../resources/names';
import { DurationSchema } from '../text/duration';
import { SearchSchema, TotalSchema } from './search';

/** The pagination and search parameters that list endpoints share. */
export const PageInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('Maximum number of results per page.'),
  cursor: z.string().max(256).optional().describe('The `nextCursor` value from the previous page.'),
  search: SearchSchema,
});

/** A version that changes whenever the record changes. Clients send it back as `ifMatch` (the If-Match header). */
const etag = z.string().regex(/^[0-9]{1,20}$/);
const ifMatch = etag
  .optional()
  .describe(
    'The `etag` of the record as you last read it. If the record has changed since then, the request fails with STALE_EDIT.',
  );
const userId = z.string().min(1).max(64).describe('User ID, as shown in the user list.');

/** The maximum number of projects in which one user, OIDC group or API token has a role. */
export const MAX_PROJECT_ROLES = 100;
const ProjectRolesInputSchema = z
  .record(ProjectNameSchema, ProjectRoleSchema)
  .refine((roles) => Object.keys(roles).length <= MAX_PROJECT_ROLES, `must have at most ${MAX_PROJECT_ROLES} projects`);

export const UserSchema = z.object({
  id: z.string(),
  userName: z.string(),
  displayName: z.string(),
  role: RoleSchema,
  /** The roles that were granted to the user directly, by project. Roles of OIDC groups are not included. */
  projectRoles: ProjectRolesSchema.default({}),
  state: z.enum(['active', 'locked', 'disabled']),
  /** The end of the lockout caused by too many wrong passwords, or null if the account is not locked. */
  lockedUntil: z.string().nullable(),
  hasPassword: z.boolean(),
  hasTwoFactor: z.boolean(),
  mustChangePassword: z.boolean(),
  /** The user's issuer and subject at the identity provider, or null if the user only has a password. */
  oidcSubject: z.string().nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
  lastSignInAt: z.string().nullable(),
  etag,
});
export type User = z.infer<typeof UserSchema>;

export const ListUsersOutputSchema = z.object({
  users: z.array(UserSchema),
  /** The ID of the only enabled administrator, who cannot be deleted, disabled or demoted. Absent if there are more. */
  lastAdminId: z.string().optional(),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
export const CreateUserInputSchema = z.object({
  userName: UserNameSchema,
  displayName: DisplayNameSchema.optional(),
  role: RoleSchema,
  projectRoles: ProjectRolesInputSchema.optional().describe('Roles of the user, by project name.'),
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
/** The only response that contains a password. `password` is null unless the server generated it. */
export const CreateUserOutputSchema = z.object({ user: UserSchema, password: z.string().nullable() });
export const UpdateUserInputSchema = z.object({
  id: userId,
  displayName: DisplayNameSchema.optional(),
  role: RoleSchema.optional(),
  projectRoles: ProjectRolesInputSchema.optional().describe('Replaces all project roles of the user.'),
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

/** `POST /v1/account/password`: changes the caller's password and revokes all of the user's other sessions. */
export const ChangePasswordInputSchema = z.object({
  current: z.string().min(1).max(256),
  next: z.string().min(1).max(256),
});
/**
 * `POST /v1/account/2fa`: starts 2FA enrollment and requires the password. 2FA takes effect only after the user
 * confirms it with a code.
 */
export const StartTwoFactorInputSchema = z.object({ password: z.string().min(1).max(256) });
export const StartTwoFactorOutputSchema = z.object({
  /** The otpauth://totp/… URI to show as a QR code. */
  uri: z.string(),
  /** The same secret for manual entry, in Base32 with groups of four characters. */
  secret: z.string(),
});
export const ConfirmTwoFactorInputSchema = z.object({ code: z.string().regex(/^\d{6}$/, 'must be six digits') });
export const RecoveryCodesOutputSchema = z.object({ recoveryCodes: z.array(z.string()) });
export const RemoveTwoFactorInputSchema = z.object({ password: z.string().min(1).max(256) });
/**
 * `POST /v1/account/identity-link`: starts linking the account to the identity provider. The response has the same form
 * as the start of an SSO sign-in, and the provider's callback completes the link. `/remove` removes the link.
 */
export const IdentityLinkInputSchema = z.object({ password: z.string().min(1).max(256) });

export const SessionSchema = z.object({
  id: z.string(),
  userId: z.string(),
  userName: z.string(),
  /** True for the session that made this request. */
  isCurrent: z.boolean(),
  createdAt: z.string(),
  lastUsedAt: z.string(),
  /** The time at which the session expires if it is not used again. */
  idleExpiresAt: z.string(),
  expiresAt: z.string(),
  from: z.string(),
  /** A short description of the browser, derived from its User-Agent header, or "unknown". */
  agent: z.string(),
  method: z.enum(['password', 'password+two-factor', 'passkey', 'oidc', 'setup']),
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

/** The minimum, default and maximum lifetime of an API token that expires. */
export const API_TOKEN_TTL_MS = { min: 300_000, default: 90 * 86_400_000, max: 366 * 86_400_000 } as const;
export const ApiTokenSchema = z.object({
  id: z.string(),
  name: z.string(),
  role: RoleSchema,
  /** The roles that were granted to the token, by project. A role applies only while the token's creator has it too. */
  projectRoles: ProjectRolesSchema.default({}),
  /** True if the token also has the current project roles of its creator. */
  inheritsProjectRoles: z.boolean().default(false),
  /** The scopes to which the token is limited, or null if it can do everything that its role allows. */
  scopes: z.array(ScopeSchema).nullable(),
  state: z.enum(['active', 'expired', 'revoked']),
  createdAt: z.string(),
  createdBy: z.string(),
  /**
   * The ID of the token that created this token, or null if no token did. Revoking the parent also revokes this token.
   */
  parentId: z.string().nullable().default(null),
  expiresAt: z.string().nullable(),
  /** The time of the last use, accurate to one minute, or null if the token was never used. */
  isExtendedBySignIn: z
    .boolean()
    .optional()
    .describe(
      'True if `expiresAt` is 30 days after the last single sign-on of the owner, and moves with the next one.',
    ),
  lastUsedAt: z.string().nullable(),
  lastUsedFrom: z.string().nullable(),
});
export type ApiToken = z.infer<typeof ApiTokenSchema>;
export const ListApiTokensOutputSchema = z.object({
  tokens: z.array(ApiTokenSchema),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
/** The start of the name of every token that `quorate login` creates. */
export const LOGIN_TOKEN_PREFIX = 'quorate login on ';

export const CreateApiTokenInputSchema = z.object({
  name: DisplayNameSchema.describe('A name that describes the purpose of the token.'),
  role: RoleSchema.describe('Role of the token. It cannot be higher than your own role.'),
  projectRoles: ProjectRolesInputSchema.optional().describe(
    'Roles of the token, by project name. They cannot be higher than your own roles.',
  ),
  inheritsProjectRoles: z
    .boolean()
    .optional()
    .describe('Give the token all of your project roles, including those that you receive later.'),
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
/** The only response that contains the plaintext token. */
export const CreateApiTokenOutputSchema = z.object({ token: ApiTokenSchema, plaintext: z.string() });

/**
 * `access.init`, available only on the admin socket: creates the first administrator and, optionally, an API token that
 * does not expire.
 */
export const InitInputSchema = CreateUserInputSchema.omit({ role: true, projectRoles: true }).extend({
  apiToken: CreateApiTokenInputSchema.pick({ name: true, role: true, scopes: true })
    .optional()
    .describe('Also create an API token for automation.'),
});
export type InitInput = Omit<z.output<typeof InitInputSchema>, 'apiToken'>;
/** The response to creating a user, plus the API token if one was requested. */
export const InitOutputSchema = CreateUserOutputSchema.extend({ apiToken: CreateApiTokenOutputSchema.nullable() });
export const RevokeApiTokenInputSchema = z.object({ id: z.string().min(1).max(64) });
export const RevokeApiTokenOutputSchema = z.object({
  token: ApiTokenSchema,
  pausedSchedules: z
    .array(z.string())
    .optional()
    .describe('Schedules that are paused because this token, or a token that it created, saved them last.'),
  unattributedSchedules: z
    .array(z.string())
    .optional()
    .describe('Schedules that keep running although this token may have saved them, because their author is unknown.'),
});
