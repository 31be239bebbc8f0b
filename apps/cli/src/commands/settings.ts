import { SettingsOutputSchema } from '@quorate/core/api/settings';
import { Command } from 'commander';
import { settingsView } from '../view/settings';
import { type AddCommand, show, verb } from './command';

const settingsShowCommand: AddCommand = (run) =>
  new Command('show')
    .description('Show the versions, Raft timers and non-default settings of the connected replica.')
    .option('--all', 'include settings that have their default value')
    .addHelpText(
      'after',
      `
To change a setting, edit the configuration file on the replica's host. With --json, all settings are printed.

Examples:
  quorate settings show
  quorate settings show --all
  quorate settings show --json | jq -r '.settings[] | [.key, .value] | @tsv'`,
    )
    .action(
      run(async (session, options: { all?: boolean }) => {
        const settings = await (await session.connect()).ask(SettingsOutputSchema, (api, at) =>
          api.settings.show.query(undefined, at),
        );
        show(session, settings, () => settingsView(settings, options.all === true));
      }),
    );

/** `quorate settings …`. */
export const settingsCommand: AddCommand = (run) =>
  verb('settings', 'Show the effective configuration of a replica.').addCommand(settingsShowCommand(run));
