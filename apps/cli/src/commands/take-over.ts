import { ClusterStatusSchema, TakeOverOutputSchema } from '@quorate/core/api/cluster';
import { describeDisarmedHostRisk } from '@quorate/core/cluster-restore/recovery/generation';
import { Command } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { confirm, printResult } from './command';
/**
 * `quorate cluster take-over`: makes a restored or cloned cluster replace the original. Such a cluster starts with its
 * jobs, schedules, alerts and uploads suspended, and this command resumes them.
 */
export const takeOverCommand: CommandFactory = (run) =>
  new Command('take-over')
    .description(
      'Replace the original cluster with this restored or cloned cluster, and resume suspended jobs, schedules, alerts and uploads. Requires the admin role.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
A cluster that was cloned or restored on another host starts in a suspended state. You can read and change its data, but it runs no jobs
and sends no outbound requests. Before you take over, make sure that the original cluster is permanently down.
Otherwise, both clusters will run the same jobs.

Examples:
  quorate cluster take-over
  quorate cluster take-over --yes --json`,
    )
    .action(
      run(async (session, options: { readonly yes?: boolean }) => {
        const client = await session.connect();
        const { healthChecks } = await client.request(ClusterStatusSchema, (api, callOptions) =>
          api.cluster.status.query(undefined, callOptions),
        );
        const suspensionCheck = healthChecks.find(
          ({ code }) => code === 'CLONE_SUSPENDED' || code === 'BACKUP_LOCATION_CONFLICT',
        );
        if (suspensionCheck !== undefined && options.yes !== true) {
          session.terminal.out(
            `${suspensionCheck.title}\n${suspensionCheck.impact}\nDetails: ${suspensionCheck.evidence}\nWarning: ${describeDisarmedHostRisk('this cluster')}\n`,
          );
          await confirm(session, {
            expected: 'take-over',
            operation: 'taking over from the original cluster',
            action: 'replace the original cluster with this one',
            pastParticiple: 'changed',
          });
        }
        const result = await client.request(TakeOverOutputSchema, (api, callOptions) =>
          api.cluster.takeOver.mutate({}, callOptions),
        );
        const hold = healthChecks.find(({ code }) => code === 'CLUSTER_ON_HOLD');
        const outcome = hold?.remedy ?? 'Jobs, schedules, alerts and uploads have resumed.';
        printResult(session, result, () =>
          result.wasSuspended
            ? `This cluster has taken over. ${outcome}\n`
            : 'This cluster is not suspended, so nothing was changed.\n',
        );
      }),
    );
