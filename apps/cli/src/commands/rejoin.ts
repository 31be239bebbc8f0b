import { ListRejoinsOutputSchema, type Rejoin, RejoinSchema } from '@quorate/core/api/rejoins';
import { formatTime } from '@quorate/core/text/format';
import { oneLine, table } from '../view/table';
import { ago } from '../view/words';
import { type AddCommand, show, verb } from './command';

/** Whoever waits is written down each minute. */
const ASKS_WITHIN_MS = 90_000;

/** `quorate cluster rejoin …`. */
export const rejoinCommand: AddCommand = (run) =>
  verb(
    'rejoin',
    'Approve or deny rejoin requests from replicas that were removed, missed a recovery or have corrupt data.',
  )
    .addCommand(listCommand(run))
    .addCommand(approveCommand(run))
    .addCommand(refuseCommand(run));

const listCommand: AddCommand = (run) =>
  verb('list', 'List rejoin requests and their status.', [
    'quorate cluster rejoin list',
    `quorate cluster rejoin list --json | jq -r '.rejoins[] | select(.state == "waiting").name'`,
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const list = await client.ask(ListRejoinsOutputSchema, (api, at) => api.cluster.rejoins.query(undefined, at));
      show(session, list, () =>
        list.rejoins.length === 0 ? 'No rejoin requests found.\n' : table<Rejoin>(columns, list.rejoins),
      );
    }),
  );

const approveCommand: AddCommand = (run) =>
  verb(
    'approve',
    'Approve a rejoin request. The replica moves its old data to the set-aside directory and joins as a learner.',
    ['quorate cluster rejoin approve quorate-2'],
  )
    .argument('<name>', 'replica name, as shown by "quorate cluster rejoin list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const decided = await client.ask(RejoinSchema, (api, at) => api.cluster.approveRejoin.mutate({ name }, at));
        const isAsking = session.terminal.now() - Date.parse(decided.askedAt) < ASKS_WITHIN_MS;
        const next = isAsking
          ? 'The replica will rejoin within a few seconds. Follow its progress with "quorate cluster status --watch".'
          : `The replica's last request was ${ago(decided.askedAt, session.terminal.now())}, so check that quorated is running on that host. If the replica can no longer connect, for example after a CA rotation, rejoin it with a new token from "quorate cluster join-token create".`;
        show(session, decided, () => `Approved the rejoin request from ${oneLine(name)}. ${next}\n`);
      }),
    );

const refuseCommand: AddCommand = (run) =>
  verb(
    'deny',
    'Deny a rejoin request, regardless of membership.rejoin. The replica stops. You can still approve the request later.',
    ['quorate cluster rejoin deny quorate-2'],
  )
    .argument('<name>', 'replica name, as shown by "quorate cluster rejoin list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const decided = await client.ask(RejoinSchema, (api, at) => api.cluster.denyRejoin.mutate({ name }, at));
        show(session, decided, () => `Denied the rejoin request from ${oneLine(name)}.\n`);
      }),
    );

const WHY = { removed: 'removed', fenced: 'outdated generation', damaged: 'corrupt data' } as const;

const columns = [
  { title: 'NAME', cell: ({ name }: Rejoin) => name },
  { title: 'REASON', cell: ({ reason }: Rejoin) => WHY[reason] },
  { title: 'GENERATION', cell: ({ generation }: Rejoin) => String(generation) },
  {
    title: 'STATE',
    cell: ({ state, by }: Rejoin) => `${state === 'refused' ? 'denied' : state}${by === null ? '' : ` by ${by}`}`,
  },
  { title: 'LAST REQUEST', cell: ({ askedAt }: Rejoin) => formatTime(askedAt) },
];
