import { LeadershipPreviewSchema, TransferLeadershipOutputSchema } from '@quorate/core/api/cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { leadershipView, transferView } from '../view/leadership';
import { type AddCommand, confirm, findMember, show, verb } from './command';
import { watchPoll } from './watch';

const leaderShowCommand: AddCommand = (run) =>
  verb('show', 'Show who leads and who could lead; "quorate cluster leader" alone does the same. Changes nothing.', [
    'quorate cluster leader show',
    `quorate cluster leader --json | jq -r '.leader.name'`,
  ])
    .option('--watch', 'go on showing it until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        const client = await session.connect();
        const read = () => client.ask(LeadershipPreviewSchema, (api, at) => api.cluster.previewLeadership.query({}, at));
        if (options.watch) return watchPoll(session, read, leadershipView);
        const leadership = await read();
        return show(session, leadership, () => leadershipView(leadership));
      }),
    );

const leaderTransferCommand: AddCommand = (run) =>
  verb('transfer', 'Hand leadership to another voter, without an election. Asks for the name of the new leader first.', [
    'quorate cluster leader transfer                  shows who would lead, asks for the name',
    'quorate cluster leader transfer quorate-1 --yes',
    `quorate cluster leader transfer --yes --json     before maintenance of the leader's host`,
  ])
    .argument('[member]', 'id or name of the new leader; without it the voter that is least behind')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [wanted]) => {
        const client = await session.connect();
        const to = wanted === undefined ? undefined : findMember((await client.members()).members, wanted).id;
        const preview = await client.ask(LeadershipPreviewSchema, (api, at) => api.cluster.previewLeadership.query({ to }, at));
        if (to !== undefined && preview.leader?.id === to) {
          const answer = { leaderId: to, name: preview.leader.name, tookMs: 0 };
          return show(session, answer, () => `${answer.name} (${to}) leads already\n`);
        }
        if (preview.successor === null) throw new AppError('MEMBER_NOT_READY', { message: `leadership cannot be handed over: ${preview.reason ?? ''}` });
        const { successor } = preview;
        if (session.isJson) session.terminal.err(options.yes ? '' : transferView(preview));
        else session.terminal.out(transferView(preview));
        const word = successor.name || successor.id;
        if (!options.yes) await confirm(session, { word, doing: `handing leadership to ${word}`, act: 'make it the leader', done: 'handed over' });
        const moved = await client.ask(TransferLeadershipOutputSchema, (api, at) => api.cluster.transferLeadership.mutate({ to: successor.id }, at));
        return show(session, moved, () => `\n${moved.name} (${moved.leaderId}) leads, after ${moved.tookMs} ms\n`);
      }),
    );

/** `quorate cluster leader …`. */
export const leaderCommand: AddCommand = (run) =>
  verb('leader', 'The leader of the cluster.').addCommand(leaderShowCommand(run), { isDefault: true }).addCommand(leaderTransferCommand(run));
