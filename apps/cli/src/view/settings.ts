import type { ClusterSetting, ClusterSettings } from '@quorate/core/api/cluster-settings';
import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { listSettingsNotes } from '@quorate/core/descriptions/cluster-settings';
import { formatTime } from '@quorate/core/text/format';
import { formatKeyValues, formatTable } from './table';

/**
 * Formats the output of `quorate settings list --local`: a replica's versions, Raft timers and settings. Settings with their
 * default value are omitted unless `includeDefaults` is true.
 */
export const formatSettings = (output: SettingsOutput, includeDefaults: boolean): string => {
  const { versions, timers } = output;
  const head = formatKeyValues([
    ['replica', output.replica],
    ['config file', output.configFile ?? 'none (using defaults)'],
    ['data directory', output.dataDir],
    ['versions', `quorate ${versions.quorate}, etcd ${versions.etcd}, Node.js ${versions.node}`],
    ['timers', `heartbeat ${timers.heartbeatMs} ms, election ${timers.electionMs} ms`],
    ['started', formatTime(output.startedAt)],
  ]);
  const visibleSettings = output.settings.filter((setting) => includeDefaults || !setting.isDefault);
  if (visibleSettings.length === 0) return head;
  const list = formatTable<Setting>(
    [
      { title: 'KEY', cell: (setting) => setting.key },
      { title: 'VALUE', cell: (setting) => setting.value ?? '(not set)' },
      { title: 'DEFAULT', cell: (setting) => (setting.isDefault ? 'yes' : 'no') },
    ],
    visibleSettings,
  );
  return `${head}\n${list}`;
};

/** Formats `quorate settings list`. Unless `includeDefaults` is true, only stored and overridden settings are listed. */
export const formatClusterSettings = (output: ClusterSettings, includeDefaults: boolean): string => {
  const visible = output.settings.filter(
    ({ value, overrides }) => includeDefaults || value !== null || overrides.length > 0,
  );
  const table = formatTable<ClusterSetting>(
    [
      { title: 'KEY', cell: ({ key }) => key },
      { title: 'VALUE', cell: ({ value, defaultValue }) => formatValue(value ?? defaultValue) },
      { title: 'SOURCE', cell: ({ value }) => (value === null ? 'default' : 'cluster') },
      { title: 'OVERRIDDEN ON', cell: ({ overrides }) => overrides.map(formatOverride).join(', ') || '-' },
    ],
    visible,
  );
  const list = visible.length === 0 ? 'All settings have their default values. Use --all to list them.\n' : table;
  return [list, ...listSettingsNotes(output).map((note) => `${note}\n`)].join('');
};

/** Confirms a change of the keys or groups in `names`, and names the replicas on which the change has no effect. */
export const formatSettingsUpdate = ({ settings }: ClusterSettings, names: readonly string[]): string => {
  const warnings = settings
    .filter(({ key, overrides }) => overrides.length > 0 && names.some((name) => `${key}.`.startsWith(`${name}.`)))
    .map(({ key, overrides }) => `Warning: ${key} is overridden on ${overrides.map(formatOverride).join(', ')}.\n`);
  return [`Saved ${names.join(', ')}.\n`, ...warnings].join('');
};

/** A certificate has many lines, so only the first line of a value is shown. */
const formatValue = (value: string | null): string => value?.trim().replace(/\n[\s\S]*/, ' …') ?? '(not set)';

const formatOverride = ({ replica, value, source }: ClusterSetting['overrides'][number]): string =>
  `${replica}: ${formatValue(value)} (${source})`;
