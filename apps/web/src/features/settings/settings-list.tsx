'use client';

import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { ChevronRight, SearchX } from 'lucide-react';
import { formatPlural } from '../../lib/format';
import { useAddressQuery } from '../../lib/use-address-query';
import { CopyBlock } from '../../ui/copy-block';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { CHANGED, groupSettings, type SettingGroup, yamlOf } from './group-settings';

/** The replica's configuration: changed values first, and the default values in collapsed sections. A search expands every section that has a match. */
export const SettingsList = ({ shown }: { readonly shown: SettingsOutput }) => {
  const [address, changeAddress] = useAddressQuery();
  const text = address.get('search') ?? '';
  const groups = groupSettings(shown.settings, text);
  return (
    <Panel
      title={`Configuration of ${shown.replica}`}
      note={`${formatPlural(shown.settings.length, 'setting')}, read-only`}
      flush
    >
      <search aria-label="Search the configuration" className="border-b border-line px-4 py-3">
        <div className="w-full sm:w-80">
          <FilterField
            label="Search settings"
            placeholder="Key, value or description"
            value={text}
            onValue={(search) => changeAddress({ search })}
          />
        </div>
      </search>
      {groups.length === 0 && (
        <div className="p-4">
          <Empty icon={SearchX} title={`No settings match “${text}”`} />
        </div>
      )}
      {groups.map((group) => (
        <GroupSection key={`${group.key} ${text}`} group={group} isOpen={text !== '' || group.key === CHANGED} />
      ))}
      <HowToChange shown={shown} />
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

/** Settings are changed by whoever has root on the host, never over the network. */
const HowToChange = ({ shown }: { readonly shown: SettingsOutput }) => {
  const file = shown.configFile ?? '/etc/quorate/quorate.yaml';
  const example =
    shown.settings.find(({ isDefault, value }) => !isDefault && value !== null && value !== '(hidden)') ??
    shown.settings[0];
  return (
    <section aria-label="How to change a setting" className="flex flex-col gap-3 p-4">
      <h3 className="text-sm font-semibold">How to change a setting</h3>
      <p className="max-w-prose text-soft">
        Edit the configuration file as root on the replica's host, validate the file, and restart the replica. Restart
        one replica at a time, so that the cluster keeps quorum. Each dot in a key is one level of nesting in the YAML
        file.
      </p>
      <div className="grid grid-cols-1 gap-3">
        <CopyBlock
          label="1. Edit the file (example)"
          text={yamlOf(example?.key ?? 'etcd.name', example?.value ?? '…')}
        />
        <CopyBlock label="2. Validate the file" text={`quorated config check --config ${file}`} />
        <CopyBlock label="3. Restart the replica" text="systemctl restart quorated" />
      </div>
    </section>
  );
};
