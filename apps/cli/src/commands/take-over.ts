import { ClusterStatusSchema, TakeOverOutputSchema } from '@quorate/core/api/cluster';
import { Command } from 'commander';
import { type AddCommand, confirm, show } from './command';
/** `quorate cluster take-over`. */
export const takeOverCommand: AddCommand = (run) =>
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
        const { healthChecks } = await client.ask(ClusterStatusSchema, (api, at) =>
          api.cluster.status.query(undefined, at),
        );
        const held = healthChecks.find(({ code }) => code === 'CLONE_SUSPENDED' || code === 'BACKUP_LOCATION_CONFLICT');
        if (held !== undefined && options.yes !== true) {
          session.terminal.out(`${held.title}\n${held.why}\nDetails: ${held.evidence}\n`);
          await confirm(session, {
            word: 'take-over',
            doing: 'taking over from the original cluster',
            act: 'replace the original cluster with this one',
            done: 'changed',
          });
        }
        const taken = await client.ask(TakeOverOutputSchema, (api, at) => api.cluster.takeOver.mutate({}, at));
        show(session, taken, () =>
          taken.wasSuspended
            ? 'This cluster has taken over. Jobs, schedules, alerts and uploads have resumed.\n'
            : 'This cluster is not suspended, so nothing was changed.\n',
        );
      }),
    );
