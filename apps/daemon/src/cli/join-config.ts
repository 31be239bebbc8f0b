import { mkdir, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Config } from '@quorate/core/config/schema';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { readEnvironment } from '@quorate/kit/environment';
import { normalizeFingerprint } from '@quorate/pki/fingerprint';
import { z } from 'zod';
import { listConfigKeys } from '../config/config-keys';
import { configInvalid } from '../config/config-problem';
import { editConfigForJoin, JOIN_KEYS } from '../config/edit-config-for-join';
import { type LoadedConfig, loadConfig } from '../config/load-config';
import { type Override, overlayFlags } from '../config/overlay';
import { type ReplicaPaths, resolvePaths } from '../config/paths';
import type { JoinOptions, Ticket } from './join-options';
import { configPathOf, parseSets } from './options';

export type JoinConfig = {
  readonly configPath: string;
  /** The file that is there now; null when there is none. */
  readonly formerText: string | null;
  /** The file as it will be, and what it says. */
  readonly configText: string;
  readonly config: Config;
  readonly paths: ReplicaPaths;
  /** This replica's name in the cluster. */
  readonly name: string;
  /** In its one spelling. */
  readonly caFingerprint: string;
  /** Where the daemon will find the token. */
  readonly tokenPath: string;
};

/** The configuration file with the join and the settings of `--set` in it; nothing is written. Throws INVALID_INPUT, CONFIG_INVALID. */
export const planJoinConfig = async (
  options: JoinOptions,
  given: Omit<Ticket, 'token'> & { readonly token: string | null },
): Promise<JoinConfig> => {
  const configPath = configPathOf(options);
  const formerText = await readFileIfExists(configPath);
  const caFingerprint = normalizeFingerprint(given.caFingerprint);
  const name = options.name ?? hostname().split('.')[0] ?? '';
  const base = {
    name,
    cpUrl: given.urls.join(','),
    caFingerprint,
    settings: readSettings(options),
    ...(options.timeout === undefined ? {} : { timeout: options.timeout }),
    ...(given.clusterToken === undefined ? {} : { clusterToken: given.clusterToken }),
  };
  const edit = (tokenPath: string) => editConfigForJoin(formerText ?? '', { ...base, tokenPath }, configPath);
  // Where the token goes depends on the data directory, which the file says.
  const paths = resolvePaths(await loadConfigText(options, configPath, edit(given.tokenFile ?? 'pending')));
  // Never the file that was named: the daemon may not see the home of root, nor the /tmp of others.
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

/** Loads a configuration text as if it were the file already, as the daemon will: without flags. Throws CONFIG_INVALID with every problem. */
const loadConfigText = async (options: JoinOptions, configPath: string, text: string): Promise<Config> => {
  const trial = `${configPath}.trial-${process.pid}`;
  await mkdir(dirname(configPath), { recursive: true });
  await writeFile(trial, text, { mode: 0o600 });
  try {
    const loaded = await loadConfig({ path: trial, explicitPath: true, env: readEnvironment(), flags: {} });
    refuseHidden(options, loaded);
    return loaded.config;
  } catch (error) {
    throw isAppError(error, 'CONFIG_INVALID') ? underItsName(error, { trial, configPath, options }) : error;
  } finally {
    await rm(trial, { force: true });
  }
};

/** Options of the command that stand in the trial file, and in no file of the operator's. */
const OPTION_OF: Readonly<Record<string, string>> = {
  'etcd.name': '--name',
  'cluster_join.cp_url': '--cp-url',
  'cluster_join.ca_fingerprint': '--ca-fingerprint',
  'cluster_join.token_path': '--token-path',
};

/** The error as the operator knows it: with the name of the file, and with the option where that is to blame. */
const underItsName = (
  error: AppError,
  { trial, configPath, options }: { trial: string; configPath: string; options: JoinOptions },
): AppError => {
  const set = Object.keys(parseSets(options.set ?? []));
  const problems = z.array(ProblemSchema).catch([]).parse(error.data['problems']);
  return configInvalid(
    problems.map((problem) => {
      const timeout = problem.key === 'cluster_join.timeout' && options.timeout !== undefined ? '--timeout' : undefined;
      const option = OPTION_OF[problem.key] ?? timeout ?? (set.includes(problem.key) ? '--set' : undefined);
      if (option !== undefined) return { ...problem, file: null, line: null, where: option };
      return {
        ...problem,
        file: problem.file === trial ? configPath : problem.file,
        where: problem.where.replace(trial, configPath),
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
 * The settings of `--set`, in the type of their keys, for the configuration file: only what stands there reaches the daemon. Throws
 * INVALID_INPUT for a key that the join itself writes, CONFIG_INVALID for one that does not exist.
 */
const readSettings = (options: JoinOptions): readonly Override[] => {
  const flags = parseSets(options.set ?? []);
  for (const key of Object.keys(flags))
    if (JOIN_KEYS.includes(key))
      throw new AppError('INVALID_INPUT', {
        message: `--set ${key} is not allowed because the join command manages this key`,
        hint: joinFlagFor(key),
      });
  const { overrides, problems } = overlayFlags(flags, listConfigKeys().keys);
  if (problems.length > 0) throw configInvalid([...problems]);
  return overrides;
};

const joinFlagFor = (key: string): string => {
  if (key === 'etcd.name') return 'Use --name.';
  return key.startsWith('cluster_join.')
    ? 'Use --cp-url, --token-path, --ca-fingerprint or --invite.'
    : 'Omit this option. The join command sets or removes the key automatically.';
};

/** A variable of the environment goes before the file: a setting that it hides would be lost in silence. Throws INVALID_INPUT. */
const refuseHidden = (options: JoinOptions, { sources }: LoadedConfig): void => {
  for (const { key } of readSettings(options)) {
    const source = sources[key];
    if (source?.from !== 'environment') continue;
    throw new AppError('INVALID_INPUT', {
      message: `--set ${key} has no effect because the environment variable ${source.variable} overrides the configuration file`,
      hint: 'Change or remove the variable in the environment of quorated.',
    });
  }
};
