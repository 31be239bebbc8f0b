import type { SettingsOutput } from '@quorate/core/api/settings';
import type { Config } from '@quorate/core/config/schema';
import { listConfigKeys } from './config-keys';
import { redactConfig } from './redact-config';
import { getAt } from './tree';

/** Lists every configuration key with its effective value and description, without secrets, for the settings API. */
export const describeSettings = (config: Config): SettingsOutput['settings'] => {
  const redacted = redactConfig(config);
  return listConfigKeys().keys.map(({ key, defaultValue, description }) => {
    const value = getAt(redacted, key);
    return {
      key,
      value: value === undefined ? null : formatValue(value),
      isDefault: value === undefined || value === defaultValue,
      description,
    };
  });
};

/** Formats a map as JSON, and any other value as plain text. */
const formatValue = (value: unknown): string => (typeof value === 'object' ? JSON.stringify(value) : String(value));
