import type { ClusterSetting, ClusterSettings } from '@quorate/core/api/cluster-settings';
import { SETTING_GROUPS, SETTING_SECTIONS } from '@quorate/core/config/cluster-settings';
import { formatSetting, getSettingField } from '@quorate/core/config/setting-labels';
import { listSettingsNotes } from '@quorate/core/descriptions/cluster-settings';
import { useQuery } from '@tanstack/react-query';
import { Pencil } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { useRuleDisabledReason } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { WarningText } from '../../ui/warning-text';
import { type EditedSection, SettingsDialog } from './settings-dialog';
import { clusterSettingsQuery } from './settings-query';

/** Lists the settings that are stored in the cluster, with the replicas that override them, and edits one section. */
export const ClusterSettingsPanel = () => {
  const { data, error, isPending } = useQuery(clusterSettingsQuery(useTRPC()));
  const [edited, setEdited] = useState<EditedSection | null>(null);
  if (isPending) return <Skeleton className="h-96" />;
  return (
    <>
      {error && (
        <FailureNotice
          tone="warning"
          failure={toApiFailure(error)}
          errorTitle="The cluster settings could not be loaded"
        />
      )}
      {data && <SectionList data={data} onEdit={setEdited} />}
      {edited && data && <SettingsDialog section={edited} current={data} onClose={() => setEdited(null)} />}
    </>
  );
};

type SectionListProps = { readonly data: ClusterSettings; readonly onEdit: (section: EditedSection) => void };

const SectionList = ({ data, onEdit }: SectionListProps) => {
  const disabledReason = useRuleDisabledReason('admin', null);
  const notes = listSettingsNotes(data);
  return (
    <Panel
      title="Cluster settings"
      note={
        data.setAt !== null && (
          <>
            Last changed by {data.setBy} <RelativeTime at={data.setAt} />
          </>
        )
      }
      flush
    >
      {notes.length > 0 && (
        <div className="border-b border-line p-4">
          <Notice tone="warning" title="Some settings are not in effect everywhere">
            {notes.map((note) => (
              <p key={note}>{note}</p>
            ))}
          </Notice>
        </div>
      )}
      {SETTING_SECTIONS.map(({ title, keys }) => {
        const settings = data.settings.filter(({ key }) => keys.some((own) => own === key));
        const isOff = settings.every(({ value, overrides }) => value === null && overrides.length === 0);
        const isGroup = SETTING_GROUPS.some((group) => keys[0].startsWith(`${group}.`));
        return (
          <section
            key={title}
            aria-label={title}
            className="flex flex-col gap-1 border-line px-4 py-2 not-last:border-b"
          >
            <div className="flex items-center justify-between gap-4">
              <h3 className="text-sm font-semibold">{title}</h3>
              <Button
                size="small"
                icon={Pencil}
                aria-label={`Edit ${title}`}
                disabledReason={disabledReason}
                onClick={() => onEdit({ title, settings })}
              >
                Edit
              </Button>
            </div>
            {isGroup && isOff ? (
              <p className="text-soft">Not configured.</p>
            ) : (
              <dl className="flex flex-col gap-1">
                {settings.map((setting) => (
                  <SettingRow key={setting.key} setting={setting} />
                ))}
              </dl>
            )}
          </section>
        );
      })}
    </Panel>
  );
};

const SettingRow = ({ setting }: { readonly setting: ClusterSetting }) => {
  const { key, value, defaultValue, description, overrides } = setting;
  const { label, help = description } = getSettingField(key);
  return (
    <div className="grid grid-cols-2 gap-x-6 sm:grid-cols-[18rem_minmax(0,1fr)]">
      <dt className="text-soft">
        {label} <Help topic={label} text={help} />
      </dt>
      <dd className="flex min-w-0 flex-col wrap-anywhere">
        <span className={`truncate ${value === null ? '' : 'font-semibold'}`}>
          {formatSetting(key, value ?? defaultValue)}
        </span>
        {overrides.map((override) => (
          <WarningText key={override.replica}>
            Overridden on {override.replica} by {override.source}: {formatSetting(key, override.value)}
          </WarningText>
        ))}
      </dd>
    </div>
  );
};
