/** Configuration keys that were renamed in 0.4.0. The old names still load, with a warning. */

import type { Environment } from '@quorate/kit/environment';
import { toEnvVariable } from './config-keys';
import { getAt, without, withValue } from './tree';
import type { YamlSource } from './yaml-source';

/** Maps each old key to its new name. */
export const RENAMED_KEYS = Object.entries({
  'virtual.address': 'virtual_ip.address',
  'virtual.interface': 'virtual_ip.interface',
  'virtual.script': 'virtual_ip.script',
  'virtual.load_balanced': 'virtual_ip.load_balanced',
  'maintenance.auto_reclaim': 'maintenance.auto_defragment',
  'membership.admitted_by': 'membership.admission_role',
  'workers.backup.each': 'workers.backup.per_replica',
});
const RENAMED_VARIABLES = RENAMED_KEYS.map(([oldKey, newKey]): [string, string] => [
  toEnvVariable(oldKey),
  toEnvVariable(newKey),
]);

type Sources = {
  readonly yaml: YamlSource;
  readonly env: Environment;
  readonly flags: Readonly<Record<string, string>>;
};

/**
 * Replaces old key names with the new ones in the file, the environment and the `--set` flags.
 * If one source sets both names, the new name wins.
 *
 * @param file - The path of the configuration file, for the warnings.
 * @returns The sources with current names only, and one warning for each old name that was used.
 */
export const applyRenamedKeys = (
  sources: Sources,
  file: string,
): Sources & { readonly warnings: readonly string[] } => {
  const warnings: string[] = [];
  const yaml = renameInFile(sources.yaml, file, warnings);
  const env = renameEntries(sources.env, RENAMED_VARIABLES, warnings);
  const flags = renameEntries(sources.flags, RENAMED_KEYS, warnings);
  return { yaml, env, flags, warnings };
};

const formatWarning = (oldName: string, newName: string, isIgnored: boolean): string =>
  isIgnored
    ? `${oldName} is deprecated and is ignored because ${newName} is also set`
    : `${oldName} is deprecated; rename it to ${newName}`;

const renameInFile = (yaml: YamlSource, file: string, warnings: string[]): YamlSource => {
  const lines = new Map(yaml.lines);
  let { values } = yaml;
  for (const [oldKey, newKey] of RENAMED_KEYS) {
    const value = getAt(values, oldKey);
    if (value === undefined) continue;
    values = without(values, oldKey);
    // A key without a value means "not set".
    if (value === null) continue;
    const line = lines.get(oldKey);
    const isIgnored = (getAt(values, newKey) ?? null) !== null;
    warnings.push(`${line === undefined ? file : `${file}:${line}`}: ${formatWarning(oldKey, newKey, isIgnored)}`);
    if (isIgnored) continue;
    values = withValue(values, newKey, value);
    if (line !== undefined) lines.set(newKey, line);
  }
  // Remove the old section only if it is empty, so that unknown keys in it are still reported.
  const section = getAt(values, 'virtual');
  if (section === null || JSON.stringify(section) === '{}') values = without(values, 'virtual');
  return { ...yaml, values, lines };
};

const renameEntries = <Value extends string | undefined>(
  entries: Readonly<Record<string, Value>>,
  renames: readonly (readonly [string, string])[],
  warnings: string[],
): Record<string, Value> => {
  const renamed = { ...entries };
  for (const [oldName, newName] of renames) {
    const value = renamed[oldName];
    if (value === undefined) continue;
    delete renamed[oldName];
    const isIgnored = Boolean(renamed[newName]);
    if (value !== '') warnings.push(formatWarning(oldName, newName, isIgnored));
    if (!isIgnored) renamed[newName] = value;
  }
  return renamed;
};
