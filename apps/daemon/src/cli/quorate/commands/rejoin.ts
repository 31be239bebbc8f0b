import { ListRejoinsOutputSchema, type Rejoin, RejoinSchema } from '@quorate/core/api/rejoins';
import { oneLine, table } from '../view/table';
import { ago } from '../view/words';
import { type AddCommand, show, verb } from './command';

/** Whoever waits is written down each minute. */
const ASKS_WITHIN_MS = 90_000;

/** `quorate cluster rejoin …`. */
export const rejoinCommand: AddCommand = (run) =>
  verb('rejoin', 'Replicas that were removed or left behind, and ask to come back.')
    .addCommand(listCommand(run))
    .addCommand(approveCommand(run))
    .addCommand(refuseCommand(run));

const listCommand: AddCommand = (run) =>
  verb('list', 'List those that ask to come back, and what was decided about them.', [
    'quorate cluster rejoin list',
    `quorate cluster rejoin list --json | jq -r '.rejoins[] | select(.state == "waiting").name'`,
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const list = await client.ask(ListRejoinsOutputSchema, (api, at) => api.cluster.rejoins.query(undefined, at));
      show(session, list, () => (list.rejoins.length === 0 ? 'Nobody asks to come back.\n' : table<Rejoin>(columns, list.rejoins)));
    }),
  );

const approveCommand: AddCommand = (run) =>
  verb('approve', 'Let a replica in again: it joins as a learner, with its old data set aside.', ['quorate cluster rejoin approve quorate-2'])
    .argument('<name>', 'name, as "quorate cluster rejoin list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const decided = await client.ask(RejoinSchema, (api, at) => api.cluster.approveRejoin.mutate({ name }, at));
        const isAsking = session.terminal.now() - Date.parse(decided.askedAt) < ASKS_WITHIN_MS;
        const next = isAsking
          ? 'it asks again within seconds: follow it with "quorate cluster status --watch"'
          : `it last asked ${ago(decided.askedAt, session.terminal.now())}: see that quorated runs there. One that cannot ask any more, as after a rotation of the CA, joins with an invitation: "quorate cluster join-token create"`;
        show(session, decided, () => `${oneLine(name)} may come back; ${next}\n`);
      }),
    );

const refuseCommand: AddCommand = (run) =>
  verb('deny', 'Do not let a replica in again, whatever membership.rejoin says; it stops. Approving it later takes that back.', [
    'quorate cluster rejoin refuse quorate-2',
  ])
    .argument('<name>', 'name, as "quorate cluster rejoin list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const decided = await client.ask(RejoinSchema, (api, at) => api.cluster.denyRejoin.mutate({ name }, at));
        show(session, decided, () => `${oneLine(name)} is not let in again\n`);
      }),
    );

const WHY = { removed: 'was removed', fenced: 'left behind', damaged: 'damaged data' } as const;

const columns = [
  { title: 'NAME', cell: ({ name }: Rejoin) => name },
  { title: 'WHY', cell: ({ reason }: Rejoin) => WHY[reason] },
  { title: 'GENERATION', cell: ({ generation }: Rejoin) => String(generation) },
  { title: 'STATE', cell: ({ state, by }: Rejoin) => (by === null ? state : `${state} by ${by}`) },
  { title: 'ASKED', cell: ({ askedAt }: Rejoin) => askedAt },
];
