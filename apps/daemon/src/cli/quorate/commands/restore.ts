import { setTimeout as sleep } from 'node:timers/promises';
import { RestorePlanSchema, RestoreStartedOutputSchema, type RestoreStatus, RestoreStatusOutputSchema } from '@quorate/core/api/restore';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { refusedView, restorePlanView, restoreStatusView } from '../view/restore';
import { oneLine } from '../view/table';
import { type AddCommand, confirm, mayPass, show, verb } from './command';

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
  const { restore, refused } = await client.ask(RestoreStatusOutputSchema, (api, at) => api.restore.status.query(undefined, at));
  if (refused?.id === id) throw new AppError('RESTORE_REFUSED', { message: refused.reason, data: { id } });
  return restore?.id === id ? restore : null;
};

const passing = ({ signal }: Session, id: string, thrown: unknown): null => {
  signal.throwIfAborted();
  const error = toAppError(thrown);
  // Sessions do not outlive a restore: whoever came with one has to sign in again.
  if (isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED'))
    throw new AppError('SESSION_EXPIRED', {
      message: `the restore ${id} goes on; this session ended with it`,
      hint: 'Sign in again ("quorate login"), then "quorate restore status".',
    });
  if (!mayPass(error)) throw error;
  return null;
};

const isOver = ({ phase, replicas }: RestoreStatus): boolean => phase === 'aborted' || (phase === 'done' && replicas.every((one) => one.phase === 'done'));

const finish = (session: Session, status: RestoreStatus): void => {
  if (status.phase === 'aborted')
    throw new AppError('RESTORE_REFUSED', { message: `given up: ${status.reason ?? 'nothing has changed'}`, data: { id: status.id } });
  show(session, { restore: status }, () => `\n${restoreStatusView(status)}`);
};

const restoreAbortCommand: AddCommand = (run) =>
  verb('abort', 'Give up a restore that this replica is prepared for, when the replica that was asked for it is gone for good. Refused once it is decided.', [
    'quorate restore abort 5f0c1d2e3a4b5c6d         on each replica that is prepared',
  ])
    .argument('<id>', 'id of the restore, as "quorate restore status" shows it')
    .action(
      run(async (session, _options, [id = '']) => {
        const client = await session.connect();
        const answer = await client.ask(RestoreStatusOutputSchema, (api, at) => api.restore.abort.mutate({ id }, at));
        show(session, answer, () => restoreStatusView(answer.restore));
      }),
    );

const restoreApplyCommand: AddCommand = (run) =>
  verb('apply', 'Replace the whole state of the cluster by a snapshot, after showing what that changes. Asks for its name first; follows it to its end.', [
    'quorate restore apply quorate-20260606T031500Z.db         shows the plan, asks for the name',
    'quorate restore apply quorate-20260606T031500Z.db --yes --json',
  ])
    .argument('<backup>', 'name of the snapshot, as "quorate backup list" shows it')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [name = '']) => {
        const client = await session.connect();
        const plan = await client.ask(RestorePlanSchema, (api, at) => api.restore.plan.query({ name }, at));
        if (session.isJson) session.terminal.err(options.yes ? '' : restorePlanView(plan));
        else session.terminal.out(restorePlanView(plan));
        const wrong = plan.checks.find(({ outcome }) => outcome === 'failed');
        if (wrong !== undefined) throw new AppError('RESTORE_REFUSED', { message: `${wrong.replica ?? wrong.check}: ${wrong.detail}` });
        if (!options.yes) await confirm(session, { word: name, doing: `restoring ${name}`, act: 'replace the whole state of the cluster', done: 'changed' });
        const { id } = await client.ask(RestoreStartedOutputSchema, (api, at) => api.restore.start.mutate({ name, confirm: name }, at));
        await followRestore(session, client, id);
      }),
    );

const restorePlanCommand: AddCommand = (run) =>
  verb('plan', 'Show what restoring a snapshot would change, and whether every replica can. Changes nothing.', [
    'quorate restore plan quorate-20260606T031500Z.db',
    'quorate restore plan quorate-20260606T031500Z.db --json',
  ])
    .argument('<backup>', 'name of the snapshot, as "quorate backup list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const plan = await client.ask(RestorePlanSchema, (api, at) => api.restore.plan.query({ name }, at));
        show(session, plan, () => restorePlanView(plan));
      }),
    );

const restoreStatusCommand: AddCommand = (run) =>
  verb('status', 'Show the newest restore, and how far each replica is with it.', ['quorate restore status', 'quorate restore status --json']).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(RestoreStatusOutputSchema, (api, at) => api.restore.status.query(undefined, at));
      show(session, answer, () => `${restoreStatusView(answer.restore)}${refusedView(answer.refused)}`);
    }),
  );

const restoreUndoCommand: AddCommand = (run) =>
  verb('undo', 'Put back what the newest restore replaced, on all replicas. What was written since the restore is set aside. Asks for the id first.', [
    'quorate restore undo 5f0c1d2e3a4b5c6d',
  ])
    .argument('<id>', 'id of the restore, as "quorate restore status" shows it')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [id = '']) => {
        const client = await session.connect();
        if (!options.yes) await confirm(session, { word: id, doing: `taking back ${id}`, act: 'put the earlier data back', done: 'changed' });
        const started = await client.ask(RestoreStartedOutputSchema, (api, at) => api.restore.undo.mutate({ id, confirm: id }, at));
        await followRestore(session, client, started.id);
      }),
    );

/** `quorate restore …`. */
export const restoreCommand: AddCommand = (run) =>
  verb('restore', 'Replace the whole state of the cluster by a snapshot, on all replicas at once, and take that back.')
    .addCommand(restorePlanCommand(run))
    .addCommand(restoreApplyCommand(run))
    .addCommand(restoreStatusCommand(run))
    .addCommand(restoreUndoCommand(run))
    .addCommand(restoreAbortCommand(run));
