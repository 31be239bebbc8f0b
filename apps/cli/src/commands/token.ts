// Implements `quorate token`, which creates, lists and revokes API tokens.

import {
  findScopeWarning,
  type ProjectRoles,
  ROLES,
  type Role,
  SCOPES,
  type Scope,
  ScopeSchema,
} from '@quorate/core/access/role';
import {
  API_TOKEN_TTL_MS,
  CreateApiTokenOutputSchema,
  ListApiTokensOutputSchema,
  RevokeApiTokenOutputSchema,
} from '@quorate/core/api/access';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { parseDurationMs } from '@quorate/core/text/duration';
import { deliverSecret, secretFile } from '@quorate/kit/terminal/secret-output';
import { Command, Option } from 'commander';
import type * as z from 'zod';
import type { QuorateClient } from '../client';
import { chooseConnection, chooseDestination } from '../context/connection';
import { withSignIn } from '../context/sign-in';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatApiTokens, formatCreatedApiToken } from '../view/access';
import { formatTimeUntil } from '../view/format';
import { confirm, defineCommand, defineCommandGroup, printResult, promptForSecret } from './command';
import { readCredentials } from './credential-options';
import { definePagedListCommand } from './declared-commands';
import { OVERWRITE_OPTION, requireWritableOutput } from './output-file';
import { createProjectRoleOption, parseRoleOptions, type RoleOptions } from './role-options';
import { revokeUndelivered, showSecret } from './show-secret';

type CreateOptions = RoleOptions & {
  readonly name?: string;
  readonly scope?: string;
  readonly ttl?: string;
  readonly expiry: boolean;
  readonly to?: string;
  readonly force?: boolean;
};

const tokenCreateCommand: CommandFactory = (run) =>
  new Command('create')
    .description('Create an API token. The token is shown only once.')
    .argument('[name]', 'name that describes the purpose of the token')
    .option('--name <name>', 'token name, as an alternative to the [name] argument')
    .addOption(
      new Option('--role <role>', 'cluster role of the token, which cannot exceed your own role').choices([...ROLES]),
    )
    .addOption(createProjectRoleOption())
    .option('--scope <scopes>', `restrict the token to these comma-separated scopes: ${SCOPES.join(', ')}`)
    .option('--ttl <duration>', 'lifetime of the token, from 5m to 366d (default: 90d)')
    .option('--no-expiry', 'create a token that never expires (signed-in users must enter their password)')
    .option('--to <file>', 'write the token to this file (mode 0600) instead of printing it')
    .option(...OVERWRITE_OPTION)
    .addHelpText(
      'after',
      `
Tokens created with an API token become invalid when that token expires or is revoked.
After "quorate login", the command therefore asks for your password, and creates an independent token.
${findScopeWarning('admin', SCOPES)}

Examples:
  quorate token create "CI" --role operator --ttl 30d
  quorate token create "OpenTofu" --project-role shop=developer
  quorate token create "join tokens only" --role admin --scope join-tokens --to ci-token
  quorate token create "monitoring" --role viewer --no-expiry --json | jq -r .plaintext`,
    )
    .action(
      run(async (session, options: CreateOptions, [nameArgument]) => {
        const { name = nameArgument, ttl, to } = options;
        if (name === undefined)
          throw new AppError('INVALID_INPUT', {
            message: 'a token name is required',
            hint: 'Specify a name, as in: quorate token create "CI" --role operator',
          });
        const input = {
          name,
          ...parseRoleOptions(options),
          scopes: parseScopes(options.scope),
          ttl: options.expiry ? ttl : null,
        };
        const warning = findScopeWarning(input.role, input.scopes ?? null);
        if (warning !== null) session.terminal.err(`Warning: ${warning}\n`);
        const client = await session.connect();
        const delivery = {
          create: async () => (await createAsUser(session, input)) ?? createToken(session, client, input),
          recover: ({ token }: CreatedToken) => revokeApiToken(client, token.id),
        };
        if (to === undefined)
          return showSecret(session, {
            ...delivery,
            view: ({ token, plaintext }) => formatCreatedApiToken(token, plaintext, session.terminal.now()),
          });
        await requireWritableOutput(to, options.force);
        const created = await deliverSecret(secretFile(to, options.force === true ? 'replace' : 'reject'), {
          ...delivery,
          format: ({ plaintext }) => `${plaintext}\n`,
        });
        return printResult(session, { token: created.token, file: to }, () =>
          formatCreatedApiToken(created.token, `written to ${to}`, session.terminal.now()),
        );
      }),
    );

type CreatedToken = z.output<typeof CreateApiTokenOutputSchema>;

/** Revokes an API token that could not be delivered, and returns the advice for the user. */
export const revokeApiToken = (client: QuorateClient, id: string): Promise<string> =>
  revokeUndelivered(
    id,
    () =>
      client.request(RevokeApiTokenOutputSchema, (api, callOptions) =>
        api.access.tokens.revoke.mutate({ id }, callOptions),
      ),
    'quorate token revoke',
  );

type CreateTokenInput = {
  readonly name: string;
  readonly role: Role;
  readonly projectRoles?: ProjectRoles;
  readonly scopes?: Scope[] | undefined;
  readonly ttl?: string | null | undefined;
};

