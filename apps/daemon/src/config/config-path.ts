/**
 * Selects the configuration file. Every command and service that reads or edits the configuration uses this rule, so
 * that all of them agree on the file.
 */

import type { Environment } from '@quorate/kit/environment';
import { readUserTextIfExists } from '@quorate/kit/user-file';
import { isTree } from './tree';
import { readYaml } from './yaml-source';

/** The standard configuration file, and the one that replaces it while it has no settings. Tests use other paths. */
type StandardFiles = { readonly primary: string; readonly fallback: string };

export type ConfigPath = {
  readonly path: string;
  /** True if the user chose the path, in which case the file must exist. The default file is optional. */
  readonly explicitPath: boolean;
  /** True if the systemd units read this file, or will read it once it has settings. */
  readonly isUsedByUnits: boolean;
  /** A standard file that has settings, but is not read because `path` has settings too. */
  readonly ignoredFile: string | null;
};

export const STANDARD_FILES: StandardFiles = {
  primary: '/etc/quorate/quorate.yaml',
  fallback: '/etc/quorate/api.yaml',
};

export const CONFIG_OPTION_HELP = `configuration file (default: $QUORATE_CONFIG, ${STANDARD_FILES.primary} or ${STANDARD_FILES.fallback})`;

/**
 * Selects the file from the flag, `QUORATE_CONFIG` or the default, in that order. `api.yaml` also replaces an empty
 * `quorate.yaml` that was named explicitly, because the systemd units name that file.
 */
export const chooseConfigPath = async (
  flag: string | undefined,
  env: Environment,
  { primary, fallback }: StandardFiles = STANDARD_FILES,
): Promise<ConfigPath> => {
  const requested = flag ?? env.QUORATE_CONFIG ?? '';
  const chosen = { path: requested || primary, explicitPath: requested !== '', isUsedByUnits: true, ignoredFile: null };
  if (chosen.path !== primary)
    return { ...chosen, isUsedByUnits: chosen.path === fallback && !(await hasSettings(primary)) };
  if (!(await hasSettings(fallback))) return chosen;
  return (await hasSettings(primary)) ? { ...chosen, ignoredFile: fallback } : { ...chosen, path: fallback };
};

/** A file that cannot be read or parsed counts as having settings, so that it is reported instead of skipped. */
const hasSettings = async (path: string): Promise<boolean> => {
  try {
    const { values, problems } = readYaml((await readUserTextIfExists(path)) ?? '', path);
    return problems.length > 0 || hasValue(values);
  } catch {
    return true;
  }
};

const hasValue = (node: unknown): boolean => (isTree(node) ? Object.values(node).some(hasValue) : node !== null);
