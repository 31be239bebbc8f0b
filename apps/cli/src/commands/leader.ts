// Implements `quorate cluster leader`, which shows the etcd leader and transfers leadership to another voter.

import { TransferLeadershipOutputSchema } from '@quorate/core/api/cluster';
import { type LeadershipPreview, LeadershipPreviewSchema } from '@quorate/core/cluster/reports';
import { AppError } from '@quorate/core/errors/app-error';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatQuorumLine } from '../view/members';
import { formatTable } from '../view/table';
import { confirm, defineCommand, findMember, printResult } from './command';
import { defineQueryCommand, WATCH_OPTION } from './declared-commands';

type Candidate = LeadershipPreview['candidates'][number];

/** Formats the current leader, the candidates that could take over, and the quorum. */
const formatLeadership = (leadership: LeadershipPreview): string => {
  const leader = leadership.leader === null ? 'none' : `${leadership.leader.name} (${leadership.leader.id})`;
  const { candidates } = leadership;
  return `leader: ${sanitizeLine(leader)}\n${candidates.length === 0 ? '' : `\n${formatTable(columns, candidates)}`}\n${formatQuorumLine(leadership.quorum)}\n`;
};

const formatLeadershipTransfer = ({ leader, successor, consequences }: LeadershipPreview): string => {
  const title = `transfer leadership from ${leader?.name ?? '(none)'} to ${successor?.name ?? '(none)'}`;
  return `${sanitizeLine(title)}\n\n${consequences.map((line) => `- ${sanitizeLine(line)}\n`).join('')}`;
};

const columns = [
  { title: 'ID', cell: (candidate: Candidate) => candidate.id },
  { title: 'NAME', cell: (candidate: Candidate) => (candidate.name === '' ? '(not started)' : candidate.name) },
  {
    title: 'LAG',
    cell: (candidate: Candidate) => (candidate.lagEntries === null ? '-' : String(candidate.lagEntries)),
    align: 'right' as const,
  },
  { title: 'CAN LEAD', cell: (candidate: Candidate) => candidate.reason ?? 'yes' },
];

const leaderShowCommand = defineQueryCommand('leader')({
  description: 'Show the current etcd leader and the voters that could take over.',
  examples: ['quorate cluster leader', `quorate cluster leader --json | jq -r '.leader.name'`],
  options: [WATCH_OPTION],
  output: LeadershipPreviewSchema,
  call: (api, _input, callOptions) => api.cluster.previewLeadership.query({}, callOptions),
  format: (leadership) => formatLeadership(leadership),
});

const leaderTransferCommand: CommandFactory = (run) =>
  defineCommand('--transfer', 'Transfer etcd leadership to another voter without waiting for an election timeout.', [
    'quorate cluster leader --transfer                  # choose the new leader automatically',
    'quorate cluster leader --transfer quorate-1 --yes',
    `quorate cluster leader --transfer --yes --json     # before maintenance on the leader's host`,
  ])
    .argument('[member]', 'ID or name of the new leader (default: the most up-to-date voter)')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [idOrName]) => {
        const client = await session.connect();
        const targetId = idOrName === undefined ? undefined : findMember((await client.members()).members, idOrName).id;
        const preview = await client.request(LeadershipPreviewSchema, (api, callOptions) =>
          api.cluster.previewLeadership.query({ to: targetId }, callOptions),
        );
        if (targetId !== undefined && preview.leader?.id === targetId) {
          const response = { leaderId: targetId, name: preview.leader.name, tookMs: 0 };
          return printResult(session, response, () => `${response.name} (${targetId}) is already the leader\n`);
        }
        if (preview.successor === null)
          throw new AppError('MEMBER_NOT_READY', { message: `cannot transfer leadership: ${preview.reason ?? ''}` });
        const { successor } = preview;
        if (session.isJson) session.terminal.err(options.yes ? '' : formatLeadershipTransfer(preview));
        else session.terminal.out(formatLeadershipTransfer(preview));
        const successorName = successor.name || successor.id;
        if (!options.yes)
          await confirm(session, {
            expected: successorName,
            operation: `transferring leadership to ${successorName}`,
            action: 'transfer leadership to this member',
            pastParticiple: 'changed',
          });
        const transfer = await client.request(TransferLeadershipOutputSchema, (api, callOptions) =>
          api.cluster.transferLeadership.mutate({ to: successor.id }, callOptions),
        );
        return printResult(
          session,
          transfer,
          () => `\ntransferred leadership to ${transfer.name} (${transfer.leaderId}) in ${transfer.tookMs} ms\n`,
        );
      }),
    );

export const leaderCommand = withForms(leaderShowCommand, [leaderTransferCommand]);
