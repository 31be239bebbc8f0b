// Computes and validates the configuration file that `quorated join` will write.

import { mkdir, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Config } from '@quorate/core/config/schema';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { unitState } from '@quorate/host/systemd';
import { readEnvironment } from '@quorate/kit/environment';
import { readUserTextIfExists } from '@quorate/kit/user-file';
import { normalizeFingerprint } from '@quorate/pki/fingerprint';
import * as z from 'zod';
import { listConfigKeys } from '../config/config-keys';
import { STANDARD_FILES } from '../config/config-path';
import { configInvalidError } from '../config/config-problem';
import { editConfigForJoin, JOIN_KEYS } from '../config/edit-config-for-join';
import { type LoadedConfig, loadConfig } from '../config/load-config';
import { type Override, overlayFlags } from '../config/overlay';
import { type ReplicaPaths, resolvePaths } from '../config/paths';
import { requireSupportedData } from '../main/require-supported-data';
import type { JoinOptions, Ticket } from './join-options';
import { chooseConfigFile, parseSetOptions } from './options';

export type JoinConfig = {
  readonly configPath: string;
  /** The current text of the file, or null if the file does not exist. */
  readonly formerText: string | null;
  /** The new text of the file. `config` is its parsed form. */
  readonly configText: string;
  readonly config: Config;
  readonly paths: ReplicaPaths;
  /** This replica's name in the cluster. */
  readonly name: string;
  /** The CA fingerprint in normalized form. */
  readonly caFingerprint: string;
  /** The file from which the daemon will read the join token. */
  readonly tokenPath: string;
};

/**
 * Adds the join settings and the `--set` values to the configuration text, without changing the file.
 * @throws AppError `INVALID_INPUT` or `CONFIG_INVALID`.
 */
export const planJoinConfig = async (
  options: JoinOptions,
  ticket: Omit<Ticket, 'token'> & { readonly token: string | null },
): Promise<JoinConfig> => {
  const { path: configPath, isUsedByUnits } = await chooseConfigFile(options);
  if (configPath === STANDARD_FILES.fallback && !isUsedByUnits && (await unitState()) !== 'absent')
    throw new AppError('INVALID_INPUT', {
      message: `the quorated service ignores ${configPath}, because ${STANDARD_FILES.primary} has settings`,
      hint: 'Omit --config, or move all settings into one of the two files.',
    });
  const formerText = await readUserTextIfExists(configPath);
  const caFingerprint = normalizeFingerprint(ticket.caFingerprint);
  const name = options.name ?? hostname().split('.')[0] ?? '';
  const base = {
    name,
    cpUrl: ticket.urls.join(','),
    caFingerprint,
    settings: readSettings(options),
    ...(options.timeout === undefined ? {} : { timeout: options.timeout }),
    ...(ticket.clusterToken === undefined ? {} : { clusterToken: ticket.clusterToken }),
  };
  const edit = (tokenPath: string) => editConfigForJoin(formerText ?? '', { ...base, tokenPath }, configPath);
  // The token's path depends on the data directory, so the configuration is first loaded with a placeholder.
  const draft = await loadConfigText(options, configPath, edit(ticket.tokenFile ?? 'pending'));
  // The configuration may already enable VMs, as it does on the installer image.
  const { vms, ...otherOptions } = options;
  if (vms === false && draft.node.enabled)
    return planJoinConfig({ ...otherOptions, set: [...(options.set ?? []), 'node.enabled=false'] }, ticket);
  const paths = resolvePaths(draft);
  await requireSupportedData(paths.dataDir);
  // Do not use the `--token-path` file directly, because the daemon's sandbox may hide root's home directory and /tmp.
  const tokenPath = resolve(options.tokenDest ?? join(paths.dataDir, 'cluster-join-token'));
  const configText = edit(tokenPath);
  return {
    configPath,
    formerText,
    configText,
    config: await loadConfigText(options, configPath, configText),
    paths,
    name,
    caFingerprint,
    tokenPath,
  };
};

