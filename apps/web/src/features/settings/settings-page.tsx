import type { ClusterStatus } from '@quorate/core/api/cluster';
import { ExternalLink } from 'lucide-react';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { PageSection } from '../../components/page-section';
import { toHref } from '../../lib/navigate';
import { CopyBlock } from '../../ui/copy-block';
import { Panel } from '../../ui/panel';
import { ClusterSettingsPanel } from './cluster-settings-panel';
import { DownloadsPanel } from './downloads-panel';
import { prometheusSnippet } from './prometheus-snippet';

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

/** Links to the OpenAPI description and shows a Prometheus scrape configuration for the cluster. */
const MonitoringPanel = ({ status }: { readonly status: ClusterStatus }) => (
  <Panel
    title="API and monitoring"
    note={
      <Help
        topic="monitoring"
        text="Prometheus needs an API token with the viewer role and the cluster scope, and the cluster's CA certificate."
        to="guides/monitoring"
      />
    }
  >
    <div className="flex flex-col items-stretch gap-3">
      <a
        href={toHref('/openapi.json')}
        target="_blank"
        rel="noreferrer"
        className="inline-flex items-center gap-1 self-start font-medium text-accent underline underline-offset-4"
      >
        REST API description (OpenAPI)
        <ExternalLink aria-hidden className="size-3.5" />
      </a>
      <CopyBlock
        label="Prometheus configuration"
        hint="prometheus.yml"
        text={prometheusSnippet(status.members.map(({ publicUrl }) => publicUrl))}
      />
    </div>
  </Panel>
);
