import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema, RevokeJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { olderLine } from '../view/table';
import { createdTokenView, tokensView } from '../view/tokens';
import { type AddCommand, noun, show, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';
import { revokeUndelivered, showSecret } from './show-secret';

type CreateOptions = { readonly ttl?: string; readonly maxUses?: string; readonly name?: string; readonly standby?: boolean };

const joinTokenCreateCommand: AddCommand = (run) =>
  verb('create', 'Make a token that lets a host join. It is shown only this once, with the command for the new host.', [
    'quorate cluster join-token create',
    'quorate cluster join-token create --ttl 15m --max-uses 2 --name "two replicas in rack 4"',
    'quorate cluster join-token create --output json | jq -r .invitation',
  ])
    .option('--ttl <duration>', 'how long it is good for, 1m to 24h (default 1h)')
    .option('--max-uses <n>', 'how many hosts may use it (default 1)')
    .option('--name <name>', 'a note for people: what it is for')
    .option('--standby', 'who joins with it gets all data and no vote; needs etcd 3.6 or newer')
    .action(
      run(async (session, options: CreateOptions) => {
        const { ttl, name, standby } = options;
        const maxUses = options.maxUses === undefined ? undefined : parseCount(options.maxUses);
        await createJoinToken(session, { kind: 'cluster', ttl, maxUses, name, standby });
      }),
    );

type TokenRequest = Omit<CreateOptions, 'maxUses'> & { readonly kind: 'cluster' | 'node'; readonly maxUses: number | undefined };

/** Creates a join token and prints it. A token that cannot be printed is revoked. */
export const createJoinToken = async (session: Session, request: TokenRequest): Promise<void> => {
  const client = await session.connect();
  const revoke = (id: string) => client.ask(RevokeJoinTokenOutputSchema, (api, at) => api.joinTokens.revoke.mutate({ id }, at));
  await showSecret(session, {
    create: () => client.ask(CreateJoinTokenOutputSchema, (api, at) => api.joinTokens.create.mutate(request, at)),
    view: (created) => createdTokenView(created, session.terminal.now()),
    recover: ({ token: { id } }) => revokeUndelivered(id, () => revoke(id), 'quorate cluster join-token revoke'),
  });
};

const parseCount = (text: string): number => {
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new AppError('INVALID_INPUT', { message: `--max-uses ${JSON.stringify(text)} is not a whole number from 1 on` });
};

const joinTokenListCommand: AddCommand = (run) =>
  withSearch(
    'note, id, state, maker or a host that used it',
    verb('list', 'List the join tokens, newest first: state, uses left, and which host used them when and from where.'),
  )
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster join-token list
  quorate cluster join-token list --watch
  quorate cluster join-token list --all --json | jq '.tokens[] | select(.state == "active")'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return showPages(session, options, {
          read: (page) => client.ask(ListJoinTokensOutputSchema, (api, at) => api.joinTokens.list.query(page, at)),
          join: (before, next) => ({ ...next, tokens: [...before.tokens, ...next.tokens] }),
          view: (page) => tokensView(page.tokens, session.terminal.now()) + olderLine('cluster join-token list', page.nextCursor),
        });
      }),
    );

const joinTokenRevokeCommand: AddCommand = (run) =>
  verb('revoke', 'End a join token. Hosts that it has admitted already stay.', ['quorate cluster join-token revoke k3v9x2m4qd'])
    .argument('<id>', 'id of the token, as "quorate cluster join-token list" shows it')
    .action(
      run(async (session, _options, [id = '']) => {
        const { token } = await (await session.connect()).ask(RevokeJoinTokenOutputSchema, (api, at) => api.joinTokens.revoke.mutate({ id }, at));
        show(session, { token }, () => `revoked ${token.id}: nobody can use it any more\n`);
      }),
    );

/** `quorate cluster join-token …`. */
export const joinTokenCommand = noun('join-token', 'Tokens that let a host join.', [joinTokenCreateCommand, joinTokenListCommand, joinTokenRevokeCommand]);
