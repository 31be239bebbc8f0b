import { AppError } from '@quorate/core/errors/app-error';
import { readEnvironment } from '@quorate/kit/environment';
import type { Command } from 'commander';
import { CONFIG_OPTION_HELP, type ConfigPath, chooseConfigPath } from '../config/config-path';
import { type LoadedConfig, loadConfig } from '../config/load-config';
import { resolvePaths } from '../config/paths';
import { requireSupportedData } from '../main/require-supported-data';

/** The options of every command that reads the configuration. */
export type ConfigOptions = { readonly config?: string; readonly set?: readonly string[] };

/**
 * Adds the `--config` and `--set` options to a command.
 * @param setHelp - The help text of `--set`.
 */
export const withConfigOptions = (
  command: Command,
  setHelp = 'override a configuration key, for example --set etcd.name=quorate-1 (repeatable)',
): Command =>
  command
    .option('--config <file>', CONFIG_OPTION_HELP)
    .option('--set <key=value>', setHelp, (text: string, all: string[]) => [...all, text], []);

/**
 * Loads the configuration from the file, the environment and `--set`.
 * @throws AppError `CONFIG_INVALID`, with every problem.
 */
export const loadConfigFromOptions = async (
  options: ConfigOptions,
): Promise<LoadedConfig & Pick<ConfigPath, 'ignoredFile'>> => {
  const chosen = await chooseConfigFile(options);
  const loaded = await loadConfig({ ...chosen, env: readEnvironment(), flags: parseSetOptions(options.set ?? []) });
  return { ...loaded, ignoredFile: chosen.ignoredFile };
};

/**
 * Loads the configuration for a command that writes to the data directory.
 * @throws AppError `CONFIG_INVALID`, or `UPGRADE_UNSUPPORTED` if an unsupported version wrote the data directory.
 */
export const loadConfigForWriting = async (options: ConfigOptions): Promise<LoadedConfig> => {
  const loaded = await loadConfigFromOptions(options);
  await requireSupportedData(resolvePaths(loaded.config).dataDir);
  return loaded;
};

/** Selects the configuration file: from `--config`, from `QUORATE_CONFIG`, or the default. */
export const chooseConfigFile = (options: ConfigOptions): Promise<ConfigPath> =>
  chooseConfigPath(options.config, readEnvironment());

/** Returns the path of the configuration file that a command reads and edits. The file may not exist. */
export const getConfigPath = async (options: ConfigOptions): Promise<string> => (await chooseConfigFile(options)).path;

/**
 * Parses `key=value` strings into an object. The last value of a key wins.
 * @throws AppError `INVALID_INPUT`.
 */
export const parseSetOptions = (sets: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    sets.map((set) => {
      const separator = set.indexOf('=');
      if (separator < 1) throw new AppError('INVALID_INPUT', { message: `invalid --set ${set}: expected key=value` });
      return [set.slice(0, separator), set.slice(separator + 1)];
    }),
  );
