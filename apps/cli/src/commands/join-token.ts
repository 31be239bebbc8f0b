// Implements `quorate cluster join-token`, which manages the tokens that authorize hosts to join the cluster.

import {
  CreateJoinTokenOutputSchema,
  ListJoinTokensOutputSchema,
  RevokeJoinTokenOutputSchema,
} from '@quorate/core/api/join-tokens';
import { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { formatCreatedJoinToken, formatJoinTokens } from '../view/join-tokens';
import { type CommandFactory, defineCommand, defineCommandGroup, printResult } from './command';
import { definePagedListCommand } from './declared-commands';
import { revokeUndelivered, showSecret } from './show-secret';

type CreateOptions = {
  readonly ttl?: string;
  readonly maxUses?: string;
  readonly name?: string;
  readonly standby?: boolean;
};

const joinTokenCreateCommand: CommandFactory = (run) =>
  defineCommand(
    'create',
    'Create a join token for a new replica, and print the command to run on the new host. The token is shown only once.',
    [
      'quorate cluster join-token create',
      'quorate cluster join-token create --ttl 15m --max-uses 2 --name "two replicas in rack 4"',
      'quorate cluster join-token create --output json | jq -r .invitation',
    ],
  )
    .option('--ttl <duration>', 'lifetime of the token, from 1m to 24h (default: 1h)')
    .option('--max-uses <n>', 'number of hosts that can join with the token (default: 1)')
    .option('--name <name>', 'description of the token')
    .option('--standby', 'add hosts as standbys, which replicate all data but do not vote (requires etcd 3.6 or later)')
    .action(
      run(async (session, options: CreateOptions) => {
        const { ttl, name, standby } = options;
        const maxUses = options.maxUses === undefined ? undefined : parseMaxUses(options.maxUses);
        await createJoinToken(session, { kind: 'cluster', ttl, maxUses, name, standby });
      }),
    );

type TokenRequest = Omit<CreateOptions, 'maxUses'> & {
  readonly kind: 'cluster' | 'node';
  readonly maxUses: number | undefined;
};

/** Creates a join token and prints it. A token that cannot be printed is revoked. */
export const createJoinToken = async (session: Session, request: TokenRequest): Promise<void> => {
  const client = await session.connect();
  const revoke = (id: string) =>
    client.request(RevokeJoinTokenOutputSchema, (api, callOptions) =>
      api.joinTokens.revoke.mutate({ id }, callOptions),
    );
  await showSecret(session, {
    create: () =>
      client.request(CreateJoinTokenOutputSchema, (api, callOptions) =>
        api.joinTokens.create.mutate(request, callOptions),
      ),
    view: (created) => formatCreatedJoinToken(created, session.terminal.now()),
    recover: ({ token: { id } }) => revokeUndelivered(id, () => revoke(id), 'quorate cluster join-token revoke'),
  });
};

const parseMaxUses = (text: string): number => {
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new AppError('INVALID_INPUT', {
    message: `invalid --max-uses ${JSON.stringify(text)}: must be a positive integer`,
  });
};

const joinTokenListCommand = definePagedListCommand({
  description: 'List join tokens, newest first, with their state and the hosts that used them.',
  examples: [
    'quorate cluster join-token list',
    'quorate cluster join-token list --watch',
    `quorate cluster join-token list --all --json | jq '.tokens[] | select(.state == "active")'`,
  ],
  searchedFields: 'description, ID, state, creator or joined hosts',
  output: ListJoinTokensOutputSchema,
  call: (api, page, callOptions) => api.joinTokens.list.query(page, callOptions),
  format: ({ tokens }, { terminal }) => formatJoinTokens(tokens, terminal.now()),
});

const joinTokenRevokeCommand: CommandFactory = (run) =>
  defineCommand('revoke', 'Revoke a join token. Hosts that have already joined are not affected.', [
    'quorate cluster join-token revoke k3v9x2m4qd',
  ])
    .argument('<id>', 'join token ID, as shown by "quorate cluster join-token list"')
    .action(
      run(async (session, _options, [id = '']) => {
        const { token } = await (await session.connect()).request(RevokeJoinTokenOutputSchema, (api, callOptions) =>
          api.joinTokens.revoke.mutate({ id }, callOptions),
        );
        printResult(session, { token }, () => `revoked join token ${token.id}\n`);
      }),
    );

/** The `quorate cluster join-token` command group. */
export const joinTokenCommand = defineCommandGroup(
  'join-token',
  'Manage join tokens, which authorize new hosts to join the cluster.',
  [joinTokenCreateCommand, joinTokenListCommand, joinTokenRevokeCommand],
);
