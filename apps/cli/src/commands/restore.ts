// Implements `quorate cluster restore`, which replaces all cluster data with a cluster backup, or undoes such a restore.

import { setTimeout as sleep } from 'node:timers/promises';
import { SnapshotNameSchema } from '@quorate/core/api/backups';
import {
  RestorePlanSchema,
  RestoreStartedOutputSchema,
  type RestoreStatus,
  type RestoreStatusOutput,
  RestoreStatusOutputSchema,
  UndoPlanSchema,
} from '@quorate/core/api/restore';
import { isRestoreInProgress } from '@quorate/core/cluster-restore/restore/operation';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatRestorePlan, formatRestoreReport, formatRestoreStatus, formatUndoPlan } from '../view/restore';
import { confirm, defineCommand, defineCommandGroup, isRetryableQueryError, printResult } from './command';
import { offerToCancelOperations } from './follow-operation';
import { restoreAcceptCommand, restoreChangesCommand } from './restore-review';

const POLL_MS = 200;
const CANCEL_HELP = 'cancel the operations that are in the way, without a prompt';
const ACCEPT_HELP = 'accept the defaults of the review in advance: keep the newer rules, and confirm no host as off';

type StartOptions = { readonly cancelOperations?: boolean; readonly yes?: boolean; readonly accept?: boolean };
type Progress = { readonly restore: RestoreStatus; readonly review: RestoreStatusOutput['review'] };

/**
 * Prints each completed step until the server reports the restore as done or aborted. Polling continues while
 * the replicas restart.
 */
const followRestore = async (session: Session, client: QuorateClient, id: string): Promise<void> => {
  let printedSteps = 0;
  for (;;) {
    const progress = await getRestoreStatus(client, id).catch((thrown: unknown) =>
      ignoreRetryableError(session, id, thrown),
    );
    if (progress !== null) {
      const { restore: status } = progress;
      for (const { text } of status.steps.slice(printedSteps))
        if (!session.isJson) session.terminal.out(`${sanitizeLine(text)}\n`);
      printedSteps = Math.max(printedSteps, status.steps.length);
      if (!isRestoreInProgress(status)) return reportOutcome(session, progress);
    }
    await sleep(POLL_MS, undefined, { signal: session.signal }).catch(() => session.signal.throwIfAborted());
  }
};

/**
 * Returns the status of a restore, or null if the responding replica does not report this restore.
 * @throws AppError `RESTORE_REFUSED` if the restore was rejected.
 */
const getRestoreStatus = async (client: QuorateClient, id: string): Promise<Progress | null> => {
  const { restore, refused, review } = await client.request(RestoreStatusOutputSchema, (api, callOptions) =>
    api.restore.status.query(undefined, callOptions),
  );
  if (refused?.id === id) throw new AppError('RESTORE_REFUSED', { message: refused.reason, data: { id } });
  return restore?.id === id ? { restore, review } : null;
};

