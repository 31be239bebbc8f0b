import { useQuery } from '@tanstack/react-query';
import { RefreshCw } from 'lucide-react';
import { Suspense } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { TextWithTimes } from '../../components/text-with-times';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatList, formatPlural } from '../../lib/format';
import { LIVE_SLOW } from '../../lib/query-options';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { CaPanel } from './ca-panel';
import { Countdown, FingerprintText } from './certificate-facts';
import {
  CERTIFICATE_USAGES,
  describeRenewalMode,
  getExpiryAdvice,
  getExpiryTone,
  listDistinctCas,
  type ReplicaCertificate,
  sortByExpiry,
} from './describe-expiry';
import { lazyAcmePanel, lazyRotationPanel, lazyUploadPanel } from './lazy-panels';

type CertificateListProps = { readonly certificates: readonly ReplicaCertificate[]; readonly nowMs: number };

/**
 * The Certificates page. Shows the cluster CA, the ACME or uploaded certificate, the CA and key
 * rotations, and the time until each replica's certificates expire.
 */
export const CertificatesPage = () => {
  const { status } = usePageContext();
  const query = useQuery(certificatesQuery(useTRPC()));
  const nowMs = useNow();
  const failure = query.isError && (
    <FailureNotice
      tone="warning"
      failure={toApiFailure(query.error)}
      errorTitle={query.data ? 'Failed to refresh the certificates' : 'Failed to load the certificates'}
    />
  );
  if (!query.data)
    return (
      <>
        {failure}
        {query.isPending && <Skeleton className="h-40" />}
        {query.isPending && <Skeleton className="h-80" />}
      </>
    );
  const { replicas } = query.data;
  const certificates = sortByExpiry(replicas);
  const unresponsiveReplicas = replicas
    .filter((replica) => replica.certificates === null)
    .map(({ name, memberId }) => (name === '' ? memberId : name));
  const expiringSoon = certificates.filter(
    (certificate) => getExpiryTone(certificate, Date.parse(certificate.notAfter) - nowMs) !== 'ok',
  );
  return (
    <>
      {failure}
      {status.healthChecks
        .filter(
          ({ code, subject }) =>
            code === 'CERTIFICATE_EXPIRING' ||
            // The ACME panel shows a failed order, which has no subject.
            (code === 'CERTIFICATE_FAILING' && subject !== null) ||
            code === 'KEY_MISSING' ||
            code === 'CA_ROTATION_RUNNING',
        )
        .map((healthCheck) => (
          <Notice
            key={`${healthCheck.code} ${healthCheck.evidence}`}
            tone={healthCheck.severity}
            title={healthCheck.title}
          >
            <p>{healthCheck.impact}</p>
            <p className="text-soft">{healthCheck.evidence}</p>
            <p>
              <TextWithTimes text={healthCheck.remedy} steps={healthCheck.steps} />
            </p>
          </Notice>
        ))}
      {unresponsiveReplicas.length > 0 && (
        <Notice tone="warning" role="status" title={`${formatList(unresponsiveReplicas)} did not respond`}>
          <p>The list below includes only the hosts that responded.</p>
        </Notice>
      )}
      <CaPanel
        cas={listDistinctCas(replicas)}
        fingerprint={status.caFingerprint}
        isRotating={status.healthChecks.some(({ code }) => code === 'CA_ROTATION_RUNNING')}
        nowMs={nowMs}
      />
      <Suspense fallback={<Skeleton className="h-40" />}>
        <lazyAcmePanel.Component />
        <lazyUploadPanel.Component />
        <lazyRotationPanel.Component />
      </Suspense>
      <Panel
        title="Host certificates"
        note={
          expiringSoon.length === 0
            ? `${formatPlural(certificates.length, 'certificate')}, none expiring soon`
            : `${formatPlural(expiringSoon.length, 'certificate')} expired or expiring soon`
        }
        flush
        actions={
          <Button size="small" icon={RefreshCw} busy={query.isFetching} onClick={() => void query.refetch()}>
            Refresh
          </Button>
        }
      >
        <CertificateList certificates={certificates} nowMs={nowMs} />
      </Panel>
    </>
  );
};

/** Follows the certificates of all replicas for the Certificates page. */
const certificatesQuery = (trpc: Trpc) => trpc.certificates.list.queryOptions(undefined, LIVE_SLOW);

const getName = ({ use, replica }: ReplicaCertificate): string => `${CERTIFICATE_USAGES[use].name} of ${replica}`;

/** Lists the replicas' certificates in the given order. A certificate that expires soon also shows what to do. */
const CertificateList = ({ certificates, nowMs }: CertificateListProps) => (
  <DataTable
    label="Certificates"
    isWide
    rows={certificates}
    getRowId={({ replica, use, fingerprint }) => `${replica} ${use} ${fingerprint}`}
    columns={[
      {
        header: 'Certificate',
        cell: (certificate) => (
          <span className="whitespace-nowrap">
            <span className="font-medium">{certificate.replica}</span> {CERTIFICATE_USAGES[certificate.use].name}{' '}
            <Help topic={getName(certificate)} text={CERTIFICATE_USAGES[certificate.use].purpose} />
          </span>
        ),
        sortValue: ({ replica }) => replica,
      },
      {
        header: 'Expires in',
        cell: (certificate) => <Countdown certificate={certificate} nowMs={nowMs} />,
        sortValue: (certificate) => certificate.notAfter,
      },
      {
        header: 'Renewal',
        cell: (certificate) => {
          const remainingMs = Date.parse(certificate.notAfter) - nowMs;
          const isValid = getExpiryTone(certificate, remainingMs) === 'ok';
          return isValid ? describeRenewalMode(certificate) : getExpiryAdvice(certificate, remainingMs);
        },
      },
      { header: 'Hostnames and IPs', truncate: 'normal', cell: ({ hosts }) => hosts.join(', ') || 'None' },
      {
        header: 'Fingerprint',
        cell: (certificate) => <FingerprintText certificate={certificate} certificateName={getName(certificate)} />,
      },
    ]}
    rowProps={(certificate) => ({ 'aria-label': getName(certificate) })}
  />
);
