/** Converts environment variables and `--set` flags to typed configuration values, which override the file. */
import { isTooDeep } from '@quorate/core/api/depth';
import { findClosestMatch } from '@quorate/kit/closest-match';
import type { Environment } from '@quorate/kit/environment';
import { type ConfigKey, toEnvVariable } from './config-keys';
import { type ConfigOrigin, type ConfigProblem, describeProblem } from './config-problem';

/** A value for one dotted key, with the variable or flag that set it. */
export type Override = { readonly key: string; readonly value: unknown; readonly origin: ConfigOrigin };
/** The overrides from one source, and the unknown names that the source contained. */
export type Overlay = { readonly overrides: readonly Override[]; readonly problems: readonly ConfigProblem[] };

/** Keys of earlier versions that are accepted and ignored, so that an upgraded replica starts. */
export const RETIRED_KEYS: readonly string[] = ['workers.pools'];

const PREFIX = 'QUORATE_';
/** `QUORATE_` variables that the command-line tools read, and that are not configuration keys. */
export const COMMAND_VARIABLES = [
  'QUORATE_CONFIG',
  'QUORATE_ENDPOINT',
  'QUORATE_ENDPOINTS',
  'QUORATE_TOKEN',
  'QUORATE_CONTEXT',
  'QUORATE_PROJECT',
  'QUORATE_CA_FINGERPRINT',
] as const;
/** Variables for this repository's tests. They are accepted, but not documented or suggested. */
const TESTING_VARIABLES = ['QUORATE_FAILPOINT'];

/**
 * Reads overrides from the environment, such as `QUORATE_ETCD__NAME=n1` for `etcd.name`. An unknown `QUORATE_` variable
 * is reported as a typo, unless Kubernetes set it.
 */
export const overlayEnvironment = (environment: Environment, keys: readonly ConfigKey[]): Overlay => {
  const keysByVariable = new Map(keys.map((key) => [toEnvVariable(key.key), key]));
  const overrides: Override[] = [];
  const problems: ConfigProblem[] = [];
  for (const [variable, text] of Object.entries(environment)) {
    if (!variable.startsWith(PREFIX) || text === undefined || isCommandVariable(variable)) continue;
    if (RETIRED_KEYS.map(toEnvVariable).includes(variable)) continue;
    const key = keysByVariable.get(variable);
    // Deployment templates produce an empty string for an unset value, so treat it like null in the file.
    if (key !== undefined ? text === '' : isServiceVariable(variable, text)) continue;
    const origin: ConfigOrigin = { from: 'environment', variable };
    if (key) overrides.push({ key: key.key, value: parseText(text, key), origin });
    else problems.push(unknownVariableProblem(variable, [...keysByVariable.keys(), ...COMMAND_VARIABLES]));
  }
  return { overrides, problems };
};

/**
 * Reads overrides from `--set etcd.name=n1` and from flags that stand for a key. `flags` has raw values by dotted key.
 */
export const overlayFlags = (flags: Readonly<Record<string, string>>, keys: readonly ConfigKey[]): Overlay => {
  const overrides: Override[] = [];
  const problems: ConfigProblem[] = [];
  for (const [name, text] of Object.entries(flags)) {
    if (RETIRED_KEYS.includes(name)) continue;
    const key = keys.find((candidate) => candidate.key === name);
    const origin: ConfigOrigin = { from: 'flag', flag: '--set' };
    if (key) overrides.push({ key: key.key, value: parseText(text, key), origin });
    else
      problems.push(
        describeProblem(
          {
            key: name,
            value: undefined,
            rule: describeUnknownKey(
              name,
              keys.map((candidate) => candidate.key),
            ),
            isSecret: false,
          },
          origin,
          null,
        ),
      );
  }
  return { overrides, problems };
};

/** Returns the message for an unknown key, such as "unknown key; did you mean etcd.peer_url?". */
export const describeUnknownKey = (name: string, candidates: readonly string[]): string => {
  const suggestion = findClosestMatch(name, candidates);
  return suggestion === null ? 'unknown key' : `unknown key; did you mean ${suggestion}?`;
};

/**
 * Detects the variables that Kubernetes injects into every pod for each Service. For a Service named quorate or
 * quorate-*, they start with `QUORATE_`, so they must not be reported as typos.
 */
const isServiceVariable = (variable: string, text: string): boolean =>
  /_SERVICE_(HOST|PORT(_[A-Z0-9_]+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/.test(variable) ||
  (variable.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(text));

const isCommandVariable = (variable: string): boolean =>
  [...COMMAND_VARIABLES, ...TESTING_VARIABLES].includes(variable);

const unknownVariableProblem = (variable: string, candidates: readonly string[]): ConfigProblem => {
  const suggestion = findClosestMatch(variable, candidates);
  const rule =
    suggestion === null
      ? 'unknown environment variable; unset it, because the prefix QUORATE_ is reserved'
      : `unknown environment variable; did you mean ${suggestion}?`;
  return describeProblem({ key: '', value: undefined, rule, isSecret: false }, { from: 'environment', variable }, null);
};

/** Converts a string to the key's type. An invalid string is returned unchanged, so that the schema reports it. */
export const parseText = (text: string, key: ConfigKey): unknown => {
  if (key.type === 'number' && /^-?\d{1,15}$/.test(text)) return Number(text);
  if (key.isDecimal && /^\d{1,9}\.\d{1,6}$/.test(text)) return Number(text);
  if (key.type === 'boolean' && (text === 'true' || text === 'false')) return text === 'true';
  if (key.type === 'map') return parseMap(text);
  return text;
};

/** Parses a map from JSON, such as {"admins":"admin"}. */
const parseMap = (text: string): unknown => {
  try {
    const map: unknown = JSON.parse(text);
    return isTooDeep(map) ? text : map;
  } catch {
    return text;
  }
};
