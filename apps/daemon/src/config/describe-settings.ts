import type { SettingsOutput } from '@quorate/core/api/settings';
import type { Config } from '@quorate/core/config/schema';
import { listConfigKeys } from './config-keys';
import { redactConfig } from './redact-config';
import { getAt } from './tree';

/** Every key of a configuration as people read it, without secrets. */
export const describeSettings = (config: Config): SettingsOutput['settings'] => {
  const shown = redactConfig(config);
  return listConfigKeys().keys.map(({ key, fallback, description }) => {
    const value = getAt(shown, key);
    return {
      key,
      value: value === undefined ? null : textOf(value),
      isDefault: value === undefined || value === fallback,
      description,
    };
  });
};

/** A map as JSON, anything else as one would write it. */
const textOf = (value: unknown): string => (typeof value === 'object' ? JSON.stringify(value) : String(value));
