import { ClusterStatusSchema, TakeOverOutputSchema } from '@quorate/core/api/cluster';
import { Command } from 'commander';
import { type AddCommand, confirm, show } from './command';
/** `quorate cluster take-over`. */
export const takeOverCommand: AddCommand = (run) =>
  new Command('take-over')
    .description('Let a cluster that is held as a copy take the place of the original: its jobs, schedules, requests and copies begin. Administrators only.')
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
What was restored on another host, or cloned, can be looked at and changed, and does nothing outwards until this is said.
See first that the original is off for good: else both run the same jobs.

Examples:
  quorate cluster take-over
  quorate cluster take-over --yes --json`,
    )
    .action(
      run(async (session, options: { readonly yes?: boolean }) => {
        const client = await session.connect();
        const { conditions } = await client.ask(ClusterStatusSchema, (api, at) => api.cluster.status.query(undefined, at));
        const held = conditions.find(({ code }) => code === 'CLONE_SUSPENDED' || code === 'BACKUP_LOCATION_CONFLICT');
        if (held !== undefined && options.yes !== true) {
          session.terminal.out(`${held.title}\n${held.why}\nSeen: ${held.evidence}\n`);
          await confirm(session, { word: 'take-over', doing: 'taking over', act: 'let this cluster take the place of the other one', done: 'changed' });
        }
        const taken = await client.ask(TakeOverOutputSchema, (api, at) => api.cluster.takeOver.mutate({}, at));
        show(session, taken, () =>
          taken.wasHeld ? 'This cluster acts from now on: what waited begins.\n' : 'This cluster was not held: nothing has changed.\n',
        );
      }),
    );
