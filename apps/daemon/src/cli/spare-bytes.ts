import { ConfigSchema } from '@quorate/core/config/schema';
import { resolvePaths } from '../config/paths';
import { readSpareBytes } from '../platform/spare-space';
import { type ConfigOptions, loadConfigFromOptions } from './options';

/**
 * Returns the bytes that a command can write to `directory` without causing a pause of this host's guests. On a host
 * that is not a node, that is all of the free space. If the configuration cannot be loaded, the default paths apply,
 * because `quorated backup decode --key` does not require a configuration.
 */
export const readSpareBytesForCommand = async (options: ConfigOptions, directory: string): Promise<number> => {
  const loaded = await loadConfigFromOptions(options).catch(() => null);
  return readSpareBytes(resolvePaths(loaded?.config ?? ConfigSchema.parse({})), directory);
};
