import type { Config } from '@quorate/core/config/schema';
import { formatDuration } from '@quorate/core/text/duration';
import { listConfigKeys } from './config-keys';
import { getAt, type Tree, withValue } from './tree';

/**
 * Returns a copy of the configuration that is safe to log and display. Secrets become "(hidden)", and durations are
 * formatted as strings. If there are no secrets, the copy is a valid configuration.
 */
export const redactConfig = (config: Config): Tree =>
  listConfigKeys().keys.reduce<Tree>(
    (tree, { key, type, isSecret }) => {
      const value = getAt(config, key);
      if (value === undefined) return tree;
      if (isSecret) return withValue(tree, key, '(hidden)');
      return type === 'duration' && typeof value === 'number' ? withValue(tree, key, formatDuration(value)) : tree;
    },
    { ...config },
  );
