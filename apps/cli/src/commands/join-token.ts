// Implements `quorate host add` and `quorate cluster join-token`. A join token authorizes hosts to join the cluster.

import {
  CreateJoinTokenOutputSchema,
  ListJoinTokensOutputSchema,
  RevokeJoinTokenOutputSchema,
} from '@quorate/core/api/join-tokens';
import { AppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatCreatedJoinToken, formatJoinTokens } from '../view/join-tokens';
import { defineCommand, defineCommandGroup, printResult } from './command';
import { definePagedListCommand } from './declared-commands';
import { revokeUndelivered, showSecret } from './show-secret';

type CreateOptions = {
  readonly ttl?: string;
  readonly count?: string;
  readonly vmsOnly?: boolean;
  readonly name?: string;
  readonly standby?: boolean;
  readonly witness?: boolean;
  readonly vms?: boolean;
};

export const hostAddCommand: CommandFactory = (run) =>
  defineCommand('add', 'Print the command that adds a new host. It contains a join token, which is shown only once.', [
    'quorate host add --count 2',
    'quorate host add --vms-only --ttl 15m --name "rack 4"',
    'quorate host add --output json | jq -r .invitation',
  ])
    .option('--count <n>', 'number of hosts that can join with the command (default: 1)')
    .option('--vms-only', 'add hosts that run VMs, but are not part of the control plane')
    .addOption(
      new Option('--standby', 'add hosts that copy the control plane but do not vote (requires etcd 3.6)').conflicts(
        'vmsOnly',
      ),
    )
    .addOption(
      new Option('--witness', 'add hosts that vote, but never lead and run no VMs').conflicts(['vmsOnly', 'standby']),
    )
    .addOption(new Option('--no-vms', 'add control plane hosts that run no VMs').conflicts('vmsOnly'))
    .option('--ttl <duration>', 'lifetime of the token, from 1m to 24h (default: 1h)')
    .option('--name <name>', 'description of the token')
    .action(
      run(async (session, { count, vmsOnly, vms, ...request }: CreateOptions) => {
        const maxUses = count === undefined ? undefined : parseMaxUses('--count', count);
        await createJoinToken(session, {
          ...request,
          ...(vms === false && { vms }),
          kind: vmsOnly ? 'node' : 'cluster',
          maxUses,
        });
      }),
    );

type TokenRequest = Omit<CreateOptions, 'count' | 'vmsOnly'> & {
  readonly kind: 'cluster' | 'node';
  readonly maxUses: number | undefined;
};

/** Creates a join token and prints it. A token that cannot be printed is revoked. */
const createJoinToken = async (session: Session, request: TokenRequest): Promise<void> => {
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

const parseMaxUses = (option: string, text: string): number => {
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new AppError('INVALID_INPUT', {
    message: `invalid ${option} ${JSON.stringify(text)}: must be a positive integer`,
  });
};

const joinTokenCreateCommand: CommandFactory = (run) =>
  defineCommand(
    'create',
    'Create a join token for control plane hosts, and print it with the CA fingerprint. For other roles, use "quorate host add".',
    ['quorate cluster join-token create', 'quorate cluster join-token create --max-uses 2 --output json'],
  )
    .option('--max-uses <n>', 'number of hosts that can join with the token (default: 1)')
    .option('--ttl <duration>', 'lifetime of the token, from 1m to 24h (default: 1h)')
    .option('--name <name>', 'description of the token')
    .action(
      run((session, { maxUses, ...request }: Pick<CreateOptions, 'ttl' | 'name'> & { readonly maxUses?: string }) =>
        createJoinToken(session, {
          ...request,
          kind: 'cluster',
          maxUses: maxUses === undefined ? undefined : parseMaxUses('--max-uses', maxUses),
        }),
      ),
    );

const joinTokenListCommand = definePagedListCommand({
  description: 'List join tokens, newest first, with their state and the hosts that used them.',
  examples: [
    'quorate cluster join-token list',
    'quorate cluster join-token list --watch',
    `quorate cluster join-token list --json | jq '.tokens[] | select(.state == "active")'`,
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
export const joinTokenCommand = defineCommandGroup('join-token', 'Create, list and revoke join tokens.', [
  joinTokenCreateCommand,
  joinTokenListCommand,
  joinTokenRevokeCommand,
]);
