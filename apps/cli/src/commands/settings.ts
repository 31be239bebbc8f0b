// Implements `quorate settings`, which shows the effective configuration of the connected replica.

import { SettingsOutputSchema } from '@quorate/core/api/settings';
import { Command } from 'commander';
import { formatSettings } from '../view/settings';
import { type CommandFactory, defineCommand, printResult } from './command';

const settingsShowCommand: CommandFactory = (run) =>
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
        const settings = await (await session.connect()).request(SettingsOutputSchema, (api, callOptions) =>
          api.settings.show.query(undefined, callOptions),
        );
        printResult(session, settings, () => formatSettings(settings, options.all === true));
      }),
    );

export const settingsCommand: CommandFactory = (run) =>
  defineCommand('settings', 'Show the effective configuration of a replica.').addCommand(settingsShowCommand(run));
