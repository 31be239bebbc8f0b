import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Recovery,
  RecoveryPlanSchema,
  RecoveryReportSchema,
  RecoveryStatusSchema,
} from '@quorate/core/api/recovery';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { recoveryPlanView, recoveryReportView, recoveryStatusView } from '../view/recovery';
import { oneLine } from '../view/table';
import { type AddCommand, confirm, isRetryableQueryError, show, verb } from './command';

const POLL_MS = 200;

/** Tells each step as it is done, until it is over. The replica that restarts meanwhile is waited for. */
const followRecovery = async (
  session: Session,
  client: QuorateClient,
  wanted: Pick<Recovery, 'kind' | 'toGeneration'>,
): Promise<void> => {
  let told = 0;
  for (;;) {
    const status = await client
      .ask(RecoveryStatusSchema, (api, at) => api.recovery.status.query(undefined, at))
      .catch((thrown: unknown) => {
        session.signal.throwIfAborted();
        const error = toAppError(thrown);
        if (!isRetryableQueryError(error)) throw error;
        return null;
      });
    const recovery = status?.recovery ?? null;
    if (status !== null && recovery?.kind === wanted.kind && recovery.toGeneration === wanted.toGeneration) {
      for (const { text } of recovery.steps.slice(told))
        if (!session.isJson) session.terminal.out(`${oneLine(text)}\n`);
      told = Math.max(told, recovery.steps.length);
      if (recovery.outcome === 'failed')
        throw new AppError('RECOVERY_REFUSED', {
          message: `the recovery was aborted: ${recovery.problem ?? 'nothing was changed'}`,
        });
      if (recovery.outcome === 'done') return show(session, status, () => `\n${recoveryStatusView(status)}`);
    }
    await sleep(POLL_MS, undefined, { signal: session.signal }).catch(() => session.signal.throwIfAborted());
  }
};

const recoverReportCommand: AddCommand = (run) =>
  verb(
    'report',
    'Show which replicas are reachable from the connected replica, and the latest Raft log position of each.',
    ['quorate recover report', 'quorate recover report --json'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const report = await client.ask(RecoveryReportSchema, (api, at) => api.recovery.report.query(undefined, at));
      show(session, report, () => recoveryReportView(report));
    }),
  );

type Options = { readonly confirm?: string; readonly acceptLoss?: boolean };

const recoverApplyCommand: AddCommand = (run) =>
  verb(
    'apply',
    'Recover from permanent quorum loss by making the connected replica the only member of the cluster. Shows the plan and prompts for confirmation.',
    ['quorate recover apply', 'quorate recover apply --confirm n1-g2'],
  )
    .option('--confirm <text>', 'confirmation text shown by "recover plan", for example n1-g2 (default: prompt for it)')
    .option('--accept-loss', 'continue even if the plan shows a recovery option that loses less data')
    .action(
      run(async (session, options: Options) => {
        const client = await session.connect();
        const plan = await client.ask(RecoveryPlanSchema, (api, at) => api.recovery.plan.query(undefined, at));
        if (session.isJson) session.terminal.err(recoveryPlanView(plan));
        else session.terminal.out(recoveryPlanView(plan));
        const blocker = plan.blockers.find(({ canAccept }) => !(canAccept && options.acceptLoss));
        if (blocker !== undefined) throw new AppError('RECOVERY_REFUSED', { message: blocker.text, hint: blocker.fix });
        const word = plan.confirmation;
        if (options.confirm === undefined)
          await confirm(session, {
            word,
            doing: `recovering the cluster from ${plan.memberName}`,
            act: 'start the recovery',
            done: 'changed',
          });
        const input = { confirm: options.confirm ?? word, acceptLoss: options.acceptLoss ?? false };
        await client.ask(RecoveryStatusSchema, (api, at) => api.recovery.start.mutate(input, at));
        await followRecovery(session, client, { kind: 'recover', toGeneration: plan.toGeneration });
      }),
    );

const recoverPlanCommand: AddCommand = (run) =>
  verb(
    'plan',
    'Preview a recovery from the connected replica, including possible data loss, replicas that would be stopped, and blockers. Makes no changes.',
    ['quorate recover plan', 'quorate recover plan --endpoint https://10.0.0.10:8080 --json'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const plan = await client.ask(RecoveryPlanSchema, (api, at) => api.recovery.plan.query(undefined, at));
      show(session, plan, () => recoveryPlanView(plan));
    }),
  );

const recoverStatusCommand: AddCommand = (run) =>
  verb(
    'status',
    'Show whether the cluster can be recovered from the connected replica, and the progress of the latest recovery.',
    ['quorate recover status', 'quorate recover status --json'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const status = await client.ask(RecoveryStatusSchema, (api, at) => api.recovery.status.query(undefined, at));
      show(session, status, () => recoveryStatusView(status));
    }),
  );

const recoverUndoCommand: AddCommand = (run) =>
  verb(
    'undo',
    'Undo a quorum recovery, provided that no replica has joined since. Data written since the recovery is moved to the set-aside directory.',
    ['quorate recover undo', 'quorate recover undo --confirm n1-g2'],
  )
    .option(
      '--confirm <text>',
      'confirmation text that was used for the recovery, for example n1-g2 (default: prompt for it)',
    )
    .action(
      run(async (session, options: { confirm?: string }) => {
        const client = await session.connect();
        const {
          undoConfirmation: word,
          undoRefusal,
          recovery,
        } = await client.ask(RecoveryStatusSchema, (api, at) => api.recovery.status.query(undefined, at));
        if (undoRefusal !== null || word === null || recovery === null)
          throw new AppError('RECOVERY_REFUSED', {
            message: undoRefusal ?? 'there is no recovery to undo',
            hint: 'Run "quorate recover status" for details.',
          });
        if (options.confirm === undefined)
          await confirm(session, {
            word,
            doing: 'undoing the recovery',
            act: 'restore the data from before the recovery',
            done: 'changed',
          });
        await client.ask(RecoveryStatusSchema, (api, at) =>
          api.recovery.undo.mutate({ confirm: options.confirm ?? word }, at),
        );
        await followRecovery(session, client, { kind: 'undo', toGeneration: recovery.toGeneration });
      }),
    );

/** `quorate recover …`. */
export const recoverCommand: AddCommand = (run) =>
  verb(
    'recover',
    'Recover from permanent quorum loss by using one surviving replica. If quorated is not running, use "quorated recover" instead.',
  )
    .addCommand(recoverStatusCommand(run))
    .addCommand(recoverReportCommand(run))
    .addCommand(recoverPlanCommand(run))
    .addCommand(recoverApplyCommand(run))
    .addCommand(recoverUndoCommand(run));
