import { setTimeout as sleep } from 'node:timers/promises';
import { SimulateOutputSchema } from '@quorate/core/api/cluster';
import { DatabaseUsageSchema, type DefragmentStatus, DefragmentStatusSchema } from '@quorate/core/api/database';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { Command } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { databaseView, reclaimEnd, stepLine } from '../view/database';
import { simulationView } from '../view/quorum-change';
import { statusView } from '../view/status';
import { type AddCommand, confirm, isRetryableQueryError, noun, show, verb } from './command';
import { eventsCommand } from './events';
import { joinTokenCommand } from './join-token';
import { leaderCommand } from './leader';
import { memberCommand } from './member';
import { failoverSafeCommand, rebootSafeCommand } from './member-duties';
import { rejoinCommand } from './rejoin';
import { takeOverCommand } from './take-over';
import { watchStatus } from './watch';

const statusCommand: AddCommand = (run) =>
  verb(
    'status',
    'Show the quorum, leader, members, joins in progress and failing health checks. Works without quorum.',
    [
      'quorate cluster status',
      'quorate cluster status --watch',
      'quorate cluster status --json | jq .quorum.toleranceNow',
    ],
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        if (options.watch)
          return watchStatus(session, {
            json: (status) => status,
            text: (status) => statusView(status, session.terminal),
          });
        const status = await (await session.connect()).status();
        return show(session, status, () => statusView(status, session.terminal));
      }),
    );

const activeCommand: AddCommand = (run) =>
  verb('active', 'Show which replica holds the virtual IP. To move the virtual IP, drain that replica.', [
    'quorate cluster active',
    'quorate cluster active --json | jq -r .active',
  ]).action(
    run(async (session) => {
      const { virtualIp = { addresses: [], active: null } } = await (await session.connect()).status();
      const { addresses, active } = virtualIp;
      show(session, virtualIp, () =>
        addresses.length === 0
          ? 'No virtual IP is configured. To configure one, set virtual_ip.address.\n'
          : `${active ?? 'no replica'} holds ${addresses.join(', ')}\n`,
      );
    }),
  );

const simulateCommand: AddCommand = (run) =>
  verb(
    'simulate',
    'Simulate replica failures and network partitions, and show their effect on quorum. Makes no changes.',
    [
      'quorate cluster simulate --down quorate-1',
      'quorate cluster simulate --links quorate-0-quorate-1,quorate-0-quorate-2',
      'quorate cluster simulate --down quorate-1,quorate-2 --json',
    ],
  )
    .option('--down <members>', 'comma-separated IDs or names of the members to simulate as down')
    .option(
      '--links <pairs>',
      'comma-separated network links to simulate as down, each written as two member IDs or names joined by a dash',
    )
    .action(
      run(async (session, options: { down?: string; links?: string }) => {
        const down = splitList(options.down);
        const links = splitList(options.links);
        if (down.length + links.length === 0)
          throw new AppError('INVALID_INPUT', { message: 'specify at least one failure with --down or --links' });
        const simulated = await (await session.connect()).ask(SimulateOutputSchema, (api, at) =>
          api.cluster.simulate.query({ down, links }, at),
        );
        show(session, simulated, () => simulationView(simulated));
      }),
    );

const splitList = (text = ''): string[] =>
  text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');

const databaseCommand: AddCommand = (run) =>
  verb(
    'database',
    'Show the size of the etcd database, usage by record type, and the estimated time until the database is full.',
    ['quorate cluster database', `quorate cluster database --json | jq '.families[0]'`],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const usage = await client.ask(DatabaseUsageSchema, (api, at) => api.database.usage.query(undefined, at));
      return show(session, usage, () => databaseView(usage));
    }),
  );

const LOOK_EVERY_MS = 500;
/** The replica that does it defragments its own member too, and answers nothing of its database meanwhile. */
const SILENCE_MS = 120_000;

const reclaimCommand: AddCommand = (run) =>
  new Command('defrag')
    .description(
      'Free unused space in the etcd database. Compacts the history, defragments each member (leader last) and clears the NOSPACE alarm.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster defrag
  quorate cluster defrag --yes --json

This command also works when the database is full and rejects writes. Each member is unavailable while it is being
defragmented, typically for a few seconds per GiB.`,
    )
    .action(run((session, options: { yes?: boolean }) => reclaim(session, options)));

const reclaim = async (session: Session, { yes }: { yes?: boolean }): Promise<void> => {
  const client = await session.connect();
  const say = (text: string) => (session.isJson ? undefined : session.terminal.out(text));
  const usage = await client.ask(DatabaseUsageSchema, (api, at) => api.database.usage.query(undefined, at));
  say(`${databaseView(usage)}\n`);
  const act = 'compact the database and defragment one member at a time';
  if (yes !== true)
    await confirm(session, { word: 'defrag', doing: 'defragmenting the database', act, done: 'changed' });
  const begun = await client.ask(DefragmentStatusSchema, (api, at) => api.database.defragment.mutate(undefined, at));
  const end = await follow(session, { client, begun });
  if (end.error !== null) {
    const { code, message, hint } = end.error;
    throw new AppError(isErrorCode(code) ? code : 'INTERNAL', { message, hint });
  }
  if (session.isJson) session.terminal.out(session.serialize(end));
  else say(reclaimEnd(end));
};

/** Prints each step as it changes, until it is over. */
const follow = async (
  { terminal, isJson, signal }: Session,
  { client, begun }: { client: QuorateClient; begun: DefragmentStatus },
): Promise<DefragmentStatus> => {
  const shown = new Map<number, string>();
  let heardAt = performance.now();
  for (let state = begun; ; ) {
    for (const [at, step] of state.steps.entries()) {
      const line = stepLine(step);
      if (step.phase !== 'waiting' && shown.get(at) !== line && !isJson) terminal.out(`${line}\n`);
      shown.set(at, line);
    }
    if (state.phase === 'done' || state.phase === 'failed') return state;
    await sleep(LOOK_EVERY_MS, undefined, { signal });
    try {
      const next = await client.ask(DefragmentStatusSchema, (api, at) =>
        api.database.defragmentStatus.query(undefined, at),
      );
      // Another replica may not have heard of it yet.
      if ((next.startedAt ?? '') >= (state.startedAt ?? '')) state = next;
      heardAt = performance.now();
    } catch (thrown) {
      const error = toAppError(thrown);
      if (!isRetryableQueryError(error) || performance.now() - heardAt > SILENCE_MS) throw error;
    }
  }
};

/** `quorate cluster …`. */
export const clusterCommand = noun(
  'cluster',
  'Manage the cluster, including members, leadership, join tokens, the etcd database and events.',
  [
    statusCommand,
    memberCommand,
    rejoinCommand,
    leaderCommand,
    activeCommand,
    joinTokenCommand,
    simulateCommand,
    failoverSafeCommand,
    rebootSafeCommand,
    databaseCommand,
    reclaimCommand,
    eventsCommand,
    takeOverCommand,
  ],
);
