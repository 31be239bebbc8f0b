// Implements `quorate cluster member rejoin`, with which an administrator approves or denies a replica's request to rejoin.

import { ListRejoinsOutputSchema, type Rejoin, RejoinSchema } from '@quorate/core/api/rejoins';
import { formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatTimeAgo } from '../view/format';
import { formatTable } from '../view/table';
import { defineCommand, printResult } from './command';
import { defineQueryCommand } from './declared-commands';

/**
 * A request older than this means that the replica has stopped retrying. The cluster records the request of a waiting
 * replica once a minute.
 */
const RECENT_REQUEST_MS = 90_000;

const listCommand = defineQueryCommand('rejoin')({
  description: 'List the rejoin requests of replicas that were removed, missed a recovery or have corrupt data.',
  examples: [
    'quorate cluster member rejoin',
    `quorate cluster member rejoin --json | jq -r '.rejoins[] | select(.state == "waiting").name'`,
  ],
  output: ListRejoinsOutputSchema,
  call: (api, _input, callOptions) => api.cluster.rejoins.query(undefined, callOptions),
  format: ({ rejoins }) =>
    rejoins.length === 0 ? 'No rejoin requests found.\n' : formatTable<Rejoin>(columns, rejoins),
});

const approveCommand: CommandFactory = (run) =>
  defineCommand(
    '--approve',
    'Approve a rejoin request. The replica moves its old data to the set-aside directory and joins as a learner.',
    ['quorate cluster member rejoin --approve quorate-2'],
  )
    .argument('<name>', 'replica name, as shown by "quorate cluster member rejoin"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const rejoin = await client.request(RejoinSchema, (api, callOptions) =>
          api.cluster.approveRejoin.mutate({ name }, callOptions),
        );
        const isStillRequesting = session.terminal.now() - Date.parse(rejoin.requestedAt) < RECENT_REQUEST_MS;
        const nextStep = isStillRequesting
          ? 'The replica will rejoin within a few seconds. Follow its progress with "quorate cluster status --watch".'
          : `The replica's last request was ${formatTimeAgo(rejoin.requestedAt, session.terminal.now())}, so check that quorated is running on that host. If the replica can no longer connect, for example after a CA rotation, rejoin it with a new token from "quorate host add".`;
        printResult(session, rejoin, () => `Approved the rejoin request from ${sanitizeLine(name)}. ${nextStep}\n`);
      }),
    );

const denyCommand: CommandFactory = (run) =>
  defineCommand(
    '--deny',
    'Deny a rejoin request, regardless of membership.rejoin. The replica stops. You can still approve the request later.',
    ['quorate cluster member rejoin --deny quorate-2'],
  )
    .argument('<name>', 'replica name, as shown by "quorate cluster member rejoin"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const rejoin = await client.request(RejoinSchema, (api, callOptions) =>
          api.cluster.denyRejoin.mutate({ name }, callOptions),
        );
        printResult(session, rejoin, () => `Denied the rejoin request from ${sanitizeLine(name)}.\n`);
      }),
    );

const REASON_LABELS = { removed: 'removed', fenced: 'outdated generation', corrupt: 'corrupt data' } as const;

const columns = [
  { title: 'NAME', cell: ({ name }: Rejoin) => name },
  { title: 'REASON', cell: ({ reason }: Rejoin) => REASON_LABELS[reason] },
  { title: 'GENERATION', cell: ({ generation }: Rejoin) => String(generation) },
  {
    title: 'STATE',
    cell: ({ state, by }: Rejoin) => `${state === 'refused' ? 'denied' : state}${by === null ? '' : ` by ${by}`}`,
  },
  { title: 'LAST REQUEST', cell: ({ requestedAt }: Rejoin) => formatTime(requestedAt) },
];

export const rejoinCommand = withForms(listCommand, [approveCommand, denyCommand]);
