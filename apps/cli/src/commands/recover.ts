// Implements `quorate cluster recover`, which restarts a cluster from one surviving replica after a permanent quorum loss.

import { setTimeout as sleep } from 'node:timers/promises';
import { RecoveryPlanSchema, RecoveryReportSchema, RecoveryStatusSchema } from '@quorate/core/api/recovery';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { listBlockingChecks } from '@quorate/core/plans/check';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatRecoveryPlan, formatRecoveryReport, formatRecoveryStatus } from '../view/recovery';
import { confirm, defineCommand, defineCommandGroup, isRetryableQueryError, printResult } from './command';

const POLL_MS = 200;

/** Prints each completed step of a recovery until it finishes. Polling continues while the replica restarts. */
const followRecovery = async (session: Session, client: QuorateClient, toGeneration: number): Promise<void> => {
  let printedSteps = 0;
  for (;;) {
    const status = await client
      .request(RecoveryStatusSchema, (api, callOptions) => api.recovery.status.query(undefined, callOptions))
      .catch((thrown: unknown) => {
        session.signal.throwIfAborted();
        const error = toAppError(thrown);
        if (!isRetryableQueryError(error)) throw error;
        return null;
      });
    const recovery = status?.recovery ?? null;
    if (status !== null && recovery?.toGeneration === toGeneration) {
      for (const { text } of recovery.steps.slice(printedSteps))
        if (!session.isJson) session.terminal.out(`${sanitizeLine(text)}\n`);
      printedSteps = Math.max(printedSteps, recovery.steps.length);
      if (recovery.outcome === 'failed')
        throw new AppError('RECOVERY_REFUSED', {
          message: `the recovery was aborted: ${recovery.problem ?? 'nothing was changed'}`,
        });
      if (recovery.outcome === 'done') return printResult(session, status, () => `\n${formatRecoveryStatus(status)}`);
    }
    await sleep(POLL_MS, undefined, { signal: session.signal }).catch(() => session.signal.throwIfAborted());
  }
};

const recoverReportCommand: CommandFactory = (run) =>
  defineCommand(
    '--report',
    'Show which replicas are reachable from the connected replica, and the latest Raft log position of each.',
    ['quorate cluster recover status --report', 'quorate cluster recover status --report --json'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const report = await client.request(RecoveryReportSchema, (api, callOptions) =>
        api.recovery.report.query(undefined, callOptions),
      );
      printResult(session, report, () => formatRecoveryReport(report));
    }),
  );

type ApplyOptions = { readonly confirm?: string; readonly acceptLoss?: boolean };

const recoverApplyCommand: CommandFactory = (run) =>
  defineCommand(
    'apply',
    'Recover from permanent quorum loss by making the connected replica the only member of the cluster. This cannot be undone. Shows the plan and prompts for confirmation.',
    ['quorate cluster recover apply', 'quorate cluster recover apply --confirm n1-g2'],
  )
    .option('--confirm <text>', 'confirmation text shown by --dry-run, for example n1-g2 (default: prompt for it)')
    .option('--accept-loss', 'continue even if the plan shows a recovery option that loses less data')
    .action(
      run(async (session, options: ApplyOptions) => {
        const client = await session.connect();
        const plan = await client.request(RecoveryPlanSchema, (api, callOptions) =>
          api.recovery.plan.query(undefined, callOptions),
        );
        if (session.isJson) session.terminal.err(formatRecoveryPlan(plan));
        else session.terminal.out(formatRecoveryPlan(plan));
        const [blocker] = listBlockingChecks(plan.blockers, options.acceptLoss === true);
        if (blocker !== undefined)
          throw new AppError('RECOVERY_REFUSED', { message: blocker.detail, hint: blocker.fix ?? undefined });
        const confirmation = plan.confirmation;
        if (options.confirm === undefined)
          await confirm(session, {
            expected: confirmation,
            operation: `recovering the cluster from ${plan.memberName}`,
            action: 'start the recovery',
            pastParticiple: 'changed',
          });
        const input = { confirm: options.confirm ?? confirmation, acceptLoss: options.acceptLoss ?? false };
        await client.request(RecoveryStatusSchema, (api, callOptions) => api.recovery.start.mutate(input, callOptions));
        await followRecovery(session, client, plan.toGeneration);
      }),
    );

const recoverPlanCommand: CommandFactory = (run) =>
  defineCommand(
    '--dry-run',
    'Preview a recovery from the connected replica, including possible data loss, replicas that would be stopped, and blockers. Makes no changes.',
    [
      'quorate cluster recover apply --dry-run',
      'quorate cluster recover apply --dry-run --endpoint https://10.0.0.10:8080 --json',
    ],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const plan = await client.request(RecoveryPlanSchema, (api, callOptions) =>
        api.recovery.plan.query(undefined, callOptions),
      );
      printResult(session, plan, () => formatRecoveryPlan(plan));
    }),
  );

const recoverStatusCommand: CommandFactory = (run) =>
  defineCommand(
    'status',
    'Show whether the cluster can be recovered from the connected replica, and the progress of the latest recovery.',
    ['quorate cluster recover status', 'quorate cluster recover status --json'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const status = await client.request(RecoveryStatusSchema, (api, callOptions) =>
        api.recovery.status.query(undefined, callOptions),
      );
      printResult(session, status, () => formatRecoveryStatus(status));
    }),
  );

export const recoverCommand = defineCommandGroup(
  'recover',
  'Recover from permanent quorum loss by using one surviving replica. If quorated is not running, use "quorated recover" instead.',
  [withForms(recoverStatusCommand, [recoverReportCommand]), withForms(recoverApplyCommand, [recoverPlanCommand])],
);
