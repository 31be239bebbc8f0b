import { setTimeout as sleep } from 'node:timers/promises';
import {
  RestorePlanSchema,
  RestoreStartedOutputSchema,
  type RestoreStatus,
  RestoreStatusOutputSchema,
} from '@quorate/core/api/restore';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { refusedView, restorePlanView, restoreStatusView } from '../view/restore';
import { oneLine } from '../view/table';
import { type AddCommand, confirm, isRetryableQueryError, show, verb } from './command';

const POLL_MS = 200;

/** Tells each step as it is done, until every replica serves again or the restore was given up. Replicas that restart meanwhile are waited for. */
const followRestore = async (session: Session, client: QuorateClient, id: string): Promise<void> => {
  let told = 0;
  for (;;) {
    const status = await ask(client, id).catch((thrown: unknown) => passing(session, id, thrown));
    if (status !== null) {
      for (const { text } of status.steps.slice(told)) if (!session.isJson) session.terminal.out(`${oneLine(text)}\n`);
      told = Math.max(told, status.steps.length);
      if (isOver(status)) return finish(session, status);
    }
    await sleep(POLL_MS, undefined, { signal: session.signal }).catch(() => session.signal.throwIfAborted());
  }
};

/** Null: the replica that answers knows of another one. Throws RESTORE_REFUSED when nothing came of it. */
const ask = async (client: QuorateClient, id: string): Promise<RestoreStatus | null> => {
  const { restore, refused } = await client.ask(RestoreStatusOutputSchema, (api, at) =>
    api.restore.status.query(undefined, at),
  );
  if (refused?.id === id) throw new AppError('RESTORE_REFUSED', { message: refused.reason, data: { id } });
  return restore?.id === id ? restore : null;
};

const passing = ({ signal }: Session, id: string, thrown: unknown): null => {
  signal.throwIfAborted();
  const error = toAppError(thrown);
  // Sessions do not outlive a restore: whoever came with one has to sign in again.
  if (isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED'))
    throw new AppError('SESSION_EXPIRED', {
      message: `restore ${id} is continuing, but it signed out all users, including this session`,
      hint: 'Sign in again with "quorate login", then run "quorate restore status".',
    });
  if (!isRetryableQueryError(error)) throw error;
  return null;
};

const isOver = ({ phase, replicas }: RestoreStatus): boolean =>
  phase === 'aborted' || (phase === 'done' && replicas.every((one) => one.phase === 'done'));

const finish = (session: Session, status: RestoreStatus): void => {
  if (status.phase === 'aborted')
    throw new AppError('RESTORE_REFUSED', {
      message: `the restore was aborted: ${status.reason ?? 'nothing was changed'}`,
      data: { id: status.id },
    });
  show(session, { restore: status }, () => `\n${restoreStatusView(status)}`);
};

const restoreAbortCommand: AddCommand = (run) =>
  verb(
    'abort',
    'Abort a prepared restore on the connected replica when the coordinating replica is permanently down. A committed restore cannot be aborted.',
    ['quorate restore abort 5f0c1d2e3a4b5c6d         # run on each prepared replica'],
  )
    .argument('<id>', 'restore ID, as shown by "quorate restore status"')
    .action(
      run(async (session, _options, [id = '']) => {
        const client = await session.connect();
        const answer = await client.ask(RestoreStatusOutputSchema, (api, at) => api.restore.abort.mutate({ id }, at));
        show(session, answer, () => restoreStatusView(answer.restore));
      }),
    );

const restoreApplyCommand: AddCommand = (run) =>
  verb(
    'apply',
    'Replace all cluster data with a cluster backup. Shows the plan, prompts for confirmation and waits for the restore to finish.',
    [
      'quorate restore apply quorate-20260606T031500Z.db',
      'quorate restore apply quorate-20260606T031500Z.db --yes --json',
    ],
  )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [name = '']) => {
        const client = await session.connect();
        const plan = await client.ask(RestorePlanSchema, (api, at) => api.restore.plan.query({ name }, at));
        if (session.isJson) session.terminal.err(options.yes ? '' : restorePlanView(plan));
        else session.terminal.out(restorePlanView(plan));
        const wrong = plan.checks.find(({ outcome }) => outcome === 'failed');
        if (wrong !== undefined)
          throw new AppError('RESTORE_REFUSED', { message: `${wrong.replica ?? wrong.check}: ${wrong.detail}` });
        if (!options.yes)
          await confirm(session, {
            word: name,
            doing: `restoring ${name}`,
            act: 'replace all cluster data with this backup',
            done: 'changed',
          });
        const { id } = await client.ask(RestoreStartedOutputSchema, (api, at) =>
          api.restore.start.mutate({ name, confirm: name }, at),
        );
        await followRestore(session, client, id);
      }),
    );

const restorePlanCommand: AddCommand = (run) =>
  verb(
    'plan',
    'Preview the restore of a cluster backup, and check that every replica is ready for it. Makes no changes.',
    ['quorate restore plan quorate-20260606T031500Z.db', 'quorate restore plan quorate-20260606T031500Z.db --json'],
  )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const plan = await client.ask(RestorePlanSchema, (api, at) => api.restore.plan.query({ name }, at));
        show(session, plan, () => restorePlanView(plan));
      }),
    );

const restoreStatusCommand: AddCommand = (run) =>
  verb('status', 'Show the progress of the latest restore on each replica.', [
    'quorate restore status',
    'quorate restore status --json',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(RestoreStatusOutputSchema, (api, at) => api.restore.status.query(undefined, at));
      show(session, answer, () => `${restoreStatusView(answer.restore)}${refusedView(answer.refused)}`);
    }),
  );

const restoreUndoCommand: AddCommand = (run) =>
  verb(
    'undo',
    'Undo the latest restore on all replicas. Data written since the restore is moved to the set-aside directory.',
    ['quorate restore undo 5f0c1d2e3a4b5c6d'],
  )
    .argument('<id>', 'restore ID, as shown by "quorate restore status"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [id = '']) => {
        const client = await session.connect();
        if (!options.yes)
          await confirm(session, {
            word: id,
            doing: `undoing restore ${id}`,
            act: 'undo this restore',
            done: 'changed',
          });
        const started = await client.ask(RestoreStartedOutputSchema, (api, at) =>
          api.restore.undo.mutate({ id, confirm: id }, at),
        );
        await followRestore(session, client, started.id);
      }),
    );

/** `quorate restore …`. */
export const restoreCommand: AddCommand = (run) =>
  verb('restore', 'Restore the whole cluster from a cluster backup, or undo a restore.')
    .addCommand(restorePlanCommand(run))
    .addCommand(restoreApplyCommand(run))
    .addCommand(restoreStatusCommand(run))
    .addCommand(restoreUndoCommand(run))
    .addCommand(restoreAbortCommand(run));
