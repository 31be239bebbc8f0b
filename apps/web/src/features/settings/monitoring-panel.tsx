import type { ClusterStatus } from '@quorate/core/api/cluster';
import { ExternalLink } from 'lucide-react';
import { PageLink } from '../../components/page-link';
import { toHref } from '../../lib/navigate';
import { CopyBlock } from '../../ui/copy-block';
import { Panel } from '../../ui/panel';
import { prometheusSnippet } from './prometheus-snippet';

/** Links to the OpenAPI description and shows a Prometheus scrape configuration for the cluster. */
export const MonitoringPanel = ({ status }: { readonly status: ClusterStatus }) => (
  <Panel title="API and monitoring">
    <div className="flex flex-col gap-4">
      <p>
        Everything in the dashboard is also available through the REST API:{' '}
        <a
          href={toHref('/openapi.json')}
          target="_blank"
          rel="noreferrer"
          className="inline-flex items-center gap-1 font-medium text-accent underline underline-offset-4"
        >
          /openapi.json
          <ExternalLink aria-hidden className="size-3.5" />
        </a>
      </p>
      <p className="max-w-prose text-soft">
        <code className="font-mono text-xs">/metrics</code> exposes Prometheus metrics on each replica. The endpoint
        requires an API token with the viewer role and the cluster scope.{' '}
        <PageLink href="/access" className="font-medium text-accent underline underline-offset-4">
          Create a token
        </PageLink>{' '}
        and store it in a file that only Prometheus can read. The CA certificate is{' '}
        <code className="font-mono text-xs">ca/cluster-ca.crt</code> in the data directory.
      </p>
      <CopyBlock
        label="Prometheus configuration"
        hint="prometheus.yml"
        text={prometheusSnippet(status.members.map(({ publicUrl }) => publicUrl))}
      />
    </div>
  </Panel>
);