/** Returns null for a retryable error, so that polling continues. Throws any other error. */
const ignoreRetryableError = ({ signal }: Session, id: string, thrown: unknown): null => {
  signal.throwIfAborted();
  const error = toAppError(thrown);
  // A restore invalidates all sessions, so a signed-in user must sign in again.
  if (isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED'))
    throw new AppError('SESSION_EXPIRED', {
      message: `restore ${id} is continuing, but it signed out all users, including this session`,
      hint: 'Sign in again with "quorate login", then run "quorate cluster restore status".',
    });
  if (!isRetryableQueryError(error)) throw error;
  return null;
};

const reportOutcome = (session: Session, progress: Progress): void => {
  const { restore: status } = progress;
  if (status.phase === 'aborted')
    throw new AppError('RESTORE_REFUSED', {
      message: `the restore was aborted: ${status.reason ?? 'nothing was changed'}`,
      data: { id: status.id },
    });
  printResult(session, progress, () => `\n${formatRestoreReport({ ...progress, refused: null })}`);
};

/** The CLI can run on another computer than the replicas, so a file must be uploaded and verified before a restore. */
const requireBackupName = (name: string): void => {
  if (!SnapshotNameSchema.safeParse(name).success)
    throw new AppError('INVALID_INPUT', {
      message: `"${name}" is not the name of a cluster backup`,
      hint: 'Use a name from "quorate cluster backup list". To restore a file, upload it first with "quorate cluster backup import FILE".',
    });
};

const restoreAbortCommand: CommandFactory = (run) =>
  defineCommand(
    '--abort',
    'Abort a prepared restore on the connected replica when the coordinating replica is permanently down. A committed restore cannot be aborted.',
    ['quorate cluster restore undo --abort 5f0c1d2e3a4b5c6d         # run on each prepared replica'],
  )
    .argument('<id>', 'restore ID, as shown by "quorate cluster restore status"')
    .action(
      run(async (session, _options, [id = '']) => {
        const client = await session.connect();
        const response = await client.request(RestoreStatusOutputSchema, (api, callOptions) =>
          api.restore.abort.mutate({ id }, callOptions),
        );
        printResult(session, response, () => formatRestoreStatus(response.restore));
      }),
    );

const restoreApplyCommand: CommandFactory = (run) =>
  defineCommand(
    'apply',
    'Replace all cluster data with a cluster backup. Shows the plan, prompts for confirmation and waits for the restore to finish.',
    [
      'quorate cluster restore apply quorate-20260606T031500Z.db',
      'quorate cluster restore apply quorate-20260606T031500Z.db --yes --json',
    ],
  )
    .argument('<backup>', 'backup name, as shown by "quorate cluster backup list"')
    .option('--yes', 'skip the confirmation prompt')
    .option('--accept', ACCEPT_HELP)
    .option('--cancel-operations', CANCEL_HELP)
    .action(
      run(async (session, options: StartOptions, [name = '']) => {
        requireBackupName(name);
        const client = await session.connect();
        const fetchPlan = () =>
          client.request(RestorePlanSchema, (api, callOptions) => api.restore.plan.query({ name }, callOptions));
        let plan = await fetchPlan();
        // An operation fails the checks of the replicas. Nothing is canceled for a backup that cannot be restored.
        if (plan.checks.every(({ verdict, host }) => verdict !== 'fail' || host !== undefined)) {
          await offerToCancelOperations(session, options);
          if (!plan.isAllowed) plan = await fetchPlan();
        }
        if (session.isJson) session.terminal.err(options.yes ? '' : formatRestorePlan(plan));
        else session.terminal.out(formatRestorePlan(plan));
        const failedCheck = plan.checks.find(({ verdict }) => verdict === 'fail');
        if (failedCheck !== undefined)
          throw new AppError('RESTORE_REFUSED', {
            message: `${failedCheck.host ?? failedCheck.id}: ${failedCheck.detail}`,
          });
        if (!options.yes)
          await confirm(session, {
            expected: name,
            operation: `restoring ${name}`,
            action: 'replace all cluster data with this backup',
            pastParticiple: 'changed',
          });
        const { id } = await client.request(RestoreStartedOutputSchema, (api, callOptions) =>
          api.restore.start.mutate({ name, confirm: name, ...(options.accept && { accept: true }) }, callOptions),
        );
        await followRestore(session, client, id);
      }),
    );

const restorePlanCommand: CommandFactory = (run) =>
  defineCommand(
    '--dry-run',
    'Preview the restore of a cluster backup, and check that every replica is ready for it. Makes no changes.',
    [
      'quorate cluster restore apply --dry-run quorate-20260606T031500Z.db',
      'quorate cluster restore apply --dry-run quorate-20260606T031500Z.db --json',
    ],
  )
    .argument('<backup>', 'backup name, as shown by "quorate cluster backup list"')
    .action(
      run(async (session, _options, [name = '']) => {
        requireBackupName(name);
        const client = await session.connect();
        const plan = await client.request(RestorePlanSchema, (api, callOptions) =>
          api.restore.plan.query({ name }, callOptions),
        );
        printResult(session, plan, () => formatRestorePlan(plan));
      }),
    );

const restoreStatusCommand: CommandFactory = (run) =>
  defineCommand(
    'status',
    'Show the progress of the latest restore on each replica, and what the hold after it is waiting for.',
    ['quorate cluster restore status', 'quorate cluster restore status --json'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const response = await client.request(RestoreStatusOutputSchema, (api, callOptions) =>
        api.restore.status.query(undefined, callOptions),
      );
      printResult(session, response, () => formatRestoreReport(response));
    }),
  );

const restoreUndoCommand: CommandFactory = (run) =>
  defineCommand(
    'undo',
    'Undo the latest restore on all replicas. Shows the changes first. Data written since the restore is moved to the set-aside directory.',
    ['quorate cluster restore undo 5f0c1d2e3a4b5c6d', 'quorate cluster restore undo 5f0c1d2e3a4b5c6d --dry-run'],
  )
    .argument('<id>', 'restore ID, as shown by "quorate cluster restore status"')
    .option('--dry-run', 'show the plan without undoing the restore')
    .option('--yes', 'skip the confirmation prompt')
    .option('--accept', ACCEPT_HELP)
    .option('--cancel-operations', CANCEL_HELP)
    .action(
      run(async (session, options: StartOptions & { readonly dryRun?: boolean }, [id = '']) => {
        const client = await session.connect();
        const planned = client.request(UndoPlanSchema, (api, callOptions) =>
          api.restore.planUndo.query({ id }, callOptions),
        );
        if (options.dryRun) {
          const plan = await planned;
          return printResult(session, plan, () => formatUndoPlan(plan));
        }
        // An undo must stay possible when the restored data cannot be read. Its request reports any other problem.
        const text = await planned.then(
          formatUndoPlan,
          (error: unknown) => `The changes cannot be listed: ${sanitizeLine(toAppError(error).message)}\n`,
        );
        if (session.isJson) session.terminal.err(options.yes ? '' : text);
        else session.terminal.out(text);
        if (!options.yes)
          await confirm(session, {
            expected: id,
            operation: `undoing restore ${id}`,
            action: 'undo this restore',
            pastParticiple: 'changed',
          });
        await offerToCancelOperations(session, options);
        const started = await client.request(RestoreStartedOutputSchema, (api, callOptions) =>
          api.restore.undo.mutate({ id, confirm: id, ...(options.accept && { accept: true }) }, callOptions),
        );
        await followRestore(session, client, started.id);
      }),
    );

export const restoreCommand = defineCommandGroup(
  'restore',
  'Restore the whole cluster from a cluster backup, or undo a restore.',
  [
    withForms(restoreApplyCommand, [restorePlanCommand]),
    withForms(restoreStatusCommand, [restoreChangesCommand]),
    restoreAcceptCommand,
    withForms(restoreUndoCommand, [restoreAbortCommand]),
  ],
);
