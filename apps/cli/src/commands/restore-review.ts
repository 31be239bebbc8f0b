// Implements `quorate cluster restore status --changes` and `quorate cluster restore accept`, with which an administrator reviews a restore.

import {
  AcceptRestoreOutputSchema,
  RestoreChangesPageSchema,
  type RestoreChangesQuery,
  RestoreStatusOutputSchema,
} from '@quorate/core/api/restore';
import type { RestoreChange } from '@quorate/core/cluster-restore/restore/review';
import { describeReviewState } from '@quorate/core/cluster-restore/restore/review-text';
import { AppError } from '@quorate/core/errors/app-error';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { CommandFactory } from '../usage/command-factory';
import { formatChanges, formatPreview, formatReview } from '../view/restore';
import { confirm, defineCommand, printResult } from './command';

type ChangesOptions = {
  readonly backup?: string;
  readonly undo?: string;
  readonly kind?: string;
};

const PAGE_SIZE = 1_000;

const fetchPage = (client: QuorateClient, query: Partial<RestoreChangesQuery>) =>
  client.request(RestoreChangesPageSchema, (api, callOptions) => api.restore.changes.query(query, callOptions));

export const restoreChangesCommand: CommandFactory = (run) =>
  defineCommand(
    '--changes',
    'List how the latest restore, or a planned restore or undo, differs from the newer data and the hosts.',
    [
      'quorate cluster restore status --changes',
      'quorate cluster restore status --changes --backup quorate-20260606T031500Z.db',
      'quorate cluster restore status --changes --kind compute/vms --json',
    ],
  )
    .option('--backup <name>', 'list the changes that restoring this backup would cause')
    .addOption(new Option('--undo <id>', 'list the changes that undoing this restore would cause').conflicts('backup'))
    .option('--kind <kind>', 'list only the changes of this kind of record, such as compute/vms')
    .action(
      run(async (session, { backup: name, undo, kind }: ChangesOptions) => {
        const client = await session.connect();
        const changes: RestoreChange[] = [];
        for (let cursor: string | null | undefined; cursor !== null;) {
          const page = await fetchPage(client, { name, undo, kind, limit: PAGE_SIZE, cursor });
          changes.push(...page.changes);
          cursor = page.nextCursor;
        }
        printResult(session, { changes, nextCursor: null }, () => formatChanges(changes) || 'No changes found.\n');
      }),
    );

export const restoreAcceptCommand: CommandFactory = (run) =>
  defineCommand(
    'accept',
    'Accept the review of the latest restore or recovery, which ends the hold. What needs a decision keeps its newer state, unless you roll it back.',
    [
      'quorate cluster restore accept',
      'quorate cluster restore accept --roll-back schedules/nightly',
      'quorate cluster restore accept 5f0c1d2e3a4b5c6d --roll-back all --yes',
    ],
  )
    .argument('[id]', 'ID of the restore that you have reviewed (default: the latest restore)')
    .option(
      '--roll-back <id>',
      'roll back the change with this ID, or "all" (repeatable)',
      (id: string, ids: string[] = []) => [...ids, id],
    )
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { rollBack?: string[]; yes?: boolean }, [requestedId]) => {
        const { rollBack: ids = [] } = options;
        const rollBack = ids.includes('all') ? 'all' : ids;
        const client = await session.connect();
        const { review } = await client.request(RestoreStatusOutputSchema, (api, callOptions) =>
          api.restore.status.query(undefined, callOptions),
        );
        const id = requestedId ?? review?.id;
        if (id === undefined)
          throw new AppError('NOT_FOUND', {
            message: 'no restore is waiting for acceptance',
            hint: 'Run "quorate cluster restore status" to show the latest restore.',
          });
        if (review?.id === id && review.state !== 'pending' && ids.length === 0)
          return printResult(session, { review }, () => formatReview(review));
        if (review?.id === id && !options.yes) {
          const text = formatPreview(
            { ...review, ...(await fetchPage(client, {})) },
            'quorate cluster restore status --changes',
          );
          session.terminal[session.isJson ? 'err' : 'out'](text);
          await confirm(session, {
            expected: id,
            operation: `accepting restore ${id}`,
            action: `end the hold, and roll back ${rollBack === 'all' ? 'everything that needs a decision' : ids.join(', ') || 'nothing'}`,
            pastParticiple: 'accepted',
          });
        }
        const accepted = await client.request(AcceptRestoreOutputSchema, (api, callOptions) =>
          api.restore.accept.mutate({ id, rollBack }, callOptions),
        );
        printResult(session, accepted, () => `${sanitizeLine(String(describeReviewState(accepted.review)))}\n`);
      }),
    );
