'use client';

import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { SearchX } from 'lucide-react';
import { useState } from 'react';
import { useAddressQuery } from '../../lib/use-address-query';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { groupSettings, yamlOf } from './group-settings';

/** Every key with its value, whether somebody set it, what it means, and how to change it. */
export const SettingsList = ({ shown }: { readonly shown: SettingsOutput }) => {
  const [address, changeAddress] = useAddressQuery();
  const text = address.get('search') ?? '';
  const [onlySet, setOnlySet] = useState(false);
  const groups = groupSettings(shown.settings, text, onlySet);
  const setCount = shown.settings.filter(({ isDefault }) => !isDefault).length;
  return (
    <Panel title={`What ${shown.replica} runs with`} note={`${setCount} of ${shown.settings.length} keys are set, the rest have their defaults`} flush>
      <search aria-label="Find a setting" className="flex flex-wrap items-end gap-x-6 gap-y-3 border-b border-line px-4 py-3">
        <div className="w-full sm:w-80">
          <FilterField label="Find" placeholder="Key, value or meaning" value={text} onValue={(search) => changeAddress({ search })} />
        </div>
        <div className="pb-1.5">
          <Checkbox checked={onlySet} onChange={setOnlySet}>
            Only what is set
          </Checkbox>
        </div>
      </search>
      {groups.length === 0 && (
        <div className="p-4">
          <Empty icon={SearchX} title={text === '' ? 'Nothing is set: every key has its default' : 'No key fits'} />
        </div>
      )}
      {groups.map((group) => (
        <section key={group.key} aria-label={group.title} className="border-b border-line last:border-0">
          <h3 className="bg-raised/60 px-4 py-1.5 text-xs font-semibold text-soft">
            {group.title} {group.key !== '' && group.key !== group.title && <span className="font-mono font-normal text-faint">{group.key}</span>}
          </h3>
          <dl className="divide-y divide-line">
            {group.settings.map((setting) => (
              <SettingRow key={setting.key} setting={setting} />
            ))}
          </dl>
        </section>
      ))}
      <HowToChange shown={shown} />
    </Panel>
  );
};

const SettingRow = ({ setting }: { readonly setting: Setting }) => (
  <div className="grid grid-cols-1 gap-x-6 gap-y-1 px-4 py-2 lg:grid-cols-[minmax(0,18rem)_minmax(0,1fr)]">
    <dt className="font-mono text-xs leading-5 font-medium wrap-anywhere">{setting.key}</dt>
    <dd className="flex min-w-0 flex-col gap-0.5">
      <span className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <span className={`font-mono text-xs wrap-anywhere ${setting.value === null ? 'text-faint' : ''}`}>
          {setting.value === '' ? '(empty)' : (setting.value ?? 'not set')}
        </span>
        {setting.isDefault ? (
          <span className="text-xs text-faint">default</span>
        ) : (
          <ToneMark tone="info" pill>
            set
          </ToneMark>
        )}
      </span>
      <span className="max-w-prose text-xs wrap-anywhere text-soft">{setting.description}</span>
    </dd>
  </div>
);

/** Settings are changed by whoever has root on the host, never over the network. */
const HowToChange = ({ shown }: { readonly shown: SettingsOutput }) => {
  const file = shown.configFile ?? '/etc/quorate/quorate.yaml';
  const example = shown.settings.find(({ isDefault, value }) => !isDefault && value !== null && value !== '(hidden)') ?? shown.settings[0];
  return (
    <section aria-label="How to change a setting" className="flex flex-col gap-3 border-t border-line p-4">
      <h3 className="text-sm font-semibold">How to change one</h3>
      <p className="max-w-prose text-soft">
        Only on the host, as root: write the key into the file, check it, and restart this replica while another voter is up. Dots in a key are levels in the
        file.
      </p>
      <div className="grid grid-cols-1 gap-3">
        <CopyBlock label="1. In the file" text={yamlOf(example?.key ?? 'etcd.name', example?.value ?? '…')} />
        <CopyBlock label="2. Check it" text={`quorated config check --config ${file}`} />
        <CopyBlock label="3. Restart" text="systemctl restart quorated" />
      </div>
    </section>
  );
};
