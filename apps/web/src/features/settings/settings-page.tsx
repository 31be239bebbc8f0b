'use client';

import { useQuery } from '@tanstack/react-query';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatTimestamp } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { type Theme, themePreference, useTheme } from '../../lib/theme';
import { type TimeZone, timeZonePreference } from '../../lib/time-zone';
import { Panel } from '../../ui/panel';
import { type Segment, Segmented } from '../../ui/segmented';
import { Skeleton } from '../../ui/skeleton';
import { ClusterIdentityPanel } from './cluster-identity-panel';
import { ClusterSettingsPanel } from './cluster-settings-panel';
import { MonitoringPanel } from './monitoring-panel';
import { ReplicaPanel } from './replica-panel';
import { SettingsList } from './settings-list';
import { settingsQuery } from './settings-query';

/**
 * The content of the Settings page: the cluster settings, the serving replica's configuration, the cluster's identity
 * and the display preferences.
 */
export const SettingsPage = () => {
  const { status } = usePageContext();
  const query = useQuery(settingsQuery(useTRPC()));
  return (
    <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-[minmax(0,1fr)_26rem]">
      <div className="flex min-w-0 flex-col gap-4">
        <ClusterSettingsPanel />
        {query.isError && (
          <FailureNotice
            tone="warning"
            failure={toApiFailure(query.error)}
            errorTitle="The settings could not be loaded"
          />
        )}
        {query.isPending && <Skeleton className="h-96" />}
        {query.data && <SettingsList config={query.data} />}
      </div>
      <div className="flex min-w-0 flex-col gap-4">
        {query.data && <ReplicaPanel config={query.data} status={status} />}
        <ClusterIdentityPanel status={status} />
        <PreferencesPanel />
        <MonitoringPanel status={status} />
      </div>
    </div>
  );
};

const zones = [
  { value: 'local', label: 'Local' },
  { value: 'utc', label: 'UTC' },
] as const satisfies readonly Segment<TimeZone>[];
const themes = [
  { value: 'light', label: 'Light' },
  { value: 'system', label: 'System' },
  { value: 'dark', label: 'Dark' },
] as const satisfies readonly Segment<Theme>[];

/** The theme and time zone preferences, which are stored only in this browser. */
const PreferencesPanel = () => {
  const zone = usePreference(timeZonePreference);
  const theme = useTheme();
  const nowMs = useNow();
  return (
    <Panel title="Display preferences" note="stored in this browser only">
      <div className="flex flex-col gap-4">
        <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2">
          <span>Theme</span>
          <Segmented label="Display theme" segments={themes} value={theme} onChange={themePreference.write} />
        </div>
        <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2">
          <span>
            Time zone
            <span className="block text-xs text-faint tabular-nums">Current time: {formatTimestamp(nowMs, zone)}</span>
          </span>
          <Segmented label="Display time zone" segments={zones} value={zone} onChange={timeZonePreference.write} />
        </div>
      </div>
    </Panel>
  );
};
