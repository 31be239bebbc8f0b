/** Validates cluster settings, and merges them into a host's configuration. The functions are pure. */
import {
  getSettingUnit,
  SETTING_KEYS,
  type SettingValue,
  type SettingValues,
} from '@quorate/core/config/cluster-settings';
import { checkRules } from '@quorate/core/config/rules';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { plainErrorMap } from '@quorate/core/text/validation';
import { lazy } from '@quorate/kit/lazy';
import { listConfigKeys } from './config-keys';
import type { ConfigOrigin } from './config-problem';
import { parseText } from './overlay';
import { toSchemaProblems } from './schema-problems';
import { getAt, type Tree, withValue } from './tree';

/** Why a setting is invalid. The reason contains no value. */
export type SettingProblem = { readonly key: string; readonly reason: string };

const getDefaults = lazy(() => ConfigSchema.parse({}));

/**
 * Returns the configuration with the settings applied. A key or a group that is invalid, also only in combination with
 * this configuration, is left out and reported.
 */
export const applySettings = (base: Config, values: SettingValues): { config: Config; problems: SettingProblem[] } => {
  const keys = SETTING_KEYS.filter((key) => values[key] !== undefined);
  const problems: SettingProblem[] = [];
  let config = base;
  for (const unit of new Set(keys.map(getSettingUnit))) {
    const input = keys
      .filter((key) => getSettingUnit(key) === unit)
      .reduce<Tree>((tree, key) => withValue(tree, key, values[key]), {});
    const parsed = ConfigSchema.safeParse(input, { error: plainErrorMap });
    const candidate = parsed.success ? (withValue(config, unit, getAt(parsed.data, unit)) as Config) : config;
    const violations = parsed.success
      ? checkRules(candidate).filter(({ key }) => getSettingUnit(key) === unit)
      : toSchemaProblems(parsed.error.issues, input, listConfigKeys());
    problems.push(...violations.map(({ key, rule }) => ({ key, reason: rule.replace(/\.$/, '') })));
    if (violations.length === 0) config = candidate;
  }
  return { config, problems };
};

/** Returns the problems that the settings have on any host. */
export const checkSettings = (values: SettingValues): SettingProblem[] => applySettings(getDefaults(), values).problems;

/** Converts numbers, booleans and maps that were given as text, and drops undefined values. */
export const parseSettingValues = (values: Readonly<Record<string, SettingValue | undefined>>): SettingValues =>
  Object.fromEntries(
    listConfigKeys().keys.flatMap((key) => {
      const value = values[key.key];
      if (value === undefined) return [];
      return [[key.key, typeof value === 'string' ? (parseText(value, key) as SettingValue) : value]];
    }),
  );

/**
 * Returns the cluster settings that a host's configuration overrides, each with its source: a file and line, a variable
 * or a flag. One configured key of a group overrides all keys of that group.
 */
export const findOverrides = (
  config: Config,
  sources: Readonly<Record<string, ConfigOrigin>>,
): Readonly<Record<string, string>> =>
  Object.fromEntries(
    SETTING_KEYS.flatMap((key) => {
      const unit = getSettingUnit(key);
      const origin = sources[key] ?? Object.entries(sources).find(([other]) => getSettingUnit(other) === unit)?.[1];
      if (origin === undefined && getAt(config, unit) === getAt(getDefaults(), unit)) return [];
      return [[key, describeOrigin(origin)]];
    }),
  );

const describeOrigin = (origin: ConfigOrigin | undefined): string => {
  switch (origin?.from) {
    case 'file':
      return `${origin.file}:${origin.line}`;
    case 'environment':
      return origin.variable;
    case 'flag':
      return origin.flag;
    default:
      return 'the configuration';
  }
};
