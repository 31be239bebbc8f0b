/**
 * Loads the daemon's configuration from the defaults, the file, the environment and flags. Later sources override
 * earlier ones.
 *
 * All problems are reported together, each with its file, line, key, value and rule. Nothing is corrected silently: an
 * unknown key or variable is treated as a typo.
 */

import { readFile } from 'node:fs/promises';
import { checkRules } from '@quorate/core/config/rules';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { isAppError } from '@quorate/core/errors/app-error';
import { decodeText } from '@quorate/core/text/user-text';
import { plainErrorMap } from '@quorate/core/text/validation';
import type { Environment } from '@quorate/kit/environment';
import { type ConfigGroup, type ConfigKey, listConfigKeys } from './config-keys';
import { type ConfigOrigin, type ConfigProblem, configInvalidError, describeProblem } from './config-problem';
import { type Override, overlayEnvironment, overlayFlags, RETIRED_KEYS } from './overlay';
import { checkPaths } from './paths';
import { toSchemaProblems } from './schema-problems';
import { getAt, isTree, listKeys, type Tree, without, withValue } from './tree';
import { readYaml, type YamlSource } from './yaml-source';

export type LoadConfigOptions = {
  readonly path: string;
  /** True if the user chose the path, in which case the file must exist. The default file is optional. */
  readonly explicitPath: boolean;
  readonly env: Environment;
  /** The raw values by dotted key, as in `--set etcd.name=n1`. */
  readonly flags: Readonly<Record<string, string>>;
};

export type LoadedConfig = {
  /** The configuration, deeply frozen. */
  readonly config: Config;
  /** The origin of each key that was set explicitly. */
  readonly sources: Readonly<Record<string, ConfigOrigin>>;
  /** The file that was read, or null if there is none. */
  readonly file: string | null;
};

/**
 * Loads and validates the configuration.
 * @throws AppError `CONFIG_INVALID`, with all problems in `data.problems`.
 */
export const loadConfig = async (options: LoadConfigOptions): Promise<LoadedConfig> => {
  const text = await readConfigFile(options);
  const file = text === null ? null : options.path;
  const yaml: YamlSource =
    text === null ? { values: {}, lines: new Map(), problems: [] } : readYaml(text, options.path);
  const catalog = listConfigKeys();
  const environment = overlayEnvironment(options.env, catalog.keys);
  const flags = overlayFlags(options.flags, catalog.keys);
  const overrides = [...environment.overrides, ...flags.overrides];
  const input: Input = {
    values: applyOverrides(withoutNulls(RETIRED_KEYS.reduce(without, yaml.values), catalog), overrides),
    overrides,
    lines: yaml.lines,
    file,
  };
  const emptyKeys = findEmptyKeys({ ...input, values: yaml.values }, catalog.keys);
  const problems = [...yaml.problems, ...emptyKeys, ...environment.problems, ...flags.problems];
  // If the file cannot be parsed, skip validation. It would check defaults that the user did not intend.
  const validated = yaml.problems.length > 0 ? { config: null, problems: [] } : validate(input, catalog);
  problems.push(...validated.problems);
  if (validated.config === null || problems.length > 0) throw configInvalidError(sortByLine(problems));
  return Object.freeze({
    config: deepFreeze(validated.config),
    sources: Object.freeze(collectOrigins(input, catalog.keys)),
    file,
  });
};

type KeyCatalog = { readonly keys: readonly ConfigKey[]; readonly groups: readonly ConfigGroup[] };
type Input = {
  readonly values: Tree;
  readonly overrides: readonly Override[];
  readonly lines: ReadonlyMap<string, number>;
  readonly file: string | null;
};

const readConfigFile = async ({ path, explicitPath }: LoadConfigOptions): Promise<string | null> => {
  try {
    return decodeText(await readFile(path), 'the file');
  } catch (cause) {
    const isMissing = cause instanceof Error && 'code' in cause && cause.code === 'ENOENT';
    if (isMissing && !explicitPath) return null;
    const problem = { file: path, line: null, where: path, key: '', value: null };
    if (isAppError(cause)) throw configInvalidError([{ ...problem, rule: `${cause.message}. ${cause.hint}` }]);
    const rule = isMissing ? 'the file does not exist' : 'the file cannot be read';
    throw configInvalidError([{ ...problem, rule }], cause);
  }
};

