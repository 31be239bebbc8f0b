'use client';

import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { ChevronRight, SearchX } from 'lucide-react';
import { formatPlural } from '../../lib/format';
import { useQueryParams } from '../../lib/use-query-params';
import { CopyBlock } from '../../ui/copy-block';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { CHANGED_GROUP_KEY, formatAsYaml, groupSettings, type SettingGroup } from './group-settings';

/**
 * Lists the replica's configuration: changed values first, and the default values in collapsed sections. A search
 * expands every section that has a match.
 */
export const SettingsList = ({ config }: { readonly config: SettingsOutput }) => {
  const [query, updateQuery] = useQueryParams();
  const text = query.get('search') ?? '';
  const groups = groupSettings(config.settings, text);
  return (
    <Panel
      title={`Configuration of ${config.replica}`}
      note={`${formatPlural(config.settings.length, 'setting')}, read-only`}
      flush
    >
      <search aria-label="Search the configuration" className="border-b border-line px-4 py-3">
        <div className="w-full sm:w-80">
          <FilterField
            label="Search settings"
            placeholder="Key, value or description"
            value={text}
            onValue={(search) => updateQuery({ search })}
          />
        </div>
      </search>
      {groups.length === 0 && (
        <div className="p-4">
          <Empty icon={SearchX} title={`No settings match “${text}”`} />
        </div>
      )}
      {groups.map((group) => (
        <GroupSection
          key={`${group.key} ${text}`}
          group={group}
          isOpen={text !== '' || group.key === CHANGED_GROUP_KEY}
        />
      ))}
      <HowToChange config={config} />
    </Panel>
  );
};

const GroupSection = ({ group, isOpen }: { readonly group: SettingGroup; readonly isOpen: boolean }) => (
  <details open={isOpen} aria-label={group.title} className="group border-b border-line">
    <summary className="flex cursor-pointer list-none items-center gap-2 px-4 py-2 select-none hover:bg-raised focus-visible:-outline-offset-2">
      <ChevronRight aria-hidden className="size-4 shrink-0 text-faint group-open:rotate-90" />
      <span className="font-medium">{group.title}</span>
      <span className="ml-auto text-xs whitespace-nowrap text-faint">
        {formatPlural(group.settings.length, 'setting')}
      </span>
    </summary>
    <dl className="divide-y divide-line border-t border-line">
      {group.settings.map((setting) => (
        <SettingRow key={setting.key} setting={setting} />
      ))}
    </dl>
  </details>
);

const SettingRow = ({ setting }: { readonly setting: Setting }) => (
  <div className="grid grid-cols-1 gap-x-6 gap-y-1 px-4 py-2 lg:grid-cols-[minmax(0,16rem)_minmax(0,1fr)]">
    <dt className="font-mono text-xs leading-5 font-medium wrap-anywhere">{setting.key}</dt>
    <dd className="flex min-w-0 flex-col gap-0.5">
      <span className={`font-mono text-xs leading-5 wrap-anywhere ${setting.value === null ? 'text-faint' : ''}`}>
        {setting.value === '' ? '(empty)' : (setting.value ?? 'not set')}
      </span>
      <span className="max-w-prose text-xs wrap-anywhere text-soft">{setting.description}</span>
    </dd>
  </div>
);

/** Explains how to change a key that is not a cluster setting, which only root on the host can do. */
const HowToChange = ({ config }: { readonly config: SettingsOutput }) => {
  const file = config.configFile ?? '/etc/quorate/quorate.yaml';
  const example =
    config.settings.find(({ isDefault, value }) => !isDefault && value !== null && value !== '(hidden)') ??
    config.settings[0];
  return (
    <section aria-label="How to change a setting" className="flex flex-col gap-3 p-4">
      <h3 className="text-sm font-semibold">How to change a setting</h3>
      <p className="max-w-prose text-soft">
        Keys that are not cluster settings belong to one host. Edit the configuration file as root on the replica's
        host, validate the file, and restart the replica. Restart one replica at a time, so that the cluster keeps
        quorum. Each dot in a key is one level of nesting in the YAML file.
      </p>
      <div className="grid grid-cols-1 gap-3">
        <CopyBlock
          label="1. Edit the file (example)"
          text={formatAsYaml(example?.key ?? 'etcd.name', example?.value ?? '…')}
        />
        <CopyBlock label="2. Validate the file" text={`quorated config check --config ${file}`} />
        <CopyBlock label="3. Restart the replica" text="systemctl restart quorated" />
      </div>
    </section>
  );
};
