import type { Setting, SettingsOutput } from '@quorate/core/api/settings';
import { ChevronRight, SearchX } from 'lucide-react';
import { Help } from '../../components/help';
import { formatPlural } from '../../lib/format';
import { useQueryParams } from '../../lib/use-query-params';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { CHANGED_GROUP_KEY, groupSettings, type SettingGroup } from './group-settings';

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
      note={
        <>
          Read-only{' '}
          <Help
            topic="the configuration"
            text="To change a value, edit the configuration file on the host, and restart Quorate there."
            to="guides/configuration"
          />
        </>
      }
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
