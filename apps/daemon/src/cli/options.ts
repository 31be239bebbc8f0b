import { AppError } from '@quorate/core/errors/app-error';
import { readEnvironment } from '@quorate/kit/environment';
import type { Command } from 'commander';
import { chooseConfigPath, type LoadedConfig, loadConfig } from '../config/load-config';

/** Options that every command with a configuration takes. */
export type ConfigOptions = { readonly config?: string; readonly set?: readonly string[] };

/** @param setHelp What `--set` does in this command. */
export const withConfigOptions = (
  command: Command,
  setHelp = 'override a configuration key, for example --set etcd.name=quorate-1 (repeatable)',
): Command =>
  command
    .option('--config <file>', 'configuration file (default: $QUORATE_CONFIG or /etc/quorate/quorate.yaml)')
    .option('--set <key=value>', setHelp, (text: string, all: string[]) => [...all, text], []);

/** Loads the configuration that the options name. Throws CONFIG_INVALID with every problem. */
export const loadFrom = (options: ConfigOptions): Promise<LoadedConfig> => {
  const env = readEnvironment();
  return loadConfig({ ...chooseConfigPath(options.config, env), env, flags: parseSets(options.set ?? []) });
};

export const configPathOf = (options: ConfigOptions): string =>
  chooseConfigPath(options.config, readEnvironment()).path;

/** `key=value` texts by key; the last of a key counts. Throws INVALID_INPUT. */
export const parseSets = (sets: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    sets.map((set) => {
      const at = set.indexOf('=');
      if (at < 1) throw new AppError('INVALID_INPUT', { message: `invalid --set ${set}: expected key=value` });
      return [set.slice(0, at), set.slice(at + 1)];
    }),
  );