const applyOverrides = (values: Tree, overrides: readonly Override[]): Tree =>
  overrides.reduce((tree, { key, value }) => withValue(tree, key, value), values);

/** Reports each key without a value that would get a default which the user did not type. */
const findEmptyKeys = (input: Input, keys: readonly ConfigKey[]): ConfigProblem[] =>
  keys.flatMap(({ key, defaultValue = '' }) => {
    const origin = getAt(input.values, key) === null && defaultValue !== '' ? findOrigin(key, input) : null;
    if (origin?.from !== 'file') return [];
    const rule = `has no value; add one, or remove the line to use the default, ${defaultValue}`;
    return [describeProblem({ key, value: undefined, rule, isSecret: false }, origin, input.file)];
  });

/**
 * Removes known keys that are null. YAML parses "etcd:" with nothing below it as null, which means "not set". Unknown
 * keys stay, so that they are reported.
 */
const withoutNulls = (values: Tree, { keys, groups }: KeyCatalog): Tree => {
  const knownKeys = new Set([...keys, ...groups].map(({ key }) => key));
  return listKeys(values).reduce(
    (tree, key) => (knownKeys.has(key) && getAt(values, key) === null ? without(tree, key) : tree),
    values,
  );
};

/**
 * Validates the schema, and then the rules that span several keys. Keys that fail the schema are removed first, and the
 * rules that involve them are skipped.
 */
const validate = (
  input: Input,
  catalog: KeyCatalog,
): { readonly config: Config | null; readonly problems: readonly ConfigProblem[] } => {
  const describe = (problem: {
    readonly key: string;
    readonly value: unknown;
    readonly rule: string;
  }): ConfigProblem => {
    const isSecret = catalog.keys.find(({ key }) => key === problem.key)?.isSecret ?? false;
    return describeProblem({ ...problem, isSecret }, findOrigin(problem.key, input), input.file);
  };
  const parsed = ConfigSchema.safeParse(input.values, { error: plainErrorMap });
  const schemaProblems = parsed.success ? [] : toSchemaProblems(parsed.error.issues, input.values, catalog);
  const pruned = schemaProblems.map(({ prune }) => prune);
  const reparsed = parsed.success ? parsed : ConfigSchema.safeParse(pruned.reduce(without, input.values));
  if (!reparsed.success) return { config: null, problems: schemaProblems.map(describe) };
  const isPruned = (key: string): boolean =>
    pruned.some((prunedKey) => key === prunedKey || key.startsWith(`${prunedKey}.`) || prunedKey.startsWith(`${key}.`));
  const violations = [...checkRules(reparsed.data), ...checkPaths(reparsed.data)].filter(
    ({ key, related }) => ![key, ...related].some(isPruned),
  );
  // Show the value as the user wrote it, which is more helpful than the parsed value.
  const ruleProblems = violations.map((problem) => ({
    ...problem,
    value: getAt(input.values, problem.key) ?? problem.value,
  }));
  return { config: reparsed.data, problems: [...schemaProblems, ...ruleProblems].map(describe) };
};

/** Returns where a key was set. A missing key is attributed to its closest parent group in the file. */
const findOrigin = (key: string, { overrides, lines, file }: Input): ConfigOrigin => {
  const override = overrides.findLast((candidate) => candidate.key === key || key.startsWith(`${candidate.key}.`));
  if (override) return override.origin;
  if (file === null) return { from: 'default' };
  for (let ancestor = key; ancestor !== ''; ancestor = ancestor.split('.').slice(0, -1).join('.')) {
    const line = lines.get(ancestor);
    if (line !== undefined) return { from: 'file', file, line };
  }
  return { from: 'default' };
};

const collectOrigins = (input: Input, keys: readonly ConfigKey[]): Record<string, ConfigOrigin> =>
  Object.fromEntries(
    keys.filter(({ key }) => getAt(input.values, key) !== undefined).map(({ key }) => [key, findOrigin(key, input)]),
  );

const sortByLine = (problems: readonly ConfigProblem[]): ConfigProblem[] =>
  [...problems].sort((a, b) => (a.line ?? Number.MAX_SAFE_INTEGER) - (b.line ?? Number.MAX_SAFE_INTEGER));

const deepFreeze = <T>(value: T): T => {
  if (isTree(value)) for (const child of Object.values(value)) deepFreeze(child);
  return Object.freeze(value);
};
