import { LeadershipPreviewSchema, TransferLeadershipOutputSchema } from '@quorate/core/api/cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { leadershipView, transferView } from '../view/leadership';
import { type AddCommand, confirm, findMember, show, verb } from './command';
import { watchPoll } from './watch';

const leaderShowCommand: AddCommand = (run) =>
  verb('show', 'Show the current etcd leader and the voters that could take over. This is the default subcommand.', [
    'quorate cluster leader show',
    `quorate cluster leader --json | jq -r '.leader.name'`,
  ])
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        const client = await session.connect();
        const read = () =>
          client.ask(LeadershipPreviewSchema, (api, at) => api.cluster.previewLeadership.query({}, at));
        if (options.watch) return watchPoll(session, read, leadershipView);
        const leadership = await read();
        return show(session, leadership, () => leadershipView(leadership));
      }),
    );

const leaderTransferCommand: AddCommand = (run) =>
  verb('transfer', 'Transfer etcd leadership to another voter without waiting for an election timeout.', [
    'quorate cluster leader transfer                  # choose the new leader automatically',
    'quorate cluster leader transfer quorate-1 --yes',
    `quorate cluster leader transfer --yes --json     # before maintenance on the leader's host`,
  ])
    .argument('[member]', 'ID or name of the new leader (default: the most up-to-date voter)')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [wanted]) => {
        const client = await session.connect();
        const to = wanted === undefined ? undefined : findMember((await client.members()).members, wanted).id;
        const preview = await client.ask(LeadershipPreviewSchema, (api, at) =>
          api.cluster.previewLeadership.query({ to }, at),
        );
        if (to !== undefined && preview.leader?.id === to) {
          const answer = { leaderId: to, name: preview.leader.name, tookMs: 0 };
          return show(session, answer, () => `${answer.name} (${to}) is already the leader\n`);
        }
        if (preview.successor === null)
          throw new AppError('MEMBER_NOT_READY', { message: `cannot transfer leadership: ${preview.reason ?? ''}` });
        const { successor } = preview;
        if (session.isJson) session.terminal.err(options.yes ? '' : transferView(preview));
        else session.terminal.out(transferView(preview));
        const word = successor.name || successor.id;
        if (!options.yes)
          await confirm(session, {
            word,
            doing: `transferring leadership to ${word}`,
            act: 'transfer leadership to this member',
            done: 'changed',
          });
        const moved = await client.ask(TransferLeadershipOutputSchema, (api, at) =>
          api.cluster.transferLeadership.mutate({ to: successor.id }, at),
        );
        return show(
          session,
          moved,
          () => `\ntransferred leadership to ${moved.name} (${moved.leaderId}) in ${moved.tookMs} ms\n`,
        );
      }),
    );

/** `quorate cluster leader …`. */
export const leaderCommand: AddCommand = (run) =>
  verb('leader', 'Show or transfer etcd leadership.')
    .addCommand(leaderShowCommand(run), { isDefault: true })
    .addCommand(leaderTransferCommand(run));
