// Implements `quorate restore changes` and `quorate restore accept`, with which an administrator reviews a restore.

import {
  AcceptRestoreOutputSchema,
  RestoreChangesPageSchema,
  type RestoreChangesQuery,
  RestoreStatusOutputSchema,
} from '@quorate/core/api/restore';
import { CHANGE_KINDS, type ChangeKind, type RestoreChange } from '@quorate/core/cluster-backups/restore/review';
import { describeReviewState } from '@quorate/core/cluster-backups/restore/review-text';
import { AppError } from '@quorate/core/errors/app-error';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import { formatChanges, formatPreview, formatReview } from '../view/restore';
import { type CommandFactory, confirm, defineCommand, printResult } from './command';

type ChangesOptions = {
  readonly backup?: string;
  readonly undo?: string;
  readonly kind?: ChangeKind;
  readonly opensAccess?: boolean;
};

const PAGE_SIZE = 1_000;

const fetchPage = (client: QuorateClient, query: Partial<RestoreChangesQuery>) =>
  client.request(RestoreChangesPageSchema, (api, callOptions) => api.restore.changes.query(query, callOptions));

export const restoreChangesCommand: CommandFactory = (run) =>
  defineCommand(
    'changes',
    'List the VMs, rules and credentials that the latest restore changed, or that a restore or an undo would change.',
    [
      'quorate restore changes',
      'quorate restore changes --backup quorate-20260606T031500Z.db --opens-access',
      'quorate restore changes --kind vm --json',
    ],
  )
    .option('--backup <name>', 'list the changes that restoring this backup would cause')
    .addOption(new Option('--undo <id>', 'list the changes that undoing this restore would cause').conflicts('backup'))
    .addOption(new Option('--kind <kind>', 'list only the changes of this kind').choices(CHANGE_KINDS))
    .option('--opens-access', 'list only the changes that can open access')
    .action(
      run(async (session, { backup: name, undo, kind, opensAccess }: ChangesOptions) => {
        const client = await session.connect();
        const changes: RestoreChange[] = [];
        for (let cursor: string | null | undefined; cursor !== null; ) {
          const page = await fetchPage(client, { name, undo, kind, opensAccess, limit: PAGE_SIZE, cursor });
          changes.push(...page.changes);
          cursor = page.nextCursor;
        }
        printResult(session, { changes, nextCursor: null }, () => formatChanges(changes) || 'No changes found.\n');
      }),
    );

export const restoreAcceptCommand: CommandFactory = (run) =>
  defineCommand(
    'accept',
    'Accept the changes of the latest restore or undo. Nodes then replace their last network filters with the restored ones.',
    ['quorate restore accept', 'quorate restore accept 5f0c1d2e3a4b5c6d --yes'],
  )
    .argument('[id]', 'ID of the restore that you have reviewed (default: the latest restore)')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [requestedId]) => {
        const client = await session.connect();
        const { review } = await client.request(RestoreStatusOutputSchema, (api, callOptions) =>
          api.restore.status.query(undefined, callOptions),
        );
        const id = requestedId ?? review?.id;
        if (id === undefined)
          throw new AppError('NOT_FOUND', {
            message: 'no restore is waiting for acceptance',
            hint: 'Run "quorate restore status" to show the latest restore.',
          });
        if (review?.id === id && review.state !== 'pending')
          return printResult(session, { review }, () => formatReview(review));
        if (review?.id === id && !options.yes) {
          const text = formatPreview({ ...review, ...(await fetchPage(client, {})) }, 'quorate restore changes');
          session.terminal[session.isJson ? 'err' : 'out'](text);
          await confirm(session, {
            expected: id,
            operation: `accepting restore ${id}`,
            action: 'apply the restored network filters on all nodes',
            pastParticiple: 'accepted',
          });
        }
        const accepted = await client.request(AcceptRestoreOutputSchema, (api, callOptions) =>
          api.restore.accept.mutate({ id }, callOptions),
        );
        printResult(session, accepted, () => `${sanitizeLine(describeReviewState(accepted.review))}\n`);
      }),
    );