/**
 * Signs in again to create the token, because a child of the token of `quorate login` would expire with it. Returns
 * null if the command uses another credential or cannot prompt.
 */
const createAsUser = async (session: Session, input: CreateTokenInput): Promise<CreatedToken | null> => {
  if (!session.terminal.isInteractive) return null;
  const deps = { ...session, contexts: await session.contexts.read() };
  const destination = await chooseDestination(deps, session.options);
  const login = destination.context?.credential;
  if (!login?.tokenId || (await chooseConnection(deps, session.options)).token !== login.token) return null;
  const { credentials } = await readCredentials(session, { user: login.name });
  return withSignIn(session, { destination, credentials }, ({ client, password }) =>
    client.request(CreateApiTokenOutputSchema, (api, callOptions) =>
      api.access.tokens.create.mutate({ ...input, password }, callOptions),
    ),
  );
};

/**
 * Creates an API token, and prompts for the user's password if the server requires it. A signed-in user must
 * reauthenticate to create a token that outlives the session.
 */
const createToken = async (session: Session, client: QuorateClient, input: CreateTokenInput): Promise<CreatedToken> => {
  const requestToken = (request: CreateTokenInput & { readonly password?: string }) =>
    client.request(CreateApiTokenOutputSchema, (api, callOptions) =>
      api.access.tokens.create.mutate(request, callOptions),
    );
  try {
    const created = await requestToken(input);
    warnIfShortened(session, created, input);
    return created;
  } catch (error) {
    if (!isAppError(error, 'INVALID_INPUT') || error.data.field !== 'password') throw error;
    return requestToken({
      ...input,
      password: await promptForSecret(
        session,
        'Your password: ',
        'Use --ttl instead of --no-expiry, or run the command as root on a replica.',
      ),
    });
  }
};

const warnIfShortened = ({ terminal }: Session, { token }: CreatedToken, { ttl }: CreateTokenInput): void => {
  if (token.parentId === null || token.expiresAt === null) return;
  const requestedMs =
    ttl === null ? Number.POSITIVE_INFINITY : (parseDurationMs(ttl ?? '') ?? API_TOKEN_TTL_MS.default);
  if (Date.parse(token.expiresAt) - Date.parse(token.createdAt) >= requestedMs) return;
  terminal.err(
    `Warning: this token expires ${formatTimeUntil(token.expiresAt, terminal.now())}, together with the token that created it. For the full lifetime, use the dashboard, or run "quorate login" and this command in a terminal.\n`,
  );
};

/**
 * Parses the comma-separated value of `--scope`.
 * @throws AppError `INVALID_INPUT` if a scope is unknown.
 */
const parseScopes = (text: string | undefined) =>
  text?.split(',').map((part) => {
    const scope = ScopeSchema.safeParse(part.trim());
    if (scope.success) return scope.data;
    throw new AppError('INVALID_INPUT', {
      message: `--scope: unknown scope ${JSON.stringify(part.trim())}; valid scopes are ${SCOPES.join(', ')}`,
    });
  });

const tokenListCommand = definePagedListCommand({
  description: 'List API tokens, newest first. Administrators see all tokens, and other users see their own.',
  examples: [
    'quorate token list',
    `quorate token list --json | jq -r '.tokens[] | select(.lastUsedAt == null) | [.id, .name] | @tsv'`,
  ],
  searchedFields: 'name, ID, creator, role or state',
  output: ListApiTokensOutputSchema,
  call: (api, page, callOptions) => api.access.tokens.list.query(page, callOptions),
  format: ({ tokens }, { terminal }) => formatApiTokens(tokens, terminal.now()),
});

const tokenRevokeCommand: CommandFactory = (run) =>
  defineCommand('revoke', 'Revoke an API token, and pause its schedules except for backups.', [
    'quorate token revoke k3v9x2m4qd',
    'quorate token revoke k3v9x2m4qd --yes',
  ])
    .argument('<id>', 'API token ID, as shown by "quorate token list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [id = '']) => {
        const client = await session.connect();
        if (!options.yes)
          await confirm(session, {
            expected: id,
            operation: `revoking ${id}`,
            action: 'revoke this token (clients that use it lose access, and its schedules are paused)',
            pastParticiple: 'revoked',
          });
        const revoked = await client.request(RevokeApiTokenOutputSchema, (api, callOptions) =>
          api.access.tokens.revoke.mutate({ id }, callOptions),
        );
        const paused = (revoked.pausedSchedules ?? []).map(
          (name) => `paused schedule ${name}; to keep it, run "quorate job schedule set --resume ${name}"\n`,
        );
        const running = (revoked.unattributedSchedules ?? []).map(
          (name) =>
            `schedule ${name} keeps running, because its author is unknown; to stop it, run "quorate job schedule set --pause ${name}"\n`,
        );
        const lines = [`revoked ${revoked.token.id} (${revoked.token.name})\n`, ...paused, ...running];
        printResult(session, revoked, () => lines.join(''));
      }),
    );

export const tokenCommand = defineCommandGroup('token', 'Manage API tokens for scripts and other API clients.', [
  tokenListCommand,
  tokenCreateCommand,
  tokenRevokeCommand,
]);
