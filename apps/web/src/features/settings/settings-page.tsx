import { usePageContext } from '../../components/page-context';
import { PageSection } from '../../components/page-section';
import { ClusterSettingsPanel } from './cluster-settings-panel';
import { DownloadsPanel } from './downloads-panel';
import { MonitoringPanel } from './monitoring-panel';

/** The cluster settings, the downloads and the endpoints for automation. */
export const SettingsPage = () => (
  <div className="grid grid-cols-1 items-start gap-3 xl:grid-cols-[minmax(0,1fr)_28rem]">
    <ClusterSettingsPanel />
    <PageSection name="downloads">
      <DownloadsPanel />
      <MonitoringPanel status={usePageContext().status} />
    </PageSection>
  </div>
);
