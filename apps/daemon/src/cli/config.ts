/** `quorated config` validates and shows the configuration. */
import { isAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import { stringify } from 'yaml';
import { redactConfig } from '../config/redact-config';
import { checkConfiguredPaths } from './check-paths';
import { type ConfigOptions, getConfigPath, loadConfigFromOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

export const configCommand = (): Command => {
  const command = new Command('config').description('Validate or show the configuration of this replica.');
  command.addCommand(
    withConfigOptions(
      new Command('check').description(
        'Validate the configuration file, environment variables and flags. Reports the location of each error, and any paths the systemd unit cannot access.',
      ),
    )
      .option('--json', 'print the result as JSON')
      .action((options: ConfigOptions & { json?: boolean }) => runCommand(() => checkConfig(options))),
  );
  command.addCommand(
    withConfigOptions(
      new Command('show').description('Print the effective configuration, including defaults. Secrets are redacted.'),
    )
      .option('--json', 'print the result as JSON')
      .action((options: ConfigOptions & { json?: boolean }) => runCommand(() => showConfig(options))),
  );
  return command;
};

const checkConfig = async (options: ConfigOptions & { json?: boolean }): Promise<void> => {
  let file: string | null = null;
  try {
    const loaded = await loadConfigFromOptions(options);
    if (loaded.ignoredFile !== null)
      process.stderr.write(`warning: ${loaded.ignoredFile} is ignored, because ${loaded.file} has settings\n`);
    await checkConfiguredPaths(loaded);
    file = loaded.file;
  } catch (error) {
    if (options.json && isAppError(error)) {
      const { problems = [], dropIn = null } = error.data;
      process.stdout.write(`${JSON.stringify({ ok: false, problems, dropIn })}\n`);
    }
    throw error;
  }
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ ok: true, problems: [], dropIn: null })}\n`
      : file === null
        ? `${await getConfigPath(options)} does not exist; the default configuration is valid\n`
        : `${file} is valid\n`,
  );
};

const showConfig = async (options: ConfigOptions & { json?: boolean }): Promise<void> => {
  const { config } = await loadConfigFromOptions(options);
  const redacted = redactConfig(config);
  process.stdout.write(options.json ? `${JSON.stringify(redacted)}\n` : stringify(redacted));
};
