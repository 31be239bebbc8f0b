import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { formatTime } from '@quorate/core/text/format';
import { formatKeyValues, formatTable } from './table';

/**
 * Formats the output of `quorate settings show`: a replica's versions, Raft timers and settings. Settings with their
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
