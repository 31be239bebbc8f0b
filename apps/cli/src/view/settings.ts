import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { formatTime } from '@quorate/core/text/format';
import { pairs, table } from './table';

/** What a replica runs with; `all`: also what has its default. */
export const settingsView = (output: SettingsOutput, all: boolean): string => {
  const { versions, timers } = output;
  const head = pairs([
    ['replica', output.replica],
    ['config file', output.configFile ?? 'none (using defaults)'],
    ['data directory', output.dataDir],
    ['versions', `quorate ${versions.quorate}, etcd ${versions.etcd}, Node.js ${versions.node}`],
    ['timers', `heartbeat ${timers.heartbeatMs} ms, election ${timers.electionMs} ms`],
    ['started', formatTime(output.startedAt)],
  ]);
  const shown = output.settings.filter((setting) => all || !setting.isDefault);
  if (shown.length === 0) return head;
  const list = table<Setting>(
    [
      { title: 'KEY', cell: (setting) => setting.key },
      { title: 'VALUE', cell: (setting) => setting.value ?? '(not set)' },
      { title: 'DEFAULT', cell: (setting) => (setting.isDefault ? 'yes' : 'no') },
    ],
    shown,
  );
  return `${head}\n${list}`;
};