/**
 * Loads a configuration text through a temporary file, without flags, as the daemon will.
 * @throws AppError `CONFIG_INVALID`, with every problem.
 */
const loadConfigText = async (options: JoinOptions, configPath: string, text: string): Promise<Config> => {
  const tempFile = `${configPath}.trial-${process.pid}`;
  await mkdir(dirname(configPath), { recursive: true });
  await writeFile(tempFile, text, { mode: 0o600 });
  try {
    const loaded = await loadConfig({ path: tempFile, explicitPath: true, env: readEnvironment(), flags: {} });
    requireNotOverridden(options, loaded);
    return loaded.config;
  } catch (error) {
    throw isAppError(error, 'CONFIG_INVALID') ? relocateProblems(error, { tempFile, configPath, options }) : error;
  } finally {
    await rm(tempFile, { force: true });
  }
};

/** The command-line option behind each key that the join adds to the configuration. */
const OPTION_BY_KEY: Readonly<Record<string, string>> = {
  'etcd.name': '--name',
  'cluster_join.cp_url': '--cp-url',
  'cluster_join.ca_fingerprint': '--ca-fingerprint',
  'cluster_join.token_path': '--token-path',
};

/**
 * Rewrites a validation error so that it refers to the real configuration file, or to the option that supplied the
 * value, instead of the temporary file.
 */
const relocateProblems = (
  error: AppError,
  { tempFile, configPath, options }: { tempFile: string; configPath: string; options: JoinOptions },
): AppError => {
  const setKeys = Object.keys(parseSetOptions(options.set ?? []));
  const problems = z.array(ProblemSchema).catch([]).parse(error.data['problems']);
  return configInvalidError(
    problems.map((problem) => {
      const timeout = problem.key === 'cluster_join.timeout' && options.timeout !== undefined ? '--timeout' : undefined;
      const option = OPTION_BY_KEY[problem.key] ?? timeout ?? (setKeys.includes(problem.key) ? '--set' : undefined);
      if (option !== undefined) return { ...problem, file: null, line: null, where: option };
      return {
        ...problem,
        file: problem.file === tempFile ? configPath : problem.file,
        where: problem.where.replace(tempFile, configPath),
      };
    }),
  );
};
const ProblemSchema = z.object({
  file: z.string().nullable(),
  line: z.number().nullable(),
  where: z.string(),
  key: z.string(),
  value: z.string().nullable(),
  rule: z.string(),
});

/**
 * Parses the `--set` values for the configuration file, which is the only way for them to reach the daemon.
 * @throws AppError `INVALID_INPUT` for a key that the join manages, or `CONFIG_INVALID` for an unknown key.
 */
const readSettings = (options: JoinOptions): readonly Override[] => {
  const flags = parseSetOptions(options.set ?? []);
  for (const key of Object.keys(flags))
    if (JOIN_KEYS.includes(key))
      throw new AppError('INVALID_INPUT', {
        message: `--set ${key} is not allowed because the join command manages this key`,
        hint: managedKeyHint(key),
      });
  const { overrides, problems } = overlayFlags(flags, listConfigKeys().keys);
  if (problems.length > 0) throw configInvalidError([...problems]);
  return overrides;
};

const managedKeyHint = (key: string): string => {
  if (key === 'etcd.name') return 'Use --name.';
  return key.startsWith('cluster_join.')
    ? 'Use --cp-url, --token-path, --ca-fingerprint or --invite.'
    : 'Omit this option. The join command sets or removes the key automatically.';
};

/**
 * Throws `INVALID_INPUT` if an environment variable overrides a `--set` key, because the setting would be silently
 * ignored.
 */
const requireNotOverridden = (options: JoinOptions, { sources }: LoadedConfig): void => {
  for (const { key } of readSettings(options)) {
    const source = sources[key];
    if (source?.from !== 'environment') continue;
    throw new AppError('INVALID_INPUT', {
      message: `--set ${key} has no effect because the environment variable ${source.variable} overrides the configuration file`,
      hint: 'Change or remove the variable in the environment of quorated.',
    });
  }
};
