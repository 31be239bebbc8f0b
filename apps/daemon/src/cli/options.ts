import { AppError } from '@quorate/core/errors/app-error';
import { readEnvironment } from '@quorate/kit/environment';
import type { Command } from 'commander';
import { chooseConfigPath, type LoadedConfig, loadConfig } from '../config/load-config';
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
    .option('--config <file>', 'configuration file (default: $QUORATE_CONFIG or /etc/quorate/quorate.yaml)')
    .option('--set <key=value>', setHelp, (text: string, all: string[]) => [...all, text], []);

/**
 * Loads the configuration from the file, the environment and `--set`.
 * @throws AppError `CONFIG_INVALID`, with every problem.
 */
export const loadConfigFromOptions = (options: ConfigOptions): Promise<LoadedConfig> => {
  const env = readEnvironment();
  return loadConfig({ ...chooseConfigPath(options.config, env), env, flags: parseSetOptions(options.set ?? []) });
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

/** Returns the path of the configuration file: from `--config`, from `QUORATE_CONFIG`, or the default. */
export const getConfigPath = (options: ConfigOptions): string =>
  chooseConfigPath(options.config, readEnvironment()).path;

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
