import { ROLES, type Role, SCOPES, type Scope, ScopeSchema, scopesLikeAll } from '@quorate/core/access/role';
import {
  CreateApiTokenOutputSchema,
  ListApiTokensOutputSchema,
  RevokeApiTokenOutputSchema,
} from '@quorate/core/api/access';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { deliverSecret, secretFile } from '@quorate/kit/terminal/secret-output';
import { Command, Option } from 'commander';
import type { z } from 'zod';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { apiTokensView, createdApiTokenView } from '../view/access';
import { olderLine } from '../view/table';
import { type AddCommand, askSecret, confirm, noun, show, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';
import { revokeUndelivered, showSecret } from './show-secret';

type CreateOptions = {
  readonly name?: string;
  readonly role: Role;
  readonly scope?: string;
  readonly ttl?: string;
  readonly expiry: boolean;
  readonly to?: string;
};

const tokenCreateCommand: AddCommand = (run) =>
  new Command('create')
    .description('Create an API token. The token is shown only once.')
    .argument('[name]', 'name that describes the purpose of the token')
    .option('--name <name>', 'token name, as an alternative to the [name] argument')
    .addOption(
      new Option('--role <role>', 'role of the token, which cannot exceed your own role')
        .choices([...ROLES])
        .makeOptionMandatory(),
    )
    .option('--scope <scopes>', `restrict the token to these comma-separated scopes: ${SCOPES.join(', ')}`)
    .option('--ttl <duration>', 'lifetime of the token, from 5m to 366d (default: 90d)')
    .option('--no-expiry', 'create a token that never expires (signed-in users must enter their password)')
    .option(
      '--to <file>',
      'write the token to this file (mode 0600) instead of printing it; an existing file is overwritten',
    )
    .addHelpText(
      'after',
      `
Tokens created with an API token become invalid when that token expires or is revoked.
Combined with the admin role, each of these scopes is equivalent to full access:
${Object.entries(scopesLikeAll)
  .map(([scope, why]) => `  ${scope.padEnd(13)}${why}`)
  .join('\n')}

Examples:
  quorate token create "CI" --role operator --ttl 30d
  quorate token create "join tokens only" --role admin --scope join-tokens --to ci-token
  quorate token create "monitoring" --role viewer --no-expiry --json | jq -r .plaintext`,
    )
    .action(
      run(async (session, options: CreateOptions, [given]) => {
        const { name = given, role, ttl, to } = options;
        if (name === undefined)
          throw new AppError('INVALID_INPUT', {
            message: 'a token name is required',
            hint: 'Specify a name, as in: quorate token create "CI" --role operator',
          });
        const input = { name, role, scopes: parseScopes(options.scope), ttl: options.expiry ? ttl : null };
        const client = await session.connect();
        const delivery = {
          create: () => create(session, client, input),
          recover: ({ token }: Created) => revokeApiToken(client, token.id),
        };
        if (to === undefined)
          return showSecret(session, {
            ...delivery,
            view: ({ token, plaintext }) => createdApiTokenView(token, plaintext, session.terminal.now()),
          });
        const created = await deliverSecret(secretFile(to, 'replace'), {
          ...delivery,
          format: ({ plaintext }) => `${plaintext}\n`,
        });
        return show(session, { token: created.token, file: to }, () =>
          createdApiTokenView(created.token, `written to ${to}`, session.terminal.now()),
        );
      }),
    );

type Created = z.output<typeof CreateApiTokenOutputSchema>;

/** Revokes an API token that could not be delivered, and returns the advice for the user. */
export const revokeApiToken = (client: QuorateClient, id: string): Promise<string> =>
  revokeUndelivered(
    id,
    () => client.ask(RevokeApiTokenOutputSchema, (api, at) => api.access.tokens.revoke.mutate({ id }, at)),
    'quorate token revoke',
  );

type Input = {
  readonly name: string;
  readonly role: Role;
  readonly scopes?: Scope[] | undefined;
  readonly ttl?: string | null | undefined;
};

/** Who is signed in proves that it is the very person, where the token outlives the session. */
const create = async (session: Session, client: QuorateClient, input: Input): Promise<Created> => {
  const ask = (given: Input & { readonly password?: string }) =>
    client.ask(CreateApiTokenOutputSchema, (api, at) => api.access.tokens.create.mutate(given, at));
  try {
    return await ask(input);
  } catch (error) {
    if (!isAppError(error, 'INVALID_INPUT') || error.data.field !== 'password') throw error;
    return ask({
      ...input,
      password: await askSecret(
        session,
        'Your password: ',
        'Use --ttl instead of --no-expiry, or run the command as root on a replica.',
      ),
    });
  }
};

/** Throws INVALID_INPUT. */
const parseScopes = (text: string | undefined) =>
  text?.split(',').map((part) => {
    const scope = ScopeSchema.safeParse(part.trim());
    if (scope.success) return scope.data;
    throw new AppError('INVALID_INPUT', {
      message: `--scope: unknown scope ${JSON.stringify(part.trim())}; valid scopes are ${SCOPES.join(', ')}`,
    });
  });

const tokenListCommand: AddCommand = (run) =>
  withSearch(
    'name, ID, creator, role or state',
    verb('list', 'List API tokens, newest first. Administrators see all tokens, and other users see their own.'),
  )
    .addHelpText(
      'after',
      `
Examples:
  quorate token list
  quorate token list --all --json | jq -r '.tokens[] | select(.lastUsedAt == null) | [.id, .name] | @tsv'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return showPages(session, options, {
          read: (page) => client.ask(ListApiTokensOutputSchema, (api, at) => api.access.tokens.list.query(page, at)),
          join: (before, next) => ({ ...next, tokens: [...before.tokens, ...next.tokens] }),
          view: ({ tokens, nextCursor }) =>
            apiTokensView(tokens, session.terminal.now()) + olderLine('token list', nextCursor),
        });
      }),
    );

const tokenRevokeCommand: AddCommand = (run) =>
  verb('revoke', 'Revoke an API token.', ['quorate token revoke k3v9x2m4qd', 'quorate token revoke k3v9x2m4qd --yes'])
    .argument('<id>', 'API token ID, as shown by "quorate token list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [id = '']) => {
        const client = await session.connect();
        if (!options.yes)
          await confirm(session, {
            word: id,
            doing: `revoking ${id}`,
            act: 'revoke this token (clients that use it lose access)',
            done: 'revoked',
          });
        const revoked = await client.ask(RevokeApiTokenOutputSchema, (api, at) =>
          api.access.tokens.revoke.mutate({ id }, at),
        );
        show(session, revoked, () => `revoked ${revoked.token.id} (${revoked.token.name})\n`);
      }),
    );

/** `quorate token …`. */
export const tokenCommand = noun('token', 'Manage API tokens for scripts and other API clients.', [
  tokenListCommand,
  tokenCreateCommand,
  tokenRevokeCommand,
]);
