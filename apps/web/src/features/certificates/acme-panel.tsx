import { ACME_CERTIFICATE_NAME, type AcmeStatus } from '@quorate/core/api/acme';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Pencil, RefreshCw, ShieldCheck, Trash2 } from 'lucide-react';
import { useEffect } from 'react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { YamlButton } from '../../components/yaml-view';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence } from '../../lib/format';
import { LIVE_FAST } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';

const settingsDialog = createLazyDialog(() => import('./acme-dialogs').then((file) => file.AcmeSettingsDialog));
const renewDialog = createLazyDialog(() => import('./acme-dialogs').then((file) => file.RenewAcmeDialog));
const deleteDialog = createLazyDialog(() => import('./acme-dialogs').then((file) => file.DeleteAcmeDialog));

const PHASES = {
  off: {
    tone: 'neutral',
    label: 'Not set up',
    text: 'Browsers trust the dashboard only if they trust the cluster CA or your custom certificate.',
  },
  pending: { tone: 'info', label: 'Pending', text: 'Waiting for a host to start the order.' },
  ordering: { tone: 'info', label: 'Ordering', text: 'The CA is validating the domain names.' },
  valid: { tone: 'ok', label: 'Valid', text: 'The certificate is renewed automatically.' },
  failed: { tone: 'warning', label: 'Failed', text: 'The order is retried automatically.' },
  suspended: { tone: 'warning', label: 'Suspended', text: 'A suspended cluster orders no certificates.' },
} as const satisfies Record<AcmeStatus['phase'], { tone: Tone; label: string; text: string }>;

const isInProgress = (status?: AcmeStatus): boolean => status?.phase === 'pending' || status?.phase === 'ordering';

/** Shows the ACME certificate and its last order. The URL parameter `acme` (`edit`, `renew`, `delete`) opens a dialog. */
export const AcmePanel = () => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const query = useQuery(trpc.acme.get.queryOptions(undefined, LIVE_FAST));
  const [searchParams, updateSearchParams] = useQueryParams();
  usePreloadDialogs(settingsDialog);
  const status = query.data;
  const fingerprint = status?.certificate?.fingerprint;
  // The table of the replicas' certificates also lists this one.
  useEffect(() => {
    if (fingerprint !== undefined) void queryClient.invalidateQueries(trpc.certificates.pathFilter());
  }, [fingerprint, queryClient, trpc]);
  const dialog = searchParams.get('acme');
  const close = (): void => updateSearchParams({ acme: null });
  return (
    <Panel
      id="acme"
      title="ACME certificate"
      note="For the dashboard and the API"
      actions={status && <Actions status={status} onOpen={(acme) => updateSearchParams({ acme })} />}
    >
      <div className="flex flex-col gap-4">
        {query.isError && (
          <FailureNotice
            tone="warning"
            failure={toApiFailure(query.error)}
            errorTitle="Failed to load the ACME status"
          />
        )}
        {query.isPending && <Skeleton className="h-12" />}
        {status && <Details status={status} />}
      </div>
      {status && dialog === 'edit' && <settingsDialog.Component status={status} onClose={close} />}
      {dialog === 'renew' && <renewDialog.Component onClose={close} />}
      {dialog === 'delete' && <deleteDialog.Component onClose={close} />}
    </Panel>
  );
};

const Actions = ({ status, onOpen }: { readonly status: AcmeStatus; readonly onOpen: (dialog: string) => void }) => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const rejection = status.rejection ? capitalizeSentence(status.rejection) : null;
  if (status.settings === null)
    return (
      <Button
        size="small"
        icon={ShieldCheck}
        disabledReason={disabledReason ?? rejection}
        onClick={() => onOpen('edit')}
      >
        Set up ACME
      </Button>
    );
  const busyReason = isInProgress(status) ? 'An order is already in progress.' : null;
  return (
    <>
      <Button
        size="small"
        icon={RefreshCw}
        disabledReason={disabledReason ?? busyReason}
        onClick={() => onOpen('renew')}
      >
        Renew now
      </Button>
      <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => onOpen('edit')}>
        Edit
      </Button>
      <Button size="small" icon={Trash2} disabledReason={disabledReason} onClick={() => onOpen('delete')}>
        Delete
      </Button>
      <YamlButton kind="AcmeCertificate" name={ACME_CERTIFICATE_NAME} />
    </>
  );
};

const Details = ({
  status: { phase, settings, certificate, nextOrderAt, failure },
}: {
  readonly status: AcmeStatus;
}) => (
  <>
    <p role="status" className="flex flex-wrap items-baseline gap-x-3 gap-y-1">
      <StatusLabel tone={PHASES[phase].tone} pill>
        {PHASES[phase].label}
      </StatusLabel>
      <span className="max-w-prose text-soft">
        {PHASES[phase].text}{' '}
        <DocumentLink to="guides/tls-certificates#acme-certificates">Read the ACME guide</DocumentLink>
      </span>
    </p>
    {failure && (
      <Notice tone="warning" title={`The last order failed on ${failure.replica}`}>
        <p className="wrap-anywhere">{failure.message}</p>
      </Notice>
    )}
    {settings && (
      <dl className="grid grid-cols-2 gap-x-6 gap-y-3 wrap-anywhere md:grid-cols-3">
        <Fact name="Domain names">{settings.domains.join(', ')}</Fact>
        <Fact name="Challenge">{settings.dns ? `DNS-01 (${settings.dns.provider})` : 'HTTP-01'}</Fact>
        <Fact name="ACME server">{new URL(settings.directoryUrl).host}</Fact>
        {certificate && (
          <Fact name="Current certificate">{`${certificate.hosts.join(', ')} (${certificate.issuer})`}</Fact>
        )}
        {certificate && (
          <Fact name="Expires">
            <TimeText at={certificate.notAfter} />
          </Fact>
        )}
        {nextOrderAt && (
          <Fact name={failure ? 'Next retry' : 'Next renewal'}>
            <TimeText at={nextOrderAt} />
          </Fact>
        )}
      </dl>
    )}
  </>
);
